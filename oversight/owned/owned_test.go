package owned

import (
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestLoad(t *testing.T) {
	f := ledgertest.NewWith(t, ledgertest.Options{})
	ada, bob := f.Register("ada", registry.Human), f.Register("bob", registry.Human)
	planner, coder, payroll := f.Register("planner", registry.Agent), f.Register("coder", registry.Agent), f.Register("payroll", registry.Agent)
	root, bobs := f.Delegate(nil, ada, planner, nil), f.Delegate(nil, bob, payroll, nil)
	sub, unasked := f.Delegate(root, planner, coder, nil), f.Delegate(root, planner, payroll, nil)
	f.WithView(f.Tenant, func(v ledger.View) {
		s := Load(v, ada.ID, ledgertest.Start.UnixNano())
		if len(s.Links) != 3 || !s.Links[root.ID] || !s.Links[sub.ID] || !s.Links[unasked.ID] || len(s.LiveLinks) != 3 {
			t.Errorf("got links %v, of which %d are valid, want Ada's three", s.Links, len(s.LiveLinks))
		}
		if len(s.Agents) != 2 || !s.CanName(planner.ID) || !s.CanName(coder.ID) || s.CanName(payroll.ID) || s.CanName(bob.ID) {
			t.Errorf("got agents %v, want the planner and its sub-agent", s.Agents)
		}
		if !HasLink(v, ada.ID, sub.ID) || HasLink(v, ada.ID, bobs.ID) || HasLink(v, planner.ID, sub.ID) {
			t.Error("a link must belong to the root of its chain and to nobody else")
		}
		if later := Load(v, ada.ID, ledgertest.Start.AddDate(2, 0, 0).UnixNano()); len(later.Links) != 3 || len(later.LiveLinks) != 0 {
			t.Errorf("after expiry: got %d links, of which %d are valid, want 3 and 0", len(later.Links), len(later.LiveLinks))
		}
	})
}
