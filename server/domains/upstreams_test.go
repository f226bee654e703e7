package domains

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestNodeRecordsItsUpstreams(t *testing.T) {
	w := ledgertest.NewWith(t, ledgertest.Options{Level: level.Upstreams, Kinds: New().Kinds()})
	wiki := upstream.Entry{Type: upstream.MCPServer, Name: "wiki", Address: "https://wiki.example.com"}
	pay := upstream.Entry{Type: upstream.MCPServer, Name: "pay", Address: "https://pay.example.com"}
	record := func(upgrade bool, entries ...upstream.Entry) ledger.EventResult {
		return w.Submit(w.Event(w.Node, upstream.KindRecord, &upstream.RecordBody{Type: upstream.MCPServer, Entries: entries, Upgrade: upgrade}))[0]
	}
	if got := record(true, wiki).Outcome; got != verify.OutcomeConflict {
		t.Errorf("a node from setup records for a new tenant: got %v, want a conflict", got)
	}
	guarded := pay
	guarded.SecondPerson = true
	w.Accepted(w.Submit(w.Event(w.Authority, upstream.KindSet, &guarded))[0])
	w.Accepted(record(false, wiki, pay))
	if got := record(false, pay, wiki).Outcome; got != verify.OutcomeConflict {
		t.Errorf("a second node records the same: got %v, want a conflict", got)
	}
	w.WithView(w.Tenant, func(v ledger.View) {
		if diff := cmp.Diff(upstream.List{Entries: []upstream.Entry{wiki, guarded}}, upstream.Read(v, upstream.MCPServer)); diff != "" {
			t.Errorf("the list (-want +got):\n%s", diff)
		}
	})
}

func TestSeparateGatewayRecordsItsOwnList(t *testing.T) {
	w := ledgertest.NewWith(t, ledgertest.Options{Level: level.Upstreams, Kinds: New().Kinds()})
	service := w.Register("gateway", registry.Service)
	record := func(separate bool) ledger.EventResult {
		entries := []upstream.Entry{{Type: upstream.Provider, Name: "own", Address: "https://models.example.com"}}
		return w.Submit(w.Event(service, upstream.KindRecord, &upstream.RecordBody{Type: upstream.Provider, Entries: entries, Separate: separate}))[0]
	}
	wantRefusal := func(name string, r ledger.EventResult, want verify.OutcomeCode) {
		if r.Outcome != want {
			t.Errorf("%s: got %v, want %v", name, r.Outcome, want)
		}
	}
	wantRefusal("a service without the role", record(true), verify.OutcomeUnauthorized)
	w.Accepted(w.Submit(w.Event(w.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: service.ID, Roles: []roles.Role{roles.Inference}}))[0])
	wantRefusal("the nodes' list", record(false), verify.OutcomeUnauthorized)
	w.Accepted(record(true))
	wantRefusal("a second replica", record(true), verify.OutcomeConflict)
	w.WithView(w.Tenant, func(v ledger.View) {
		if got := upstream.Read(v, upstream.Provider).Entries; len(got) > 0 {
			t.Errorf("got %v in the nodes' list, want nothing", got)
		}
	})
}
