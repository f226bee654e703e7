package inference

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/internal/inference/accounting"
	"github.com/creto-systems/creto/internal/inference/wire"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
	creto "github.com/creto-systems/creto/sdk/go"
)

// spareRig has one pool, and a ledger that decides when the test says so.
type spareRig struct {
	*spares
	t        *testing.T
	pool     *sparePool
	asked    []func(*creto.Result)
	bodies   []kind.CallReserveBody
	returned []uint64
	next     uint64
}

func (r *spareRig) ReserveSpare(_ accounting.Caller, call kind.CallReserveBody, _ time.Duration, done func(*creto.Result)) error {
	r.asked, r.bodies = append(r.asked, done), append(r.bodies, call)
	return nil
}

func (r *spareRig) Settle(s accounting.Settlement) {
	if !s.Body.Unused {
		r.t.Errorf("got %+v, want an unused spare", s.Body)
	}
	r.returned = append(r.returned, s.Body.Call)
}

func (r *spareRig) Flush() {}

func callOf(cost uint64) *kind.CallReserveBody {
	return &kind.CallReserveBody{Model: "m", MaxCost: cost, Bounds: map[string]uint64{kind.TokensInput: cost}}
}

// withSpare runs a test in which one call has ended, and its spare is not yet decided.
func withSpare(t *testing.T, test func(*spareRig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &spareRig{t: t}
		r.spares = newSpares(r, func(string) {})
		r.check()
		r.pool = r.open(spareKey{caller: &caller{spender: new(spender)}, session: "s"})
		r.finish(r.pool, callOf(100), nil)
		test(r)
		if got, want := r.pool.caller.spareLimit.count, len(r.pool.ready)+len(r.asked); got != want || int(r.pool.caller.spares.Load()) != len(r.pool.ready) {
			t.Errorf("counted %d spares and %d ready, want %d and %d", got, r.pool.caller.spares.Load(), want, len(r.pool.ready))
		}
	})
}

func (r *spareRig) decide(outcome verify.OutcomeCode, detail []byte) {
	asked := r.asked
	r.asked = nil
	for _, done := range asked {
		r.next++
		done(&creto.Result{State: creto.StateSequenced, Outcome: outcome, Index: r.next, Time: time.Now(), Detail: detail})
	}
}

func (r *spareRig) grant() { r.decide(verify.OutcomeAccepted, nil) }

func (r *spareRig) check(outdated ...uint64) {
	c := spareCheck{asked: time.Now(), ledgerTime: time.Now().UnixNano(), outdated: map[uint64]bool{}}
	for _, id := range outdated {
		c.outdated[id] = true
	}
	r.confirm(c)
	r.sweep()
}

// pass lets time pass while the ledger answers the checks.
func (r *spareRig) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); r.check() {
		time.Sleep(min(spareCheckInterval, time.Until(end)))
	}
}

// call returns the ID of the spare that a call uses, or 0.
func (r *spareRig) call(cost uint64) uint64 {
	if s := r.take(r.t.Context(), r.open(r.pool.spareKey), callOf(cost)); s != nil && r.use(s, true) {
		return s.id
	}
	return 0
}

func TestSpareIsUsedOnlyWhileValid(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*spareRig)
		used   bool
	}{
		"granted":          {func(r *spareRig) { r.grant() }, true},
		"almost a minute":  {func(r *spareRig) { r.grant(); r.pass(kind.SpareLifetime - time.Second) }, true},
		"a minute":         {func(r *spareRig) { r.grant(); r.pass(kind.SpareLifetime) }, false},
		"an election":      {func(r *spareRig) { r.grant(); time.Sleep(spareGrace - time.Millisecond) }, true},
		"cut off":          {func(r *spareRig) { r.grant(); time.Sleep(spareGrace) }, false},
		"reconnected":      {func(r *spareRig) { r.grant(); time.Sleep(spareGrace); r.check() }, false},
		"gateway revoked":  {func(r *spareRig) { r.grant(); r.confirm(spareCheck{}) }, false},
		"outdated":         {func(r *spareRig) { r.grant(); r.check(1) }, false},
		"another outdated": {func(r *spareRig) { r.grant(); r.check(2) }, true},
		"outdated early":   {func(r *spareRig) { r.check(1); r.grant() }, false},
		"closed":           {func(r *spareRig) { r.grant(); r.close() }, false},
		"closed early":     {func(r *spareRig) { r.close(); r.grant() }, false},
		"period ends": {func(r *spareRig) {
			r.decide(verify.OutcomeAccepted, canon.MustMarshal(kind.CallGrant{Until: time.Now().Add(time.Second).UnixNano()}))
			time.Sleep(time.Second)
		}, false},
		"log gets shorter": {func(r *spareRig) {
			r.confirm(spareCheck{asked: time.Now(), logSize: 9})
			r.grant()
			r.check()
		}, false},
		"ledger's clock jumps": {func(r *spareRig) {
			r.grant()
			r.confirm(spareCheck{asked: time.Now(), ledgerTime: time.Now().Add(time.Hour).UnixNano()})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			withSpare(t, func(r *spareRig) {
				c.before(r)
				if used := r.call(100) == 1; used != c.used || used == (len(r.returned) == 1) {
					t.Errorf("got used %t and the returned spares %v, want used %t", used, r.returned, c.used)
				}
				if id := r.call(100); id != 0 {
					t.Errorf("a second call used spare %d", id)
				}
			})
		})
	}
}

