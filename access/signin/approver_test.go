package signin

import (
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
)

func newChainWorld(t *testing.T, active uint32) *world {
	m, o := meter.New(), oversight.New(oversight.Config{GroupRoles: ChainRoles{}})
	return &world{meter: m, Fixture: ledgertest.NewWith(t, ledgertest.Options{Level: active, Kinds: slices.Concat(m.Kinds(), Kinds(m), o.Kinds())})}
}

// publishChain publishes a chain whose second step asks a group.
func (w *world) publishChain(group string) {
	w.T.Helper()
	chains, err := oversightkind.EncodeChains([]oversightkind.Chain{{Name: "refunds", Steps: []oversightkind.Step{
		{Team: true, Approve: 1, Deny: 1, Timeout: int64(time.Hour)},
		{Groups: []string{group}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)},
	}}})
	if err != nil {
		w.T.Fatal(err)
	}
	w.administer(oversightkind.Publish, &oversightkind.PublishBody{Hard: `@id("all") permit (principal, action, resource);`, Chains: chains})
}

func (w *world) wantStoredRoles(want ...roles.Role) {
	w.T.Helper()
	w.WithView(w.Tenant, func(v ledger.View) {
		who, err := registry.ResolveIdentity(ledger.RegistryView(v), fay, v.NextIndex())
		if err != nil {
			w.T.Fatal(err)
		}
		if got := ledger.RolesOf(v, who); got != roles.SetOf(want...) {
			w.T.Errorf("got the roles %s, want %v", got, want)
		}
	})
}

func TestGroupOfAChainSignsIn(t *testing.T) {
	w := newChainWorld(t, level.ChainApprovers)
	w.Want(verify.OutcomeUnauthorized, w.signInFay("approvers"))
	w.publishChain("approvers")
	w.Want(verify.OutcomeUnauthorized, w.signInFay("others"))
	w.Accepted(w.signInFay("approvers"))
	w.wantStoredRoles(roles.Member)
	w.Want(verify.OutcomeUnauthorized, w.byNode(&kind.AgentBody{Human: fay, Agent: agent, Account: account}))

	w.publishChain("others")
	w.wantStoredRoles()
	w.publishChain("approvers")
	w.wantStoredRoles(roles.Member)
	w.Accepted(w.signInFay())
	w.wantStoredRoles()
}

func TestChainKeepsAnAdministratorsRoles(t *testing.T) {
	w := newChainWorld(t, level.ChainApprovers)
	w.publishChain("approvers")
	w.Accepted(w.signInFay("approvers"))
	w.administer(ledger.KindRoleSet, &ledger.RoleSetBody{ID: fay, Roles: []roles.Role{roles.Billing}})
	w.publishChain("others")
	w.publishChain("approvers")
	w.Accepted(w.signInFay("approvers"))
	w.wantStoredRoles(roles.Billing)
}

func TestChainAdmitsNobodyAtLevel6(t *testing.T) {
	w := newChainWorld(t, level.V6)
	w.administer(kind.GroupRoles, grant("finance", roles.Finance))
	w.Accepted(w.signInFay("approvers", "finance"))
	w.publishChain("approvers")
	w.wantStoredRoles()
	w.Accepted(w.signInFay("approvers", "finance"))
	w.wantStoredRoles()
	w.WithView(w.Tenant, func(v ledger.View) {
		if Admits(v, []string{"approvers"}) {
			t.Error("the group can sign in")
		}
	})
}
