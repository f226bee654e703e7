package meter

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/lane"
)

func (w *world) credit(amount uint64, expires int64, priority uint8) ledger.Decision {
	w.t.Helper()
	return w.submit(kind.Credit, kind.CreditBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Amount: amount, Expires: expires, Priority: priority, Reason: "r"})
}

// lefts is what each credit has left, in the order of use.
func (w *world) lefts() (out []uint64) {
	w.t.Helper()
	for _, k := range w.counter(acctTeam).Credits {
		out = append(out, k.Left)
	}
	return out
}

func (w *world) wantLefts(want ...uint64) {
	w.t.Helper()
	if got := w.lefts(); !slices.Equal(got, want) {
		w.t.Errorf("got %v left, want %v", got, want)
	}
}

func TestCreditsAreUsedInOrderAfterTheLimit(t *testing.T) {
	w := newWorld(t)
	w.want(w.credit(10, 0, 0), verify.OutcomeNotFound)
	set := kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Limit: 100, Mode: kind.Block}
	w.quota(set)
	w.want(w.credit(10, w.now, 0), verify.OutcomeExpired)
	soon, later := w.now+int64(30*time.Hour), w.now+int64(60*time.Hour)
	w.ok(w.credit(10, 0, 2))
	w.ok(w.credit(20, later, 1))
	w.ok(w.credit(30, soon, 1))
	w.ok(w.credit(40, soon, 1))
	w.wantLefts(30, 40, 20, 10) // the number, then the expiry, then the age

	w.ok(w.use(acctTeam, 80))
	w.wantLefts(30, 40, 20, 10)
	w.ok(w.use(acctTeam, 60)) // 20 of the limit
	w.wantLefts(0, 30, 20, 10)
	w.wantCounter(acctTeam, 140, 0, 0)
	w.want(w.use(acctTeam, 61), verify.OutcomeQuotaExhausted)
	w.quota(set) // set anew, what was given stays
	w.wantLefts(0, 30, 20, 10)

	// A lease sets credits aside, and gives them back as if they had never been drawn.
	g := w.grant(acctTeam, 55)
	w.wantLefts(0, 0, 0, 5)
	w.ok(w.settle(g.Lease, 10, 0, 1))
	w.ok(w.close(kind.Close, g.Lease, 10))
	w.wantLefts(0, 20, 20, 10)

	// The next day has its limit, and what is left outlives it.
	w.now += int64(24 * time.Hour)
	w.ok(w.use(acctTeam, 110))
	w.wantLefts(0, 10, 20, 10)
	w.now = soon
	w.wantLefts(20, 10)
	w.want(w.use(acctTeam, 131), verify.OutcomeQuotaExhausted)

	void := w.counter(acctTeam).Credits[0].Index
	w.ok(w.submit(kind.Credit, kind.CreditBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Void: void, Reason: "a mistake"}))
	w.wantLefts(10)
	w.want(w.submit(kind.Credit, kind.CreditBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Void: void, Reason: "a mistake"}), verify.OutcomeNotFound)
}

// Credits get back what they have paid for, and no more: what had no room, or has none since the limit was lowered, comes first.
func TestCreditsPayForNothingTwice(t *testing.T) {
	w := newWorld(t)
	set := kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Limit: 100, Mode: kind.Block}
	w.quota(set)
	w.ok(w.credit(50, 0, 0))
	w.fact(acctTeam, 180) // 30 of which had no room
	w.wantLefts(0)
	w.ok(w.correct(kind.CorrectBody{Account: acctTeam, Period: kind.Day, Start: noon - int64(12*time.Hour), Excess: 30}, byAuthority))
	w.wantLefts(0)
	w.want(w.use(acctTeam, 1), verify.OutcomeQuotaExhausted)

	w.now += int64(24 * time.Hour)
	w.ok(w.credit(50, 0, 0))
	g := w.grant(acctTeam, 60)
	w.ok(w.use(acctTeam, 90))
	set.Limit = 60
	w.quota(set) // 40 of the 150 have no room any more
	w.ok(w.close(kind.Close, g.Lease, 0))
	if c := w.counter(acctTeam); c.Remaining != 20 || c.Charged != 90 {
		t.Errorf("got %d charged and %d left, want 90 of 60 and a credit of 50", c.Charged, c.Remaining)
	}
}

