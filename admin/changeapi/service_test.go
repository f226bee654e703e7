package changeapi

import (
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/restorelog"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/restorereview"
)

func TestClearingAllIsRefusedEarlyIfTheReviewListsAChange(t *testing.T) {
	for class, isRefused := range map[restorereview.Class]bool{restorereview.Change: true, restorereview.Note: false} {
		tree := func(v ledger.View) registry.Tree { return meter.Tree{View: v} }
		o := oversight.New(oversight.Config{Tree: tree, Ancestors: meter.Ancestors})
		kinds := slices.Concat(meter.New().Kinds(), o.Kinds(), restorereview.Kinds())
		f := ledgertest.NewWith(t, ledgertest.Options{Level: ledger.SupportedLevel, Kinds: kinds, Config: func(c *ledger.Config) { c.Tree = tree }})
		admin := f.Register("ada", registry.Human)
		f.Accepted(f.Submit(f.Event(f.Authority, ledger.KindTenantDelegate, ledger.TenantDelegateBody{Delegated: true}))...)
		f.Accepted(f.Submit(f.Event(f.Authority, ledger.KindRoleSet, ledger.RoleSetBody{ID: admin.ID, Roles: []roles.Role{roles.TenantAdmin}}))...)
		f.RestoreRecording(f.Backup(), nil, nil, func(log *restorelog.Writer, _ *ledger.Snapshot) {
			item := canon.MustMarshal(&restorereview.Item{Class: class, Text: "Lowered a budget"})
			if _, err := log.Record(f.Tenant, restorelog.Event{Kind: restorereview.KindItem, Body: item}); err != nil {
				t.Fatal(err)
			}
		})
		s := &Service{Now: func() int64 { return f.Now }, Kind: func(name string) (ledger.Kind, bool) {
			return kinds[slices.IndexFunc(kinds, func(k ledger.Kind) bool { return k.Name == name })], true
		}}
		clearAll := change.Event{Kind: kind.Stop, Body: canon.MustMarshal(kind.StopBody{Resume: true})}
		f.WithView(f.Tenant, func(v ledger.View) {
			err := s.checkKillSwitch(v, &request.Body{Sender: admin.ID}, clearAll)
			if (err != nil) != isRefused || isRefused && !strings.Contains(err.Error(), "Restore page") {
				t.Errorf("with a %s: got %v, want refused %t", class, err, isRefused)
			}
		})
	}
}
