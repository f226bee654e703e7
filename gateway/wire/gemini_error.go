package wire

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// googleStatuses has the names of Google's canonical error codes, by HTTP status.
var googleStatuses = map[int]string{
	http.StatusBadRequest:            "INVALID_ARGUMENT",
	http.StatusUnauthorized:          "UNAUTHENTICATED",
	http.StatusForbidden:             "PERMISSION_DENIED",
	http.StatusNotFound:              "NOT_FOUND",
	http.StatusRequestTimeout:        "DEADLINE_EXCEEDED",
	http.StatusConflict:              "ABORTED",
	http.StatusRequestEntityTooLarge: "INVALID_ARGUMENT",
	http.StatusTooManyRequests:       "RESOURCE_EXHAUSTED",
	http.StatusInternalServerError:   "INTERNAL",
	http.StatusBadGateway:            "UNAVAILABLE",
	http.StatusServiceUnavailable:    "UNAVAILABLE",
	http.StatusGatewayTimeout:        "DEADLINE_EXCEEDED",
}

// googleStatus returns an error's HTTP status and canonical code. Google's clients decide by the
// status alone whether to retry, so a permanent error never has a status that they retry.
func googleStatus(e *Error) (status int, name string) {
	retried := e.Status == http.StatusRequestTimeout || e.Status == http.StatusTooManyRequests || e.Status >= 499
	if retried && !e.Retry || e.Status == http.StatusBadRequest && e.Code != "invalid_request" {
		return http.StatusBadRequest, "FAILED_PRECONDITION"
	}
	return e.Status, cmp.Or(googleStatuses[e.Status], "FAILED_PRECONDITION")
}

func googleErrorHeader(e *Error, _ http.Header) int {
	status, _ := googleStatus(e)
	return status
}

func googleError(e *Error) map[string]any {
	metadata := map[string]string{} // ErrorInfo has only strings
	for name, detail := range e.Details {
		text, isText := detail.(string)
		if !isText {
			encoded, _ := json.Marshal(detail) // the gateway's own numbers and lists
			text = string(encoded)
		}
		metadata[name] = text
	}
	if e.Param != "" {
		metadata["param"] = e.Param
	}
	details := []any{map[string]any{
		"@type": "type.googleapis.com/google.rpc.ErrorInfo", "reason": strings.ToUpper(e.Code), "domain": "creto", "metadata": metadata,
	}}
	if e.Retry && e.RetryAfter > 0 {
		details = append(details, map[string]any{
			"@type": "type.googleapis.com/google.rpc.RetryInfo", "retryDelay": strconv.FormatFloat(e.RetryAfter.Seconds(), 'f', 3, 64) + "s",
		})
	}
	status, name := googleStatus(e)
	return map[string]any{"error": map[string]any{"code": status, "message": e.Error(), "status": name, "details": details}}
}

// writeGoogleErrorEvent writes plain JSON, as Google does. Its JavaScript SDK would take an error in a
// data line for an empty chunk.
func writeGoogleErrorEvent(_ *Request, w io.Writer, e *Error) error {
	data, err := json.Marshal(googleError(e))
	if err != nil {
		return fmt.Errorf("encode error event: %w", err)
	}
	_, err = w.Write(append(data, '\n'))
	return err
}
