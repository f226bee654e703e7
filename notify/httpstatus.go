package notify

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger/outbox"
)

// httpFailure classifies a receiver's response, and returns nil for a 2xx status. 429 is a rate
// limit, and so is 503 with a valid Retry-After. 410 disables the channel. The body is not read.
func httpFailure(resp *http.Response) error {
	code := resp.StatusCode
	if code/100 == 2 {
		return nil
	}
	failure := &outbox.SendError{Err: errors.New(strings.TrimSpace(fmt.Sprintf("the receiver answered %d %s", code, http.StatusText(code))))}
	switch pause, asked := parseRetryAfter(resp.Header.Get("Retry-After"), time.Now()); {
	case code == http.StatusTooManyRequests, code == http.StatusServiceUnavailable && asked:
		failure.RateLimited, failure.RetryAfter = true, pause
	case code == http.StatusGone:
		failure.Permanent, failure.Disable = true, true
	}
	return failure
}

// parseRetryAfter reads seconds or an HTTP date. The pause is between 0 and outbox.MaxRetryAfter.
func parseRetryAfter(value string, now time.Time) (pause time.Duration, ok bool) {
	if value != "" && strings.Trim(value, "0123456789") == "" {
		seconds, _ := strconv.ParseUint(value, 10, 32) // the maximum if it is out of range
		return min(time.Duration(seconds)*time.Second, outbox.MaxRetryAfter), true
	}
	if t, err := http.ParseTime(value); err == nil {
		return min(max(t.Sub(now), 0), outbox.MaxRetryAfter), true
	}
	return 0, false
}
