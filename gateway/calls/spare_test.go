package calls

import (
	"bytes"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

func (w *world) reserveSpare(maxCost uint64, n uint16) ledger.EventResult {
	b := w.reservation(maxCost)
	b.Spare = n
	return w.relay(w.gateway, kind.CallReserve, b)
}

func TestSparesNeedTenTimesTheRoom(t *testing.T) {
	w := newWorldAt(t, level.SpareCalls)
	w.limit(w.Tenant, usd, 1000, kind.Block)
	w.limit(w.account, usd, 1, kind.Notify)
	w.Want(verify.OutcomeLimit, w.reserveSpare(101, 1))
	w.Want(verify.OutcomeLimit, w.reserveSpare(51, 2))
	id := w.Accepted(w.reserveSpare(50, 2)).Index
	w.wantRoom(950)
	w.settle(kind.CallSettleBody{Call: id, Unused: true})
	w.wantRoom(1000)

	w.limit(w.account, kind.TokensInput, 9999, kind.Throttle)
	w.Want(verify.OutcomeLimit, w.reserveSpare(1, 1))
	id = w.Accepted(w.reserve(1000)).Index
	w.Want(verify.OutcomeInvalid, w.relay(w.gateway, kind.CallSettle, kind.CallSettleBody{Call: id, Unused: true}))
}

func TestSpareEndsWithItsPeriodOrToken(t *testing.T) {
	w := newWorldAt(t, level.SpareCalls)
	wantUntil := func(w *world, want int64) {
		t.Helper()
		if got, err := kind.DecodeCallGrant(w.Accepted(w.reserveSpare(1, 1)).Detail); err != nil || got.Until != want {
			t.Errorf("got %+v, %v, want the end %d", got, err, want)
		}
	}
	other, expires := w.addAgent(), int64(0)
	w.WithView(w.Tenant, func(v ledger.View) {
		token, _ := registry.ResolveToken(ledger.RegistryView(v), other.token, v.NextIndex())
		expires = token.Until
	})
	wantUntil(other, 0)
	w.Advance(time.Duration(expires-w.Now) - 30*time.Second)
	wantUntil(other, expires)

	w.limit(w.account, usd, 1000, kind.Block)
	hour := time.Unix(0, w.Now).Truncate(time.Hour).Add(2 * time.Hour).UnixNano()
	w.Advance(time.Duration(hour-w.Now) - 30*time.Second)
	wantUntil(w, hour)
	if detail := w.Accepted(w.reserve(1)).Detail; len(detail) > 0 {
		t.Errorf("got the detail %x for an ordinary call", detail)
	}
}

func TestLevel4RefusesSparesAsUnknown(t *testing.T) {
	w := newWorldAt(t, level.CodingAgents)
	call := w.Accepted(w.reserve(1)).Index
	for _, r := range []ledger.EventResult{
		w.reserveSpare(1, 1),
		w.relay(w.gateway, kind.CallSettle, kind.CallSettleBody{Call: call, Unused: true}),
		w.relay(w.gateway, kind.CallSettle, kind.CallSettleBody{Call: call, Sent: 1}),
	} {
		if w.Want(verify.OutcomeInvalid, r); !bytes.Equal(r.Detail, meter.RefuseBody(&canon.Error{Code: canon.UnknownField}).Detail) {
			t.Errorf("got the detail %q, want an unknown field", r.Detail)
		}
	}
}

func TestUsableSpareCannotBeResolved(t *testing.T) {
	w := newWorldAt(t, level.SpareCalls)
	resolve := func(id uint64) ledger.EventResult {
		return w.Submit(w.Event(w.Authority, kind.CallResolve, kind.CallSettleBody{Call: id}))[0]
	}
	usable, unresolved := w.Accepted(w.reserveSpare(1, 1)).Index, w.Accepted(w.reserveSpare(1, 2)).Index
	w.settle(kind.CallSettleBody{Call: unresolved, Unresolved: true})
	w.Accepted(resolve(unresolved))
	w.Want(verify.OutcomeConflict, resolve(usable))
	w.Advance(kind.SpareLifetime)
	w.Accepted(resolve(usable))
}
