package meter

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/lane"
)

func TestRollingWindow(t *testing.T) {
	w := newWorld(t)
	w.quota(kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Hours, Last: 3, Limit: 100, Mode: kind.Block})
	w.ok(w.use(acctTeam, 60)) // 12:00 to 13:00
	w.now = noon + int64(time.Hour)
	g := w.grant(acctTeam, 30)
	if g.Period == nil || g.Period.End != noon+2*int64(time.Hour) || g.Expires > g.Period.End {
		t.Errorf("got grant %+v, want one that ends with its hour", g)
	}
	w.now = noon + 2*int64(time.Hour)
	d := w.want(w.use(acctTeam, 11), verify.OutcomeQuotaExhausted)
	r := must[*kind.Refusal](t)(kind.DecodeRefusal(d.Detail))
	if r.Remaining != 10 || r.Last != 3 || r.ResetsAt != noon+3*int64(time.Hour) {
		t.Errorf("got refusal %+v, want 10 left until the first hour leaves the window", r)
	}
	if c := w.counter(acctTeam); c.Earlier != 90 || c.Remaining != 10 {
		t.Errorf("got counter %+v, want 90 in the hours before", c)
	}
	w.ok(w.use(acctTeam, 10))

	// What an earlier hour gives back is there at once.
	w.ok(w.close(kind.Close, g.Lease, 5))
	w.want(w.use(acctTeam, 26), verify.OutcomeQuotaExhausted)
	w.ok(w.use(acctTeam, 25))

	w.now = noon + 3*int64(time.Hour) // 60 have left
	w.want(w.use(acctTeam, 61), verify.OutcomeQuotaExhausted)
	w.ok(w.use(acctTeam, 60))
	w.now = noon + 40*int64(time.Hour)
	w.ok(w.use(acctTeam, 100))
	w.want(w.use(acctTeam, 1), verify.OutcomeQuotaExhausted)
}

// However long a quota rolls, its rows stay as small: the buckets that no window can hold are dropped.
func TestRollingWindowIsBounded(t *testing.T) {
	w := newWorld(t)
	w.quota(kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Hours, Last: kind.MaxLast, Limit: 1000, Mode: kind.Block})
	for range 3 * kind.MaxLast {
		w.ok(w.use(acctTeam, 1000/kind.MaxLast))
		w.now += int64(time.Hour)
	}
	c := w.m.charges(w.v, ledger.Stamp{Time: w.now})
	if n := len(c.stand(acctTeam, "tok", kind.Hours).buckets); n != kind.MaxLast {
		t.Errorf("got %d buckets, want %d", n, kind.MaxLast)
	}
}

// Days are those of the tenant's zone, whatever its clocks do.
func TestRollingDaysFollowTheZone(t *testing.T) {
	loc := zone(t, "Europe/Berlin")
	day := time.Date(2026, 3, 31, 0, 0, 0, 0, loc)
	for n := range 5 {
		want := time.Date(2026, 3, 31-n, 0, 0, 0, 0, loc)
		if got := shift(kind.Days, day.UnixNano(), -n, loc); got != want.UnixNano() {
			t.Errorf("%d days before: got %s, want %s", n, time.Unix(0, got).In(loc), want)
		}
	}
}

func TestThrottle(t *testing.T) {
	lane.Volume(t)
	w := newWorld(t)
	// 3600 an hour are one a second, and at most ten at a time.
	w.quota(kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Hour, Limit: 3600, Burst: 10, Mode: kind.Throttle})
	start := w.now
	w.ok(w.use(acctTeam, 10))
	d := w.want(w.use(acctTeam, 3), verify.OutcomeQuotaExhausted)
	r := must[*kind.Refusal](t)(kind.DecodeRefusal(d.Detail))
	if wait := time.Duration(r.ResetsAt - start); r.Mode != kind.Throttle || r.Remaining != 0 || wait < 3*time.Second || wait > 3*time.Second+time.Microsecond {
		t.Fatalf("got refusal %+v, want to try again in 3 s, not %s", r, wait)
	}
	w.now = r.ResetsAt - 2 // use adds one
	w.want(w.use(acctTeam, 3), verify.OutcomeQuotaExhausted)
	w.now = r.ResetsAt - 1
	w.ok(w.use(acctTeam, 3))
	w.want(w.use(acctTeam, 1), verify.OutcomeQuotaExhausted)
	d = w.want(w.use(acctTeam, 11), verify.OutcomeQuotaExhausted)
	if r := must[*kind.Refusal](t)(kind.DecodeRefusal(d.Detail)); r.ResetsAt != 0 {
		t.Errorf("got %+v, want no time for more than a burst", r)
	}

	// A lease flows when it is granted; what it gives back has drained.
	w.now += int64(time.Minute)
	g := w.grant(acctTeam, 50)
	if g.Granted != 10 {
		t.Errorf("got %d granted, want a burst", g.Granted)
	}
	w.ok(w.close(kind.Close, g.Lease, 0))
	w.want(w.use(acctTeam, 1), verify.OutcomeQuotaExhausted)

	// Over any time no more passes than the rate and one burst.
	begin, passed := w.now, uint64(0)
	for i := range 2000 {
		n := uint64(i%7 + 1)
		w.now += int64(time.Duration(i%13) * 170 * time.Millisecond)
		if w.use(acctTeam, n).Outcome == verify.OutcomeAccepted {
			passed += n
		}
	}
	if most := uint64(time.Duration(w.now-begin)/time.Second) + 10; passed > most || passed < most*9/10 {
		t.Errorf("got %d through, want nearly %d", passed, most)
	}
}

// What was set aside for a run has flowed when it was, and not again when the run says what it used.
func TestThrottleCountsARunOnce(t *testing.T) {
	w := newWorld(t)
	w.quota(kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Hour, Limit: 3600, Burst: 10, Mode: kind.Throttle})
	g := w.grant(acctTeam, 10)
	w.now += int64(5 * time.Second)
	w.ok(w.close(kind.Close, g.Lease, 0))
	w.fact(acctTeam, 10)
	w.ok(w.use(acctTeam, 5))
	w.want(w.use(acctTeam, 1), verify.OutcomeQuotaExhausted)
}

// What is settled late counts in the hour of its lease, even if nothing was counted there before.
func TestRollingWindowSeesLateSettlements(t *testing.T) {
	w := newWorld(t)
	q := kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Hours, Last: 3, Limit: 100, Mode: kind.Overage}
	w.quota(q)
	g := w.grant(acctTeam, 70)
	w.now += int64(time.Hour)
	w.ok(w.use(acctTeam, 10))
	w.ok(w.settle(g.Lease, 70, 0, 1))
	q.Mode = kind.Block
	w.quota(q)
	w.want(w.use(acctTeam, 21), verify.OutcomeQuotaExhausted)
	w.ok(w.use(acctTeam, 20))
}
