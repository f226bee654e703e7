package domains

import (
	"slices"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	approval "github.com/creto-systems/creto/oversight/kind"
)

// related returns the indexes of an identity's events and of those about it, oldest first. It checks
// that the other direction finds the same.
func (w *rightsTenant) related(id nhi.ID) []uint64 {
	w.t.Helper()
	s := w.Read()
	defer s.Close()
	list := func(newestFirst bool) (indexes []uint64) {
		for _, e := range must(s.List(w.Slot, ledger.Query{Agent: id, Related: new(ledger.Related), NewestFirst: newestFirst})).Events {
			indexes = append(indexes, e.Index)
		}
		return indexes
	}
	forward, backward := list(false), list(true)
	if slices.Reverse(backward); !slices.Equal(forward, backward) {
		w.t.Errorf("got %v newest first, want %v", backward, forward)
	}
	return forward
}

func (w *rightsTenant) stop(by nhi.ID, resume bool) *approval.StopBody {
	return &approval.StopBody{Agent: w.bot.ID, Resume: resume, By: approval.Actor{Human: by}}
}

func TestTopicsStartAtLevel4AndKeepEarlierEvents(t *testing.T) {
	w := newRightsTenant(t, level.V3, false)
	root := w.identity("root", registry.Human, roles.TenantAdmin)
	early := w.Accepted(w.Submit(w.Event(root, approval.Stop, w.stop(nhi.ID{}, false)))...)
	if got := w.related(w.bot.ID); len(got) != 0 {
		t.Errorf("the agent at level 3: got %v, want none", got)
	}

	order := w.Sign(w.SystemEvent(w.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: level.V4}))
	w.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: level.V4, Order: order})
	resume := w.stop(root.ID, true)
	resume.By.Assurance = approval.AssuranceSession
	late := w.Accepted(w.Submit(w.Event(w.Node, approval.Stop, resume))...)
	if got, want := w.related(root.ID), []uint64{early.Index, late.Index}; !slices.Equal(got, want) {
		t.Errorf("the person: got %v, want %v", got, want)
	}
	if got, want := w.related(w.bot.ID), []uint64{late.Index}; !slices.Equal(got, want) {
		t.Errorf("the agent: got %v, want %v", got, want)
	}
}

func TestSignerCannotListAnActUnderAnotherPerson(t *testing.T) {
	w := newRightsTenant(t, level.V4, false)
	root := w.identity("root", registry.Human, roles.TenantAdmin)
	want := w.related(w.ada.ID)
	w.Accepted(w.Submit(w.Event(root, approval.Stop, w.stop(w.ada.ID, false)))...)
	if got := w.related(w.ada.ID); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
