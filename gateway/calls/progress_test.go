package calls

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

func (w *world) report(by *ledgertest.Identity, replica byte, calls ...kind.RunningCall) ledger.EventResult {
	return w.Submit(w.Event(by, kind.CallProgress, kind.CallProgressBody{Replica: [8]byte{replica}, Calls: calls}))[0]
}

func (w *world) row(id uint64) (c *Call) {
	w.WithView(w.Tenant, func(v ledger.View) { c, _ = LookupCall(v, id) })
	return c
}

func TestProgressRenewsOnlyTheReplicasLeases(t *testing.T) {
	w := newWorldAt(t, level.V5)
	w.limit(w.account, usd, 1000, kind.Block)
	other := w.withRole("other gateway", registry.Service, roles.Inference)
	b := w.reservation(100)
	b.Timeout = int64(kind.CallLease)
	leased, fixed := w.Accepted(w.relay(w.gateway, kind.CallReserve, b)), w.Accepted(w.reserve(100))
	known := kind.RunningCall{Call: leased.Index, Reserved: leased.Time, RequestID: "req", Reported: map[string]uint64{kind.TokensInput: 7}, HoldCost: 40}
	w.Now += int64(time.Minute)

	w.Want(verify.OutcomeUnauthorized, w.report(w.Authority, 0, known))
	w.Accepted(w.report(other, 0, known))
	w.Accepted(w.report(w.gateway, 1, known))
	w.Accepted(w.report(w.gateway, 0, kind.RunningCall{Call: leased.Index, Reserved: 1, RequestID: "lost in a restore"}))
	if c := w.row(leased.Index); c.Deadline() != leased.Time+b.Timeout || c.RequestID != "" {
		t.Fatalf("another's report changed the call: %+v", c)
	}

	w.Accepted(w.report(w.gateway, 0, known))
	last := w.Accepted(w.report(w.gateway, 0, kind.RunningCall{Call: leased.Index}, kind.RunningCall{Call: fixed.Index}, kind.RunningCall{Call: 999}))
	if c := w.row(leased.Index); c.Deadline() != last.Time+b.Timeout || c.RequestID != "req" || c.Reported[kind.TokensInput] != 7 || c.HoldCost != 40 {
		t.Errorf("got %+v, want a renewed call with %+v", c, known)
	}
	if got, want := w.row(fixed.Index).Deadline(), fixed.Time+int64(time.Minute); got != want {
		t.Errorf("call without a lease: got deadline %d, want %d", got, want)
	}
	w.wantCounter(usd, [3]uint64{0, 200, 0})

	// Another replica gives the call up, but its own was only cut off.
	w.Now += int64(kind.CallAbandoned)
	w.Accepted(w.relay(w.gateway, kind.CallSettle, kind.CallSettleBody{Call: leased.Index, Unresolved: true, HoldCost: 40}))
	if c := w.row(leased.Index); c.RequestID != "req" || c.Reported[kind.TokensInput] != 7 {
		t.Errorf("got %+v, want the request ID and the input", c)
	}
	w.wantCounter(usd, [3]uint64{0, 140, 0})
	w.Accepted(w.relay(w.gateway, kind.CallSettle, used(leased.Index, 7, 30)))
	w.wantCounter(usd, [3]uint64{30, 100, 0})
}

func TestLevel4KnowsNoProgress(t *testing.T) {
	w := newWorldAt(t, level.V4)
	call := w.Accepted(w.reserve(100)).Index
	if r := w.report(w.gateway, 0, kind.RunningCall{Call: call}); !errors.Is(r.Err, ledger.ErrUnknownKind) {
		t.Errorf("got %v, want an unknown kind", r.Err)
	}
	want := meter.RefuseBody(&canon.Error{Code: canon.UnknownField}).Detail
	for _, reported := range []any{map[string]int{kind.TokensInput: 1}, "text"} {
		if r := w.relay(w.gateway, kind.CallSettle, map[int]any{1: call, 8: true, 20: reported}); !bytes.Equal(r.Detail, want) {
			t.Errorf("%v: got %s %q, want %q", reported, r.Outcome, r.Detail, want)
		}
	}
}