// A unit costs credits one unit, through a lease as without one, however far the limit lies below what was used.
func TestLeaseReturnsCreditsUnderALoweredLimit(t *testing.T) {
	for name, tt := range map[string]struct{ used, atGrant, direct, fact, left uint64 }{
		"lowered before the grant":       {used: 100, atGrant: 50, left: 999},
		"lowered during the lease":       {used: 100, atGrant: 100, left: 999},
		"a fact found them in the lease": {used: 100, atGrant: 50, fact: 30, left: 969},
		"no more than the lease drew":    {used: 60, atGrant: 100, direct: 40, left: 960},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			limit := func(n uint64) {
				w.quota(kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Limit: n, Mode: kind.Block})
			}
			limit(100)
			w.ok(w.use(acctTeam, tt.used))
			w.ok(w.credit(1000, 0, 0))
			limit(tt.atGrant)
			g := w.grant(acctTeam, 1000)
			limit(50)
			w.ok(w.use(acctTeam, tt.direct))
			w.fact(acctTeam, tt.fact)
			w.ok(w.close(kind.Close, g.Lease, 1))
			w.wantLefts(tt.left)
			w.want(w.use(acctTeam, tt.left+1), verify.OutcomeQuotaExhausted)
		})
	}
}

func TestCreditsAreBounded(t *testing.T) {
	w := newWorld(t)
	w.quota(kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Limit: 0, Mode: kind.Block})
	for range MaxCredits {
		w.ok(w.credit(kind.MaxAmount, 0, 0))
	}
	w.want(w.credit(1, 0, 0), verify.OutcomeLimit)
	// However much is given, a counter stays below 2^63.
	w.ok(w.use(acctTeam, kind.MaxAmount))
	w.want(w.use(acctTeam, 1), verify.OutcomeQuotaExhausted)
	w.ok(w.credit(1, 0, 0)) // in place of the one that is used up
}

func TestCarryOver(t *testing.T) {
	for _, c := range []struct {
		name      string
		used      uint64
		carry     kind.Carry
		limit     uint64 // on the next day
		afterNext uint64 // and on the day after it, with nothing used in between
	}{
		{"all that is left", 600, kind.Carry{Max: 5000}, 1400, 2000},
		{"no more than the bound", 600, kind.Carry{Max: 150}, 1150, 1150},
		{"no less than the bound", 990, kind.Carry{Min: 50, Max: 200}, 1050, 1200},
		{"nothing left", 1000, kind.Carry{Max: 200}, 1000, 1200},
		{"nothing carried", 600, kind.Carry{}, 1000, 1000},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			q := kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Limit: 1000, Mode: kind.Block}
			if c.carry != (kind.Carry{}) {
				q.Carry = &c.carry
			}
			w.quota(q)
			w.want(w.use(acctTeam, 1001), verify.OutcomeQuotaExhausted) // nothing comes from before there was a quota
			w.ok(w.use(acctTeam, c.used))
			w.now += int64(24 * time.Hour)
			if got := w.counter(acctTeam).Remaining; got != c.limit {
				t.Errorf("got %d on the next day, want %d", got, c.limit)
			}
			w.want(w.use(acctTeam, c.limit+1), verify.OutcomeQuotaExhausted)
			after := *w.v
			w.now += int64(24 * time.Hour)
			if got := w.counter(acctTeam).Remaining; got != c.afterNext {
				t.Errorf("got %d on the day after an idle one, want %d", got, c.afterNext)
			}
			w.v, w.now = &after, w.now-int64(24*time.Hour)

			// What was carried is used first, and ends with its day.
			w.ok(w.use(acctTeam, c.limit-1000))
			w.now += int64(24 * time.Hour)
			if got := w.counter(acctTeam).Remaining; got != c.afterNext {
				t.Errorf("got %d after what was carried was used, want %d", got, c.afterNext)
			}
		})
	}
}

