package notify

import (
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/ledger/outbox"
)

func TestHTTPFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		date := func(d time.Duration) string { return time.Now().Add(d).UTC().Format(http.TimeFormat) }
		limit := func(d time.Duration) outbox.SendError { return outbox.SendError{RateLimited: true, RetryAfter: d} }
		for _, c := range []struct {
			code       int
			retryAfter string
			want       outbox.SendError
		}{
			{429, "", limit(0)},
			{429, "soon", limit(0)},
			{429, "-1", limit(0)},
			{429, "90", limit(90 * time.Second)},
			{429, "99999999999999999999999", limit(outbox.MaxRetryAfter)},
			{503, "0", limit(0)},
			{503, date(time.Minute), limit(time.Minute)},
			{503, date(-time.Minute), limit(0)},
			{503, "", outbox.SendError{}},
			{500, "90", outbox.SendError{}},
			{302, "", outbox.SendError{}},
			{410, "90", outbox.SendError{Permanent: true, Disable: true}},
		} {
			err := httpFailure(&http.Response{StatusCode: c.code, Header: http.Header{"Retry-After": {c.retryAfter}}})
			got, ok := errors.AsType[*outbox.SendError](err)
			if !ok {
				t.Fatalf("%d: got %v, want a SendError", c.code, err)
			}
			if c.want.Err = got.Err; *got != c.want {
				t.Errorf("%d with Retry-After %q: got %#v, want %#v", c.code, c.retryAfter, *got, c.want)
			}
		}
		if err := httpFailure(&http.Response{StatusCode: http.StatusAccepted}); err != nil {
			t.Errorf("202: got %v, want nil", err)
		}
	})
}

func FuzzParseRetryAfter(f *testing.F) {
	f.Add("120")
	f.Add("Fri, 31 Dec 9999 23:59:59 GMT")
	f.Fuzz(func(t *testing.T, value string) {
		if pause, ok := parseRetryAfter(value, time.Unix(1e9, 0)); pause < 0 || pause > outbox.MaxRetryAfter || !ok && pause != 0 {
			t.Errorf("%q: got %v, %v", value, pause, ok)
		}
	})
}
