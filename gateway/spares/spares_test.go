package spares

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/gateway/accounting"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
	creto "github.com/creto-systems/creto/sdk/go"
)

// rig has one pool, and a ledger that decides when the test says so.
type rig struct {
	*Keeper
	t        *testing.T
	pool     *Pool
	asked    []func(*creto.Result)
	bodies   []kind.CallReserveBody
	returned []uint64
	next     uint64
}

func (r *rig) ReserveSpare(_ accounting.Caller, call kind.CallReserveBody, _ time.Duration, done func(*creto.Result)) error {
	r.asked, r.bodies = append(r.asked, done), append(r.bodies, call)
	return nil
}

func (r *rig) Settle(s accounting.Settlement) {
	if !s.Body.Unused {
		r.t.Errorf("got %+v, want an unused spare", s.Body)
	}
	r.returned = append(r.returned, s.Body.Call)
}

func (r *rig) Flush() {}

func callOf(cost uint64) *kind.CallReserveBody {
	return &kind.CallReserveBody{Model: "m", MaxCost: cost, Bounds: map[string]uint64{kind.TokensInput: cost}}
}

// withSpare runs a test in which one call has ended, and its spare is not yet decided.
func withSpare(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t}
		r.Keeper = New(r, func(string) {})
		r.check()
		r.pool = r.Open(Key{Holder: &Holder{Limit: new(Limit)}, Session: "s"})
		r.Finish(r.pool, callOf(100), nil)
		test(r)
		if got, want := r.pool.Holder.Limit.count, len(r.pool.ready)+len(r.asked); got != want || int(r.pool.Holder.ready.Load()) != len(r.pool.ready) {
			t.Errorf("counted %d spares and %d ready, want %d and %d", got, r.pool.Holder.ready.Load(), want, len(r.pool.ready))
		}
	})
}

func (r *rig) decide(outcome verify.OutcomeCode, detail []byte) {
	asked := r.asked
	r.asked = nil
	for _, done := range asked {
		r.next++
		done(&creto.Result{State: creto.StateSequenced, Outcome: outcome, Index: r.next, Time: time.Now(), Detail: detail})
	}
}

func (r *rig) grant() { r.decide(verify.OutcomeAccepted, nil) }

func (r *rig) check(outdated ...uint64) {
	c := check{asked: time.Now(), ledgerTime: time.Now().UnixNano(), outdated: map[uint64]bool{}}
	for _, id := range outdated {
		c.outdated[id] = true
	}
	r.confirm(c)
	r.Sweep()
}

// pass lets time pass while the ledger answers the checks.
func (r *rig) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); r.check() {
		time.Sleep(min(CheckInterval, time.Until(end)))
	}
}

// call returns the ID of the spare that a call uses, or 0.
func (r *rig) call(cost uint64) uint64 {
	if s := r.Take(r.t.Context(), r.Open(r.pool.Key), callOf(cost)); s != nil && r.Use(s, true) {
		return s.ID
	}
	return 0
}

func TestSpareIsUsedOnlyWhileValid(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*rig)
		used   bool
	}{
		"granted":          {func(r *rig) { r.grant() }, true},
		"almost a minute":  {func(r *rig) { r.grant(); r.pass(kind.SpareLifetime - time.Second) }, true},
		"a minute":         {func(r *rig) { r.grant(); r.pass(kind.SpareLifetime) }, false},
		"an election":      {func(r *rig) { r.grant(); time.Sleep(grace - time.Millisecond) }, true},
		"cut off":          {func(r *rig) { r.grant(); time.Sleep(grace) }, false},
		"reconnected":      {func(r *rig) { r.grant(); time.Sleep(grace); r.check() }, false},
		"gateway revoked":  {func(r *rig) { r.grant(); r.Suspend() }, false},
		"outdated":         {func(r *rig) { r.grant(); r.check(1) }, false},
		"another outdated": {func(r *rig) { r.grant(); r.check(2) }, true},
		"outdated early":   {func(r *rig) { r.check(1); r.grant() }, false},
		"closed":           {func(r *rig) { r.grant(); r.Close() }, false},
		"closed early":     {func(r *rig) { r.Close(); r.grant() }, false},
		"period ends": {func(r *rig) {
			r.decide(verify.OutcomeAccepted, canon.MustMarshal(kind.CallGrant{Until: time.Now().Add(time.Second).UnixNano()}))
			time.Sleep(time.Second)
		}, false},
		"log gets shorter": {func(r *rig) {
			r.confirm(check{asked: time.Now(), logSize: 9})
			r.grant()
			r.check()
		}, false},
		"ledger's clock jumps": {func(r *rig) {
			r.grant()
			r.confirm(check{asked: time.Now(), ledgerTime: time.Now().Add(time.Hour).UnixNano()})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			withSpare(t, func(r *rig) {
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
	withSpare(t, func(r *rig) {
		r.grant()
		s := r.Take(t.Context(), r.pool, callOf(100))
		if r.check(s.ID); r.Use(s, true) || len(r.returned) != 1 {
			t.Errorf("got the returned spares %v, want the outdated one", r.returned)
		}
	})
}

func TestSpareMustCoverTheCall(t *testing.T) {
	other, image := callOf(1), callOf(1)
	other.Book[0], image.Bounds[kind.TokensImageInput] = 1, 1
	for _, call := range []*kind.CallReserveBody{callOf(101), other, image} {
		withSpare(t, func(r *rig) {
			if r.grant(); r.Take(t.Context(), r.pool, call) != nil || len(r.returned) != 1 {
				t.Errorf("%+v: got a spare, or returned %v", call, r.returned)
			}
		})
	}
}

func TestSmallCallKeepsTheSpareLarge(t *testing.T) {
	withSpare(t, func(r *rig) {
		r.grant()
		r.call(1)
		if r.Finish(r.pool, callOf(1), nil); r.bodies[1].MaxCost != 100 || r.bodies[1].Session != "s" {
			t.Errorf("got %+v, want room for the session's larger call", r.bodies[1])
		}
	})
}

func TestFastCallerGetsSeveralSpares(t *testing.T) {
	withSpare(t, func(r *rig) {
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
			r.Finish(r.pool, callOf(100), nil)
		}
		r.grant()
		if r.pass(2 * slowPace); len(r.pool.ready) != 1 {
			t.Errorf("got %d spares after a pause, want 1", len(r.pool.ready))
		}
	})
}

func TestRefusedSpareIsNotAskedForAgain(t *testing.T) {
	withSpare(t, func(r *rig) {
		r.decide(verify.OutcomeLimit, nil)
		r.pass(kind.SpareLifetime - time.Second)
		if r.Finish(r.pool, callOf(100), nil); len(r.asked) != 0 {
			t.Error("asked again within a minute")
		}
		r.pass(2 * time.Second)
		if r.Finish(r.pool, callOf(100), nil); len(r.asked) != 1 {
			t.Error("did not ask again after a minute")
		}
	})
}
