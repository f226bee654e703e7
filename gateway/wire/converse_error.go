package wire

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/gateway/eventstream"
)

const awsErrorTypeHeader = "X-Amzn-Errortype"

var awsVendor = &Vendor{
	Name: "aws.bedrock", KeyHeader: "Authorization", TierAttribute: "gen_ai.response.service_tier",
	errorBody: awsError, errorHeader: awsErrorHeader,
}

func awsError(e *Error) map[string]any {
	details := map[string]any{}
	maps.Copy(details, e.Details)
	details["code"] = e.Code
	return map[string]any{"message": e.Error(), "details": details}
}

func awsErrorHeader(e *Error, h http.Header) (status int) {
	status, name := awsException(e)
	h.Set(awsErrorTypeHeader, name)
	if e.Retry && e.RetryAfter > 0 {
		h.Set("X-Amz-Retry-After", strconv.FormatInt(e.RetryAfter.Milliseconds(), 10))
	}
	return status
}

// awsException returns the status and the Bedrock exception for an error. AWS's SDKs ignore
// X-Should-Retry: they retry throttling and server errors, and nothing else.
func awsException(e *Error) (status int, name string) {
	switch status := e.Status; {
	case e.Retry && status == http.StatusTooManyRequests:
		return status, "ThrottlingException"
	case e.Retry && (status < 500 || status == http.StatusServiceUnavailable):
		return http.StatusServiceUnavailable, "ServiceUnavailableException"
	case e.Retry:
		return status, "InternalServerException"
	case status >= 500:
		return http.StatusFailedDependency, "ModelErrorException"
	case status == http.StatusTooManyRequests:
		return http.StatusBadRequest, "ServiceQuotaExceededException"
	case e.Code == "budget_exceeded" || e.Code == "quota_exceeded":
		return status, "ServiceQuotaExceededException"
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		return status, "AccessDeniedException"
	case status == http.StatusNotFound:
		return status, "ResourceNotFoundException"
	}
	return e.Status, "ValidationException"
}

// awsErrorEvent writes an exception that Bedrock defines for all of its streams. The SDKs drop the
// message of any other.
func awsErrorEvent(_ *Request, w io.Writer, e *Error) error {
	payload, err := json.Marshal(awsError(e))
	if err != nil {
		return fmt.Errorf("encode error event: %w", err)
	}
	return eventstream.Write(w, eventstream.Message{Type: eventstream.Exception, Name: "modelStreamErrorException", Payload: payload})
}

// OwnAWSError is [OwnError] for Bedrock, which names the error in a header.
func OwnAWSError(status int, header http.Header, body []byte) bool {
	name, _, _ := strings.Cut(header.Get(awsErrorTypeHeader), ":") // a URL can follow
	root := trim(body)
	if name == "" || !wellFormed(root) {
		return false
	}
	return OwnError(status, appendConverseEvent(nil, eventstream.Message{Type: eventstream.Exception, Name: name, Payload: root}))
}