// What is carried over is what was left of the limit that held then, and ends with the quota that carries.
func TestCarryOverFollowsItsQuota(t *testing.T) {
	w := newWorld(t)
	day := int64(24 * time.Hour)
	q := kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Limit: 10, Mode: kind.Block, Carry: &kind.Carry{Max: 5000}}
	w.quota(q)
	w.ok(w.use(acctTeam, 7))
	w.now += day
	q.Limit = 1000
	w.quota(q) // before the day's first spend
	if c := w.counter(acctTeam); c.Carried != 3 || c.Remaining != 1003 {
		t.Errorf("got %d carried and %d left, want the 3 that were left of 10, and 1000", c.Carried, c.Remaining)
	}
	w.ok(w.use(acctTeam, 600))
	w.now += day
	w.ok(w.use(acctTeam, 1)) // 403 are carried

	// To stop a spender, one event is enough.
	q.Limit, q.Carry = 0, nil
	w.quota(q)
	w.want(w.use(acctTeam, 1), verify.OutcomeQuotaExhausted)

	// Accounts without a quota of their own carry over from one unchanged limit to the next only.
	each := uint64(10)
	q = kind.QuotaBody{Account: acctOrg, Meter: "tok", Period: kind.Day, Limit: 5000, Mode: kind.Block, Each: &each, Carry: &kind.Carry{Max: 5000}}
	w.quota(q)
	w.ok(w.use(acctOther, 10))
	w.now += day
	each = 1000
	w.quota(q)
	w.want(w.use(acctOther, 1001), verify.OutcomeQuotaExhausted)
	w.ok(w.use(acctOther, 600))
	w.now += day
	if c := w.counter(acctOther); c.Carried != 400 {
		t.Errorf("got %d carried, want 400", c.Carried)
	}
}

// Whatever is spent, leased, closed, measured, forgiven and given, under a limit that changes: but for what credits have paid, no
// counter comes to hold more than its limit, and no unit of a credit is lost or made.
func TestCreditsConserve(t *testing.T) {
	lane.Volume(t)
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(t)
		set := kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Limit: 100, Mode: kind.Block, Carry: &kind.Carry{Max: 30}}
		w.quota(set)
		type lease struct{ id, granted uint64 }
		var leases []lease
		var given uint64
		counters := make(map[int64]uint64) // by start: what each holds that no credit has paid for
		for range rapid.IntRange(1, 60).Draw(rt, "steps") {
			switch rapid.IntRange(0, 8).Draw(rt, "step") {
			case 0:
				n := rapid.Uint64Range(1, 80).Draw(rt, "credit")
				if w.credit(n, 0, uint8(rapid.IntRange(0, 2).Draw(rt, "priority"))).Outcome == verify.OutcomeAccepted {
					given += n
				}
			case 1, 2:
				w.use(acctTeam, rapid.Uint64Range(0, 90).Draw(rt, "n"))
			case 3:
				if d := w.reserve(acctTeam, kind.ReserveBody{Want: rapid.Uint64Range(1, 120).Draw(rt, "want")}); d.Outcome == verify.OutcomeAccepted {
					g := must[*kind.Grant](t)(kind.DecodeGrant(d.Detail))
					leases = append(leases, lease{g.Lease, g.Granted})
				}
			case 4:
				if len(leases) > 0 {
					l := leases[0]
					leases = leases[1:]
					w.ok(w.close(kind.Close, l.id, rapid.Uint64Range(0, l.granted+20).Draw(rt, "spent")))
				}
			case 5:
				w.now += int64(rapid.SampledFrom([]time.Duration{time.Hour, 24 * time.Hour}).Draw(rt, "wait"))
			case 6:
				w.fact(acctTeam, rapid.Uint64Range(0, 200).Draw(rt, "fact"))
			case 7:
				set.Limit = rapid.Uint64Range(0, 200).Draw(rt, "limit")
				w.quota(set)
			case 8:
				if c := w.counter(acctTeam); c.Excess > 0 {
					w.ok(w.correct(kind.CorrectBody{Account: acctTeam, Period: kind.Day, Start: c.Start, Excess: rapid.Uint64Range(1, c.Excess).Draw(rt, "excess")}, byAuthority))
				}
			}
			if start := InstanceAt(kind.Day, 0, time.UTC, w.now).Start; counters[start] == 0 {
				counters[start] = 0
			}
			var paid, left uint64
			for start, before := range counters {
				k := counter{counterRef: counterRef{id: acctTeam, inst: Instance{Period: kind.Day, Start: start}}}
				if value, ok := w.v.Get(TableCounter, k.appendKey(nil, "tok")); ok {
					k.read(nil, value)
				}
				held := subSat(k.charged+k.open, k.covered)
				if held > max(set.Limit+k.carried, before) {
					rt.Fatalf("Q1: got %d charged and %d open after %d, with a limit of %d, %d carried and %d covered", k.charged, k.open, before, set.Limit, k.carried, k.covered)
				}
				counters[start] = held
				paid += k.covered
			}
			for _, n := range w.lefts() {
				left += n
			}
			if left+paid != given {
				rt.Fatalf("got %d left and %d paid of %d", left, paid, given)
			}
		}
	})
}
