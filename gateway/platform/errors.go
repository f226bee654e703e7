package platform

import (
	"bytes"
	"cmp"
	"net/http"
	"strings"

	"github.com/creto-systems/creto/gateway/wire"
)

const (
	errorTypeHeader  = "X-Amzn-Errortype"
	statusOverloaded = 529
)

// errorKinds has the names of an error in the Messages API and on Bedrock. The first match counts.
var errorKinds = []struct {
	status             int
	messages, bedrock  string
	bedrockStreamEvent string
}{
	{http.StatusBadRequest, "invalid_request_error", "ValidationException", "validationException"},
	{http.StatusForbidden, "permission_error", "AccessDeniedException", "validationException"},
	{http.StatusNotFound, "not_found_error", "ResourceNotFoundException", "validationException"},
	{http.StatusRequestTimeout, "timeout_error", "ModelTimeoutException", "modelTimeoutException"},
	{http.StatusRequestEntityTooLarge, "request_too_large", "ValidationException", "validationException"},
	{http.StatusTooManyRequests, "rate_limit_error", "ThrottlingException", "throttlingException"},
	{http.StatusInternalServerError, "api_error", "InternalServerException", "internalServerException"},
	{http.StatusFailedDependency, "api_error", "ModelErrorException", "modelStreamErrorException"},
	{http.StatusServiceUnavailable, "overloaded_error", "ServiceUnavailableException", "serviceUnavailableException"},
	{http.StatusGatewayTimeout, "timeout_error", "ModelTimeoutException", "modelTimeoutException"},
}

// errorNames returns the names of the error with a status.
func errorNames(status int) (messages, bedrock string) {
	for _, k := range errorKinds {
		if k.status == status {
			return k.messages, k.bedrock
		}
	}
	if status < 500 {
		return errorNames(http.StatusBadRequest)
	}
	return errorNames(http.StatusInternalServerError)
}

func messagesError(errorType, message string) []byte {
	return object{{"type", marshal("error")}, {"error", object{{"type", marshal(errorType)}, {"message", marshal(message)}}.encode()}}.encode()
}

func bedrockError(message string) []byte { return object{{"message", marshal(message)}}.encode() }

// errorMessage returns the text of an error of Anthropic, AWS or Google, or "".
func errorMessage(o object) string {
	return cmp.Or(o.child("error").text("message"), o.text("message"), o.text("Message"))
}

// ReadError returns the text in the body of any provider's error, and OpenAI's code. Either can be "".
func ReadError(body []byte) (code, message string) {
	o, _ := parseObject(bytes.Trim(body, "[] \t\r\n"))
	return o.child("error").text("code"), errorMessage(o)
}

// toMessagesError converts a platform's error. It keeps the text, from which Claude Code learns
// what to leave out of its next request. A body in another format, such as a proxy's, stays as it is.
func toMessagesError(resp *http.Response, body []byte) []byte {
	o, _ := parseObject(bytes.Trim(body, "[] \t\r\n")) // Google puts the error of a stream in an array
	message := errorMessage(o)
	fromPlatform := resp.Header.Get(errorTypeHeader)+resp.Header.Get(requestIDHeader) != "" || o.child("error").text("status") != ""
	if message == "" || !fromPlatform || o.text("type") == "error" {
		return body
	}
	errorType, _ := errorNames(resp.StatusCode)
	return messagesError(errorType, message)
}

// toBedrockError converts an error of the Messages API.
func toBedrockError(resp *http.Response, body []byte) []byte {
	if resp.StatusCode == statusOverloaded { // AWS's SDKs would not retry it
		resp.StatusCode = http.StatusServiceUnavailable
	}
	_, name := errorNames(resp.StatusCode)
	resp.Header.Set(errorTypeHeader, cmp.Or(resp.Header.Get(errorTypeHeader), name))
	resp.Header.Set("Content-Type", "application/json")
	o, _ := parseObject(body)
	return bedrockError(cmp.Or(errorMessage(o), http.StatusText(resp.StatusCode)))
}

// DeploymentFault reports whether an error whose status blames the request is the deployment's
// fault, so that another deployment can serve the request.
func DeploymentFault(resp *http.Response) bool {
	name, _, _ := strings.Cut(resp.Header.Get(errorTypeHeader), ":")
	return name == "ServiceQuotaExceededException" || name == "ModelErrorException" || name == "ModelStreamErrorException"
}

// RejectsKey reports whether an error with status 400 means that Google or xAI does not accept the
// deployment's key.
func RejectsKey(body []byte) bool {
	o, _ := parseObject(bytes.Trim(body, "[] \t\r\n"))
	return bytes.Contains(o.child("error").get("details"), []byte(`"API_KEY_INVALID"`)) ||
		strings.HasPrefix(errorMessage(o), "API key not valid") || strings.HasPrefix(o.text("error"), "Incorrect API key provided")
}

// AccountFault reports whether an error with status 400 or 429 refuses the deployment's account, as at
// a spending limit.
func AccountFault(body []byte) bool {
	o, _ := parseObject(bytes.Trim(body, "[] \t\r\n"))
	e := o.child("error")
	if wire.IsAccountCode(e.text("code")) || wire.IsAccountCode(e.text("type")) {
		return true
	}
	return e.text("status") == "FAILED_PRECONDITION" || // Google, for billing, the region or an organization's policy
		wire.RefusesAccount(errorMessage(o))
}
