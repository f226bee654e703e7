package domains

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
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
