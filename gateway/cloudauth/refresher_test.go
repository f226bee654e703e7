package cloudauth

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// issuer hands out the tokens "1", "2" and so on, each valid for an hour.
type issuer struct {
	attempts   atomic.Int64
	down, hung atomic.Bool
}

func (i *issuer) fetch(ctx context.Context) (*lease, error) {
	n := i.attempts.Add(1)
	if i.hung.Load() {
		<-ctx.Done()
		return nil, explain("test", ctx.Err(), 0, nil)
	}
	time.Sleep(time.Millisecond)
	if i.down.Load() {
		return nil, explain("test", errors.New("maintenance"), 503, nil)
	}
	return &lease{signer: bearer{token: strconv.FormatInt(n, 10)}, expires: time.Now().Add(time.Hour)}, nil
}

// expect checks the token that a source returns, or the cause of its failure.
func expect(t *testing.T, s Source, want string) Credential {
	t.Helper()
	c, err := s.Get(t.Context())
	got := Cause(err)
	if err == nil {
		got = c.Secrets()[0]
	}
	if got != want {
		t.Errorf("got %q (%v), want %q", got, err, want)
	}
	return c
}

func TestRefreshBeforeExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var i issuer
		r := &Refresher{fetch: i.fetch}
		var calls sync.WaitGroup
		for range 20 {
			calls.Go(func() { expect(t, r, "1") })
		}
		calls.Wait()
		time.Sleep(29 * time.Minute)
		r.Refresh(t.Context())
		time.Sleep(2 * time.Minute)
		expect(t, r, "1") // starts the refresh without waiting for it
		time.Sleep(time.Second)
		expect(t, r, "2")
		time.Sleep(31 * time.Minute)
		r.Refresh(t.Context())
		time.Sleep(time.Second)
		expect(t, r, "3")
	})
}

func TestOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var i issuer
		var out bytes.Buffer
		r, log := &Refresher{fetch: i.fetch}, slog.New(slog.NewTextHandler(&out, nil))
		expect(t, r, "1")
		i.down.Store(true)
		time.Sleep(58 * time.Minute)
		for range 300 {
			expect(t, r, "1")
			time.Sleep(100 * time.Millisecond)
			r.Log(log, "d")
		}
		if got := i.attempts.Load() - 1; got != 6 {
			t.Errorf("got %d attempts in 30 s, want 6", got)
		}
		time.Sleep(time.Minute) // into the margin before expiry
		expect(t, r, "the test token service is unavailable (status 503)")
		i.down.Store(false)
		time.Sleep(maxPause)
		expect(t, r, "9")
		r.Log(log, "d")
		if got := out.String(); strings.Count(got, "maintenance") != 1 || strings.Count(got, "got cloud credentials") != 1 {
			t.Errorf("got the log\n%swant one failure and one recovery", got)
		}
	})
}

func TestHungTokenService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var i issuer
		i.hung.Store(true)
		r, start := &Refresher{fetch: i.fetch}, time.Now()
		defer r.Stop()
		expect(t, r, causeTimeout)
		expect(t, r, causeTimeout)
		if got := time.Since(start); got != longWait+shortWait || i.attempts.Load() != 1 {
			t.Errorf("got %d attempts in %s, want 1 in %s", i.attempts.Load(), got, longWait+shortWait)
		}
		if _, err := r.Status(); Cause(err) != causeTimeout {
			t.Errorf("got the status %v, want a timeout", err)
		}
	})
}

func TestInvalidate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var i issuer
		r := &Refresher{fetch: i.fetch}
		first := expect(t, r, "1")
		first.Invalidate()
		expect(t, r, "2").Invalidate() // too soon
		second := expect(t, r, "2")
		time.Sleep(invalidateInterval)
		first.Invalidate() // already replaced
		expect(t, r, "2")
		i.down.Store(true)
		second.Invalidate()
		expect(t, r, "2") // the refusal may have had another reason
	})
}

func TestErrorsHideSecrets(t *testing.T) {
	err := explain("AWS", errors.New(`bad token eyJhbGc.eyJzdWI.hush in {"SecretAccessKey": "hush", "SessionToken":"hush", "Version": 2}`), 0, nil)
	if got := err.Error(); strings.Contains(got, "hush") || !strings.Contains(got, `"Version": 2`) {
		t.Errorf("got %q", got)
	}
}
