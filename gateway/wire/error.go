package wire

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"
)

// Error is a refusal or failure that the gateway reports in the format of the API that was called.
type Error struct {
	Status               int
	Code, Message, Param string
	// Retry tells the official SDKs whether to repeat the request, whatever the status is.
	Retry      bool
	RetryAfter time.Duration
	Details    map[string]any
}

// Error returns the code and the message.
func (e *Error) Error() string { return e.Code + ": " + e.Message }

func invalid(param, format string, args ...any) *Error {
	return &Error{Status: http.StatusBadRequest, Code: "invalid_request", Param: param, Message: fmt.Sprintf(format, args...)}
}

// Write sends the error as a whole response.
func (e *Error) Write(w http.ResponseWriter, api API) {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Should-Retry", strconv.FormatBool(e.Retry))
	if e.RetryAfter > 0 {
		h.Set("Retry-After", strconv.FormatInt(int64((e.RetryAfter-1)/time.Second+1), 10))
	}
	vendor, status := api.Vendor(), e.Status
	if vendor.errorHeader != nil {
		status = vendor.errorHeader(e, h)
	}
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(vendor.errorBody(e)) // fails only if the client is gone
}

// WriteErrorEvent ends the request's stream with an error.
func (r *Request) WriteErrorEvent(w io.Writer, e *Error) error {
	return r.API.descriptor().errorEvent(r, w, e)
}

// writeEvent writes a server-sent event. Its name can be empty.
func writeEvent(w io.Writer, name string, body any) error {
	data, err := json.Marshal(body)
	if err != nil {
		return fmt.Errorf("encode error event: %w", err)
	}
	if name != "" {
		name = "event: " + name + "\n"
	}
	_, err = fmt.Fprintf(w, "%sdata: %s\n\n", name, data)
	return err
}

func (e *Error) param() any {
	if e.Param == "" {
		return nil
	}
	return e.Param
}

// errorType returns the type that OpenAI and Anthropic both use for a status below 500.
func (e *Error) errorType() string {
	switch e.Status {
	case http.StatusUnauthorized:
		return "authentication_error"
	case http.StatusForbidden:
		return "permission_error"
	case http.StatusTooManyRequests:
		return "rate_limit_error"
	}
	return "invalid_request_error"
}
