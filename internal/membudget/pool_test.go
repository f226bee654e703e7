package membudget

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallersLeaveRoomForOthers(t *testing.T) {
	p := New(512)
	for i, want := range []int64{256, 128, 64, 32} {
		ticket := p.Admit(string(rune('a' + i)))
		for ticket.Take(1) {
		}
		if ticket.bytes != want {
			t.Errorf("caller %d got %d bytes, want %d", i, ticket.bytes, want)
		}
	}
	var last *Ticket
	for range MaxRequests {
		last = p.Admit("busy")
	}
	if p.Admit("busy") != nil || p.Admit("other") == nil {
		t.Error("want one request too many refused, and another caller admitted")
	}
	if last.Close(); p.Admit("busy") == nil {
		t.Error("got a refusal after a request ended")
	}
}

func TestReserveWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, start := New(100), time.Now()
		post := func() *http.Request { return httptest.NewRequest(http.MethodPost, "/", strings.NewReader("body")) }
		first := p.Reserve(post(), "a", 50)
		refused := post()
		if got := p.Reserve(refused, "a", 10); got != nil || time.Since(start) != MaxWait {
			t.Errorf("got %v after %v, want a refusal after %v", got, time.Since(start), MaxWait)
		}
		if rest, _ := io.ReadAll(refused.Body); len(rest) > 0 {
			t.Errorf("got %q left of a refused body, want it discarded", rest)
		}
		time.AfterFunc(time.Second, first.Close)
		p.Reserve(post(), "a", 50).Close()
		if time.Since(start) != MaxWait+time.Second || p.Used() != 0 || len(p.callers) != 0 {
			t.Errorf("got %d bytes and %d callers after %v", p.Used(), len(p.callers), time.Since(start))
		}
	})
}

func TestRequestsThatFillAShareCanGrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(100)
		a, b := p.Hold("a", 25), p.Hold("a", 25)
		if !a.Resize(t.Context(), 40) || b.Resize(t.Context(), 40) {
			t.Fatal("want only the first request to exceed the share")
		}
		if a.Close(); !b.Resize(t.Context(), 40) || !b.Resize(t.Context(), 5) || p.Used() != 5 {
			t.Errorf("got %d bytes, want 5", p.Used())
		}
	})
}

func TestServe(t *testing.T) {
	const limit = 4 * smallBody
	for name, c := range map[string]struct {
		size, length int
		charged      int64
	}{
		"small":          {smallBody, smallBody, 0},
		"small, chunked": {smallBody, -1, 0},
		"large":          {smallBody + 1, smallBody + 1, smallBody + 1},
		"large, chunked": {smallBody + 1, -1, limit},
		"too large":      {limit + 1, limit + 1, limit},
	} {
		p := New(2 * limit)
		r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(strings.Repeat("x", c.size)))
		r.ContentLength = int64(c.length)
		served := p.Serve(httptest.NewRecorder(), r, "a", limit, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if len(body) != min(c.size, limit) || (err != nil) != (c.size > limit) || p.Used() != c.charged {
				t.Errorf("%s: got %d bytes, %v and a charge of %d, want %d", name, len(body), err, p.Used(), c.charged)
			}
		}))
		if !served || p.Used() != 0 {
			t.Errorf("%s: got served %t, and %d bytes stay charged", name, served, p.Used())
		}
	}
}