func TestSpareIsCheckedAgainBeforeUse(t *testing.T) {
	withSpare(t, func(r *spareRig) {
		r.grant()
		s := r.take(t.Context(), r.pool, callOf(100))
		if r.check(s.id); r.use(s, true) || len(r.returned) != 1 {
			t.Errorf("got the returned spares %v, want the outdated one", r.returned)
		}
	})
}

func TestSpareMustCoverTheCall(t *testing.T) {
	other, image := callOf(1), callOf(1)
	other.Book[0], image.Bounds[kind.TokensImageInput] = 1, 1
	for _, call := range []*kind.CallReserveBody{callOf(101), other, image} {
		withSpare(t, func(r *spareRig) {
			if r.grant(); r.take(t.Context(), r.pool, call) != nil || len(r.returned) != 1 {
				t.Errorf("%+v: got a spare, or returned %v", call, r.returned)
			}
		})
	}
}

func TestSmallCallKeepsTheSpareLarge(t *testing.T) {
	withSpare(t, func(r *spareRig) {
		r.grant()
		r.call(1)
		if r.finish(r.pool, callOf(1), nil); r.bodies[1].MaxCost != 100 || r.bodies[1].Session != "s" {
			t.Errorf("got %+v, want room for the session's larger call", r.bodies[1])
		}
	})
}

func TestFastCallerGetsSeveralSpares(t *testing.T) {
	withSpare(t, func(r *spareRig) {
		for i := range 500 {
			if i%20 == 0 { // a commit takes 20 calls
				r.grant()
				r.check()
			}
			time.Sleep(time.Millisecond)
			if len(r.pool.ready) == 0 && i < 50 {
				r.grant()
			}
			if r.call(100) == 0 {
				t.Fatalf("call %d got no spare", i)
			}
			r.finish(r.pool, callOf(100), nil)
		}
		r.grant()
		if r.pass(2 * slowPace); len(r.pool.ready) != 1 {
			t.Errorf("got %d spares after a pause, want 1", len(r.pool.ready))
		}
	})
}

func TestRefusedSpareIsNotAskedForAgain(t *testing.T) {
	withSpare(t, func(r *spareRig) {
		r.decide(verify.OutcomeLimit, nil)
		r.pass(kind.SpareLifetime - time.Second)
		if r.finish(r.pool, callOf(100), nil); len(r.asked) != 0 {
			t.Error("asked again within a minute")
		}
		r.pass(2 * time.Second)
		if r.finish(r.pool, callOf(100), nil); len(r.asked) != 1 {
			t.Error("did not ask again after a minute")
		}
	})
}

func TestPoolsEndBelowTheFeatureLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &Gateway{spares: newSpares(&spareRig{t: t}, func(string) {})}
		g.spares.finish(g.spares.open(spareKey{caller: &caller{spender: new(spender)}}), callOf(1), nil)
		time.Sleep(2 * kind.SpareLifetime)
		if g.checkSpares(t.Context()); len(g.spares.pools) != 0 {
			t.Errorf("got %d idle pools, want none", len(g.spares.pools))
		}
	})
}

// Reading a large budget sets MaxOutput to the call's own limit.
func TestCallThatReadItsBudgetGetsASpare(t *testing.T) {
	g := &grant{pool: new(sparePool), quote: &quote{reservation: callOf(1)}, limits: wire.Limits{MaxOutput: 128_000}}
	if g.nextCall() == nil {
		t.Error("got no spare on a large budget")
	}
	if g.tight = true; g.nextCall() != nil {
		t.Error("got a spare on a tight budget")
	}
}
