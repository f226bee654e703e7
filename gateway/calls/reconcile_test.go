package calls

import (
	"bytes"
	"errors"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

func (w *world) reconcile(by *ledgertest.Identity, logSize uint64) ledger.EventResult {
	body := kind.ReconcileBody{To: 1, LogSize: logSize, Files: 1, Digests: []nhi.Digest{{1}}, Findings: nhi.Digest{2}}
	return w.Submit(w.Event(by, kind.CallReconcile, body))[0]
}

func TestReconcile(t *testing.T) {
	w := newWorldAt(t, level.Reconciliation)
	clerk := w.withRole("clerk", registry.Human, roles.Billing)
	w.Accepted(w.reconcile(clerk, 1))
	if r := w.reconcile(clerk, 1<<40); r.Outcome != verify.OutcomeInvalid {
		t.Errorf("entries that do not exist: got %s, want invalid", r.Outcome)
	}
	if r := w.reconcile(w.withRole("engineer", registry.Human, roles.Developer), 1); r.Outcome != verify.OutcomeUnauthorized {
		t.Errorf("a developer: got %s, want unauthorized", r.Outcome)
	}
}

func TestLevel4KnowsNoReconciliation(t *testing.T) {
	w := newWorldAt(t, level.V4)
	if r := w.reconcile(w.withRole("clerk", registry.Human, roles.Billing), 1); !errors.Is(r.Err, ledger.ErrUnknownKind) {
		t.Errorf("got %v, want an unknown kind", r.Err)
	}
}

func TestSkippedRowsNeedLevel6(t *testing.T) {
	submit := func(w *world, body any) ledger.EventResult {
		return w.Submit(w.Event(w.withRole("clerk", registry.Human, roles.Billing), kind.CallReconcile, body))[0]
	}
	body := kind.ReconcileBody{To: 1, Files: 1, Digests: []nhi.Digest{{1}}, Findings: nhi.Digest{2}, Skipped: 3}
	want := meter.RefuseBody(&canon.Error{Code: canon.UnknownField}).Detail
	if r := submit(newWorldAt(t, level.V5), body); r.Outcome != verify.OutcomeInvalid || !bytes.Equal(r.Detail, want) {
		t.Errorf("got %s and %q at level 5, want %q", r.Outcome, r.Detail, want)
	}
	w := newWorldAt(t, level.SkippedRows)
	w.Accepted(submit(w, body))
}
