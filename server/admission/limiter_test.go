package admission

import (
	"errors"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

func no() bool { return false }

func nothingLogged(nhi.ID) ledger.TenantLimits { return ledger.TenantLimits{} }

// A tenant gets what its rate gives it over time, after a burst; one submission larger than a burst is let in and paid off; what
// one tenant uses is no other's.
func TestTenantRates(t *testing.T) {
	now := time.Unix(1000, 0)
	rich := nhi.ID{2}
	l := NewLimiter(ledger.TenantLimits{EventsPerSecond: 100, BytesPerSecond: 1000}, map[nhi.ID]ledger.TenantLimits{rich: {EventsPerSecond: -1, BytesPerSecond: -1, Calls: -1}}, nothingLogged, func() time.Time { return now })
	a, b := nhi.ID{1}, nhi.ID{3}
	admitted := 0
	for range 5000 {
		if l.Take(a, 1, 1, no) == nil {
			admitted++
		}
	}
	if admitted != 200 {
		t.Errorf("at once: got %d events, want a burst of 200", admitted)
	}
	err := l.Take(a, 1, 1, no)
	if e, ok := errors.AsType[*Refusal](err); !ok || !e.Full || e.After <= 0 || e.After > time.Second {
		t.Errorf("used up: got %v, want exhausted and when to come again", err)
	}
	if err := l.Take(b, 1, 1, no); err != nil {
		t.Errorf("another tenant: got %v", err)
	}
	for range 1000 {
		if err := l.Take(rich, 1000, 1<<20, no); err != nil {
			t.Fatalf("a tenant without bounds: got %v", err)
		}
	}
	admitted = 0
	for range 100 {
		now = now.Add(100 * time.Millisecond)
		for range 50 {
			if l.Take(a, 1, 1, no) == nil {
				admitted++
			}
		}
	}
	if admitted < 990 || admitted > 1010 {
		t.Errorf("in ten seconds: got %d events, want 1000", admitted)
	}
	// By bytes, and larger than a burst.
	if err := l.Take(b, 1, 9000, no); err != nil {
		t.Fatalf("larger than a burst: got %v, want it let in", err)
	}
	now = now.Add(6 * time.Second)
	if err := l.Take(b, 1, 1, no); err == nil {
		t.Error("let in before the large one was paid off")
	}
	now = now.Add(3 * time.Second)
	if err := l.Take(b, 1, 1, no); err != nil {
		t.Errorf("paid off: got %v", err)
	}
	// What is remembered is bounded.
	for i := range 3 * maxBuckets {
		_ = l.Take(nhi.ID{9, byte(i), byte(i >> 8), byte(i >> 16)}, 1, 1, no)
	}
	if got := len(l.buckets); got > maxBuckets {
		t.Errorf("got %d buckets, want at most %d", got, maxBuckets)
	}
}

// A tenant that has as many calls under way as it may gets no further one, and another tenant does.
func TestTenantCalls(t *testing.T) {
	l := NewLimiter(ledger.TenantLimits{Calls: 2}, nil, nothingLogged, time.Now)
	var leave []func()
	for range 2 {
		f, err := l.Enter(nhi.ID{1}, false)
		if err != nil {
			t.Fatal(err)
		}
		leave = append(leave, f)
	}
	if _, err := l.Enter(nhi.ID{1}, false); err == nil {
		t.Error("a third call was let in")
	}
	other, err := l.Enter(nhi.ID{2}, false)
	if err != nil {
		t.Errorf("another tenant: got %v", err)
	}
	for _, f := range append(leave, other) {
		f()
	}
	if f, err := l.Enter(nhi.ID{1}, false); err != nil || len(l.calls) != 1 {
		t.Errorf("after others have ended: got %v, %d tenants counted", err, len(l.calls))
	} else {
		f()
	}
}

// However many calls of a tenant follow something, there is room for those that ask.
func TestLastingCallsTakeHalf(t *testing.T) {
	l := NewLimiter(ledger.TenantLimits{Calls: 5}, nil, nothingLogged, time.Now)
	var leave []func()
	enter := func(lasting bool) (n int) {
		for {
			f, err := l.Enter(nhi.ID{1}, lasting)
			if err != nil {
				return n
			}
			leave = append(leave, f)
			n++
		}
	}
	if follow, ask := enter(true), enter(false); follow != 2 || ask != 3 {
		t.Errorf("got %d that follow and %d that ask, want 2 and 3", follow, ask)
	}
	for _, f := range leave {
		f()
	}
	if len(l.calls) != 0 || enter(true) != 2 {
		t.Errorf("after all have ended: got %v counted, want room again", l.calls)
	}
}

// What the log has set comes before the configuration, field by field; a bound that comes after none begins anew, and one that is
// lowered takes away what had been saved up.
func TestLoggedLimitsComeFirst(t *testing.T) {
	now := time.Unix(1000, 0)
	a, special := nhi.ID{1}, nhi.ID{2}
	var set ledger.TenantLimits
	l := NewLimiter(ledger.TenantLimits{EventsPerSecond: 10, Burst: 5, Calls: 7}, map[nhi.ID]ledger.TenantLimits{special: {Calls: 3}},
		func(nhi.ID) ledger.TenantLimits { return set }, func() time.Time { return now })
	taken := func(id nhi.ID) (n int) {
		for range 2000 {
			if l.Take(id, 1, 1, no) != nil {
				return n
			}
			n++
		}
		return n
	}
	if got := taken(a); got != 5 {
		t.Errorf("as configured: got %d at once, want a burst of 5", got)
	}
	set = ledger.TenantLimits{EventsPerSecond: 100}
	now = now.Add(time.Minute)
	if got := taken(a); got != 200 {
		t.Errorf("raised: got %d at once, want those of two seconds", got)
	}
	set = ledger.TenantLimits{EventsPerSecond: -1}
	if got := taken(a); got != 2000 {
		t.Errorf("without bound: got %d of 2000", got)
	}
	set = ledger.TenantLimits{EventsPerSecond: 100, Burst: 300}
	if got := taken(a); got != 0 {
		t.Errorf("bound again: got %d at once", got)
	}
	now = now.Add(time.Minute)
	set.Burst = 20
	if got := taken(a); got != 20 {
		t.Errorf("burst lowered: got %d at once, want 20", got)
	}
	for id, want := range map[nhi.ID]int64{a: 7, special: 3} {
		if got := l.Limits(id).Calls; got != want {
			t.Errorf("calls of %s: got %d, want %d as configured", id, got, want)
		}
	}
	set.Calls = 1
	if got := l.Limits(special).Calls; got != 1 {
		t.Errorf("calls: got %d, want 1 as set", got)
	}
}

// What takes authority away gets past a flood, at a rate of its own.
func TestWithdrawalsPassAFlood(t *testing.T) {
	now := time.Unix(1000, 0)
	l := NewLimiter(ledger.TenantLimits{EventsPerSecond: 1}, nil, nothingLogged, func() time.Time { return now })
	flooded := nhi.ID{1}
	for l.Take(flooded, 1, 1, no) == nil {
	}
	admitted := 0
	for range 1000 {
		if l.Take(flooded, 1, 1, func() bool { return true }) == nil {
			admitted++
		}
	}
	if admitted != burstSeconds*withdrawals || l.Take(flooded, 1, 1, no) == nil {
		t.Errorf("got %d withdrawals at once, want %d, and nothing else", admitted, burstSeconds*withdrawals)
	}
}
