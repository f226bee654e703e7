package nameapi

import (
	"fmt"
	"slices"
	"testing"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/registry"
)

func (w *world) wantRoster(want ...string) names.Roster {
	w.t.Helper()
	r, err := w.service.Roster(w.t.Context(), w.Tenant)
	var got []string
	for _, p := range r.ByName {
		if p.Name != "" && !p.Ended {
			got = append(got, p.Name)
		}
	}
	if err != nil || !slices.Equal(got, want) || len(r.ByID) != len(r.ByName) {
		w.t.Fatalf("got %q, %v, want %q", got, err, want)
	}
	return r
}

func TestRosterReadsOnlyChanges(t *testing.T) {
	for _, size := range []int{5, 50} {
		w := newWorld(t)
		var all []string
		for i := range size {
			all = append(all, fmt.Sprintf("p%02d", i))
			w.identity(all[i], registry.Human)
		}
		before := w.wantRoster(all...)
		w.described = 0
		ada, _ := w.identity("ada", registry.Human)
		w.identity("Zoe", registry.Human)
		w.wantRoster(slices.Concat([]string{"ada"}, all, []string{"Zoe"})...)
		if w.described != 3 || before.ByName[0].Name != "p00" { // the two and their signer
			t.Errorf("%d people: read %d profiles, and the earlier roster begins with %q", size, w.described, before.ByName[0].Name)
		}
		w.Accepted(w.Submit(w.Event(w.Authority, registry.KindRevoke, &registry.StatusBody{ID: ada}))...)
		w.wantRoster(append(all, "Zoe")...)
	}
}

func TestRosterForgetsErasedNames(t *testing.T) {
	w := newWorld(t)
	_, ada := w.identity("ada", registry.Human)
	bob, _ := w.identity("bob", registry.Human)
	w.wantRoster("ada", "bob")
	w.Accepted(w.Submit(w.Event(w.Authority, registry.KindErase, &registry.EraseBody{Index: ada}))...)
	w.wantRoster("bob")
	job := w.Accepted(w.Submit(w.Event(w.Authority, ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: bob}))...)
	w.wantRoster("bob")
	w.Apply(&ledger.Command{Type: ledger.CommandErase, Tenant: w.Tenant, Job: job.Index})
	w.wantRoster()
}

// A node that installs a snapshot gets another store, with events that it never applied.
func TestRosterFollowsReplacedState(t *testing.T) {
	w := newWorld(t)
	ada, _ := w.identity("ada", registry.Human)
	w.wantRoster("ada")
	w.identity("bob", registry.Human)
	w.Accepted(w.Submit(w.Event(w.Authority, registry.KindRevoke, &registry.StatusBody{ID: ada}))...)
	before := w.service.tenants[w.Tenant].index.roster.ByID
	w.Load(w.Backup())
	w.service.cfg.Log = w.Log
	r, err := w.service.Roster(t.Context(), w.Tenant)
	revoked := func(p *names.Profile) bool { return p.ID == ada && p.Ended }
	if err != nil || len(r.ByID) != len(before)+1 || !slices.ContainsFunc(r.ByID, revoked) {
		t.Errorf("got %d identities, %v, want one more than %d, and ada revoked", len(r.ByID), err, len(before))
	}
}
