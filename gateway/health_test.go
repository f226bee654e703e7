package gateway

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestReadinessNamesTheCause(t *testing.T) {
	notFound := status.Error(codes.NotFound, "not found")
	for _, c := range []struct {
		err      error
		expires  time.Duration
		draining bool
		want     string
	}{
		{nil, time.Hour, false, "ready"},
		{nil, time.Hour, true, "draining"},
		{status.Error(codes.Unavailable, "secret address"), time.Hour, false, "ledger_unavailable"},
		{errors.New("secret"), time.Hour, false, "ledger_unavailable"},
		{errWritesStalled, time.Hour, false, "ledger_unavailable: The ledger does not accept"},
		{notFound, time.Hour, false, "gateway_token_invalid"},
		{errTokenEnded, time.Hour, false, "gateway_token_invalid"},
		{notFound, -time.Hour, false, "gateway_token_expired"},
		{bookChoiceError("secret"), time.Hour, false, "no_price_book"},
	} {
		h, w := new(health), httptest.NewRecorder()
		h.tokenExpires.Store(time.Now().Add(c.expires).Unix())
		h.draining.Store(c.draining)
		h.problem.Store(h.diagnose(c.err))
		h.ServeHTTP(w, nil)
		if got := w.Body.String(); !strings.HasPrefix(got, c.want) || strings.Contains(got, "secret") || (w.Code == http.StatusOK) != (c.want == "ready") {
			t.Errorf("%v: got %d %q, want %s", c.err, w.Code, got, c.want)
		}
	}
}

func TestTokenRecheckDoesNotWaitForAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, answer := new(caller), make(chan struct{})
		var checks atomic.Int64
		request := func(after, wantWait time.Duration, wantChecks int64) {
			t.Helper()
			time.Sleep(after)
			start := time.Now()
			c.recheck(context.Background(), func() {
				checks.Add(1)
				<-answer
				c.noteValid()
			})
			synctest.Wait()
			if waited := time.Since(start); waited != wantWait || checks.Load() != wantChecks {
				t.Errorf("waited %s after %d checks, want %s and %d", waited, checks.Load(), wantWait, wantChecks)
			}
		}
		c.noteValid()
		request(time.Second, 0, 0)
		request(2*time.Second, 0, 1)
		request(time.Minute, recheckPatience, 1)
		close(answer)
		request(time.Second, 0, 1)
		request(time.Minute, 0, 2)
	})
}
