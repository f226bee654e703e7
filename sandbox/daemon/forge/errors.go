package forge

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
)

// A request that fails for a passing reason is repeated for retryTime. The pauses double from firstPause.
var (
	retryTime  = 2 * time.Minute
	firstPause = time.Second
)

// A statusError is an answer other than success.
type statusError struct {
	status int
	text   string
}

func (e *statusError) Error() string { return e.text }

func hasStatus(err error, statuses ...int) bool {
	e, ok := errors.AsType[*statusError](err)
	return ok && slices.Contains(statuses, e.status)
}

func isNotFound(err error) bool { return hasStatus(err, http.StatusNotFound) }

// isHidden reports whether the token may not read something, or it does not exist.
func isHidden(err error) bool {
	_, passing := errors.AsType[*passingError](err)
	return !passing && hasStatus(err, http.StatusForbidden, http.StatusNotFound)
}

// A passingError is a rate limit, an outage, or an answer that is out of date.
type passingError struct {
	error
	after time.Duration // how long the host asks to wait, or 0
}

func (e *passingError) Unwrap() error { return e.error }

// retry calls do until it ends with anything but a passingError, or the time is over.
func retry(ctx context.Context, do func() error) error {
	const maxPause = 20 * time.Second
	deadline := time.Now().Add(retryTime)
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		err := do()
		failure, passing := errors.AsType[*passingError](err)
		if !passing {
			return err
		}
		wait := max(pause, failure.after)
		if time.Until(deadline) < wait || ctxtime.Sleep(ctx, wait) != nil {
			return err
		}
	}
}

func (c *Client) explain(req *http.Request, resp *http.Response, body []byte) error {
	status := resp.StatusCode
	text := fmt.Sprintf("%s %s: HTTP %d", req.Method, req.URL.EscapedPath(), status)
	var answer struct{ Message, Errors any }
	_ = json.Unmarshal(body, &answer) // a proxy's page has no reason
	for _, reason := range []any{answer.Message, answer.Errors} {
		if reason != nil {
			text += fmt.Sprintf(" %.300q", fmt.Sprint(reason))
		}
	}
	after := retryAfter(resp.Header)
	limited := status == http.StatusTooManyRequests ||
		status == http.StatusForbidden && (after > 0 || bytes.Contains(body, []byte("rate limit")))
	// GitLab learns of a pushed branch in the background.
	early := status == http.StatusBadRequest && bytes.Contains(body, []byte("source_branch")) && bytes.Contains(body, []byte("does not exist"))
	switch {
	case limited:
		if after == 0 { // GitHub asks for a minute
			after = retryTime / 2
		}
		return &passingError{&statusError{status, fmt.Sprintf("%s limits the rate of secret %s (%s)", req.URL.Host, c.secret, text)}, after}
	case early || status == http.StatusRequestTimeout || status >= http.StatusInternalServerError:
		return &passingError{&statusError{status, text}, after}
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		text = fmt.Sprintf("%s refused the secret %s (%s); its token must read and write issues and pull requests", req.URL.Host, c.secret, text)
	case status < http.StatusBadRequest:
		text += "; if the repository has moved, use its new URL"
	}
	return &statusError{status, text}
}

// retryAfter returns how long an answer asks to wait, or 0.
func retryAfter(h http.Header) time.Duration {
	if seconds, err := strconv.ParseUint(h.Get("Retry-After"), 10, 32); err == nil {
		return max(time.Duration(seconds)*time.Second, firstPause)
	}
	if at, err := http.ParseTime(h.Get("Retry-After")); err == nil {
		return max(time.Until(at), firstPause)
	}
	if reset, err := strconv.ParseInt(h.Get("X-Ratelimit-Reset"), 10, 64); err == nil && h.Get("X-Ratelimit-Remaining") == "0" {
		return max(time.Until(time.Unix(reset, 0)), firstPause)
	}
	return 0
}
