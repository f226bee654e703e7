package server

import (
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/agents"
	accesskind "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

func TestNameService(t *testing.T) {
	lane.Integration(t)
	c, ctx := startDev(t, DevConfig{}), t.Context()
	client := must(creto.Dial(ctx, creto.Options{Addrs: []string{c.Servers()[0].GRPCAddr()}, CA: c.AdminSVID.Bundle, Token: c.ReadToken}))
	defer client.Close()
	authority := must(creto.Connect(ctx, creto.AgentConfig{Client: client, Signer: c.AuthorityKey, ID: c.Authority, Tenant: c.Tenant}))
	register := func(name string, typ registry.Type) nhi.ID {
		b, _ := c.registration(c.Tenant, typ)
		must(authority.Do(ctx, registry.KindRegister, must(b.Encode()), (&names.Personal{Name: name}).Addendum()...))
		return b.ID
	}

	// Every node resolves a name as soon as its registration is acknowledged.
	for _, name := range []string{"first", "bot"} {
		want := register(name, registry.Agent)
		for i := range c.Servers() {
			if got, err := must(names.Lookup(ctx, c.dial(i, c.ReadToken, false), c.Tenant, names.Identity, name)).Resolve(name); got != want {
				t.Errorf("node %d resolved %q to %s, %v, want %s", i, name, got, err, want)
			}
		}
	}

	team, budget := newID(t), accesskind.Budget{Meter: "cost_usd", Period: meterkind.Day, Limit: 1e9, Group: "eng"}
	must(authority.Do(ctx, meterkind.Account, must((&meterkind.AccountBody{ID: team, Type: "team"}).Encode())))
	must(authority.Do(ctx, meterkind.Set, must(budget.Quota(team).Encode()), creto.WithAccount(team)))
	must(authority.Do(ctx, accesskind.Rules, must(accesskind.Encode(&accesskind.RulesBody{
		Budgets: []accesskind.Budget{budget},
		Rules:   []accesskind.Rule{{Group: "eng", Account: team, Actions: []string{"inference.*"}, Roles: []roles.Role{roles.Member}}},
	}))))
	ada := must(c.Servers()[0].newAccessService().SignIn(ctx, c.Tenant,
		accessapi.Person{Issuer: "https://idp.example.com", Subject: "1", Name: "ada@example.com", Groups: []string{"eng"}}))

	as := func(role roles.Role) *grpc.ClientConn {
		id := register("", registry.Service)
		must(authority.Do(ctx, ledger.KindRoleSet, must((&ledger.RoleSetBody{ID: id, Roles: []roles.Role{role}}).Encode())))
		return c.dialMember(registry.Service, id)
	}
	all := []string{"bot", ada.PersonName, ada.AgentName}
	for who, test := range map[string]struct {
		conn *grpc.ClientConn
		want []string // nil means denied
	}{
		"auditor":   {as(roles.Auditor), all},
		"registrar": {as(roles.Registrar), all},
		"billing":   {as(roles.Billing), []string{"bot", ada.AgentName}},
		"gateway":   {as(roles.Inference), nil},
		"operator":  {c.dial(0, "", true), nil},
	} {
		for _, name := range all {
			d, err := names.Lookup(ctx, test.conn, c.Tenant, names.Identity, name)
			switch want := slices.Contains(test.want, name); {
			case test.want == nil && status.Code(err) == codes.PermissionDenied:
			case test.want == nil || err != nil || (len(d.Matches(name)) == 1) != want:
				t.Errorf("%s looks up %q: got %+v, %v, want to see only %q", who, name, d, err, test.want)
			}
		}
	}

	m := &agents.Manager{Client: client, Tenant: c.Tenant, Store: agents.Store{Dir: t.TempDir()}}
	for _, info := range []agents.Info{must(m.List(ctx, "", 0))[0], must(m.Get(ctx, ada.Agent))} {
		if !info.Personal || info.Name != ada.AgentName || info.Account != ada.Account || len(info.Chain) != 1 || info.Status != "active" {
			t.Errorf("got %+v, want the personal agent with its account and delegation", info)
		}
	}
	bulk := agents.Bulk{Renewal: agents.Renewal{Delegation: agents.Delegation{TTL: agents.DefaultTTL}}, Timeout: relayTimeout}
	if got := must(m.RenewMany(ctx, bulk)); len(got) != 0 {
		t.Errorf("renew all: got %+v, want no personal agent", got)
	}
}
