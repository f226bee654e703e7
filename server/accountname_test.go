package server

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

func TestAccountNames(t *testing.T) {
	lane.Integration(t)
	s, ctx := newStrictTenant(t, DevConfig{Nodes: 1}), t.Context()
	client := must(creto.Dial(ctx, creto.Options{Addrs: []string{s.Servers()[0].GRPCAddr()}, CA: s.AdminSVID.Bundle, Token: s.ReadToken}))
	defer client.Close()
	authority := must(creto.Connect(ctx, creto.AgentConfig{Client: client, Signer: s.AuthorityKey, ID: s.Authority, Tenant: s.Tenant}))
	create := func(parent nhi.ID, name string, limit uint64) nhi.ID {
		id := newID(t)
		body := &meterkind.AccountBody{ID: id, Parent: parent, Type: "team"}
		must(authority.Do(ctx, meterkind.Account, must(body.Encode()), (&names.Personal{Name: name}).Addendum()...))
		s.byAuthority(meterkind.Set, &meterkind.QuotaBody{Account: id, Meter: "tickets", Period: meterkind.Total, Limit: limit, Mode: meterkind.Block})
		return id
	}
	support, sales := create(nhi.ID{}, "support", 10), create(nhi.ID{}, "sales", 20)
	refunds := create(support, "refunds", 11)
	create(sales, "refunds", 21)
	create(sales, "a name that is longer than an ID", 22)
	s.byAuthority(meterkind.CustomerSet, &meterkind.CustomerBody{ID: newID(t), Account: create(sales, "Acme", 23), Currency: "EUR"})

	service := func(role roles.Role) nhi.ID {
		id, _ := s.register(s.reader, registry.Service)
		s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: id, Roles: []roles.Role{role}})
		return id
	}
	boundToken := s.newToken(registry.TokenCreateBody{Agent: service(roles.Agent), Account: refunds})
	bound := s.dial(0, boundToken, false)
	unbound := s.dial(0, s.newToken(registry.TokenCreateBody{Agent: service(roles.Agent)}), false)
	const unknown = "no account that you can read is named"
	for _, tt := range []struct {
		who  string
		conn *grpc.ClientConn
		name string
		code codes.Code
		want string // the account's limit, or a part of the error
	}{
		{"reader", s.reader, "support", codes.OK, "10"},
		{"reader", s.reader, "sales/refunds", codes.OK, "21"},
		{"reader", s.reader, "/support/refunds", codes.OK, "11"},
		{"reader", s.reader, "a name that is longer than an ID", codes.OK, "22"},
		{"reader", s.reader, "refunds", codes.InvalidArgument, `"refunds" is ambiguous: 2 matches`},
		{"reader", s.reader, "/refunds", codes.NotFound, unknown},
		{"reader", s.reader, strings.Repeat("a/", names.MaxNameBytes), codes.InvalidArgument, "want at most 4096"},
		{"finance", s.dialMember(registry.Service, service(roles.Finance)), "Acme", codes.OK, "23"},
		{"registrar", s.dialMember(registry.Service, service(roles.Registrar)), "Acme", codes.NotFound, unknown},
		{"bound agent", bound, "refunds", codes.OK, "11"},
		{"bound agent", bound, "support/refunds", codes.OK, "11"},
		{"bound agent", bound, "sales/refunds", codes.NotFound, unknown},
		{"bound agent", bound, "sales", codes.NotFound, unknown},
		{"bound agent", bound, "missing", codes.NotFound, unknown},
		{"unbound agent", unbound, "support", codes.NotFound, unknown},
		{"unbound agent", unbound, support.String(), codes.OK, "10"},
		{"operator", s.dial(0, "", true), "support", codes.PermissionDenied, "may not read a tenant's names"},
		{"stranger", s.dial(0, "wrong", false), "refunds", codes.NotFound, "not found"},
	} {
		req := &cretov1.GetQuotaRequest{Tenant: s.Tenant[:], AccountText: tt.name, Meter: "tickets"}
		resp, err := cretov1.NewMeterServiceClient(tt.conn).GetQuota(ctx, req)
		var limit uint64
		for _, c := range resp.GetCounters() {
			limit = max(limit, c.GetLimit()) // an account's limit is above its parent's
		}
		if status.Code(err) != tt.code || err == nil && fmt.Sprint(limit) != tt.want || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s reads %.40q: got the limit %d, %v, want %v and %q", tt.who, tt.name, limit, err, tt.code, tt.want)
		}
	}

	budgets := cretov1.NewBudgetServiceClient(bound)
	if got, err := budgets.GetBudget(ctx, &cretov1.GetBudgetRequest{AccountText: "refunds"}); got.GetAccount() != refunds.String() {
		t.Errorf("without a tenant: got %v, %v, want the account %s", got, err, refunds)
	}
	if _, err := budgets.GetBudget(ctx, &cretov1.GetBudgetRequest{Account: sales[:], AccountText: "refunds"}); status.Code(err) != codes.InvalidArgument {
		t.Errorf("an ID and a name: got %v, want InvalidArgument", err)
	}
	if _, err := budgets.DeleteBudget(ctx, &cretov1.DeleteBudgetRequest{AccountText: "refunds"}); !strings.Contains(fmt.Sprint(err), "is not an ID") {
		t.Errorf("a write by name: got %v, want an ID to be required", err)
	}

	for _, tt := range []struct{ token, path, status, want string }{
		{boundToken, "-/accounts/support%2Frefunds/quotas?meter=tickets", "200", `"11"`},
		{boundToken, "-/accounts/%2Fsupport%2Frefunds/quotas", "200", `"11"`},
		{boundToken, "-/accounts/" + base64.URLEncoding.EncodeToString(refunds[:]) + "/quotas", "200", `"11"`},
		{boundToken, "-/accounts/refunds/budgets", "200", refunds.String()},
		{boundToken, "-/budgets?account_text=support/refunds", "200", refunds.String()},
		{boundToken, "-/accounts/sales/quotas", "404", unknown},
		{boundToken, "-/accounts/%ff/quotas", "400", "account"},
		{boundToken, "-/accounts/refunds/quotas?account_text=sales", "400", "account_text"},
		{s.ReadToken, s.Tenant.String() + "/accounts/refunds/quotas", "400", refunds.String() + " team /support/refunds"},
	} {
		got := exchange(t, s.Servers()[0].APIURL(), "GET /v1/tenants/"+tt.path+"\nAuthorization: Bearer "+tt.token)
		if !strings.HasPrefix(got, "< "+tt.status) || !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s and %q", tt.path, got, tt.status, tt.want)
		}
	}
}

func TestCustomerWithoutAnAccount(t *testing.T) {
	lane.Integration(t)
	s := startStrictTenant(t)
	s.byAuthority(meterkind.Set, &meterkind.QuotaBody{
		Account: s.me.account, Meter: "tickets", Period: meterkind.Total, Limit: 10, Each: new(uint64(3)), Mode: meterkind.Block,
	})
	actions := []string{registry.ActionSubaccounts, subaccount.ActionCreate, "usage"}
	slices.Sort(actions)
	link := s.registerLink(s.reader, s.humanKey, &registry.Link{
		Issuer: s.human, Subject: s.me.id, SubjectKey: s.me.key, Expires: time.Now().Add(2 * time.Hour).UnixMilli(),
		Scopes: []registry.Scope{{Actions: []string{"*"}, Resource: "*"}}, Purpose: registry.Purpose{Label: "test"},
	})
	conn := s.dial(0, s.newToken(registry.TokenCreateBody{Agent: s.me.id, Link: link, Account: s.me.account, Actions: actions}), false)
	quotas, budgets := cretov1.NewMeterServiceClient(conn), cretov1.NewBudgetServiceClient(conn)

	resp, err := quotas.GetQuota(t.Context(), &cretov1.GetQuotaRequest{AccountText: "customer-or-default:acme", Meter: "tickets"})
	if !slices.ContainsFunc(resp.GetCounters(), func(c *cretov1.Counter) bool { return c.GetRemaining() == 3 }) {
		t.Errorf("default quotas: got %v, %v, want 3 remaining", resp, err)
	}
	if _, err := budgets.GetBudget(t.Context(), &cretov1.GetBudgetRequest{AccountText: "customer-or-default:acme"}); err != nil {
		t.Errorf("default budgets: %v", err)
	}
	if _, err := quotas.GetQuota(t.Context(), &cretov1.GetQuotaRequest{AccountText: "customer:acme"}); status.Code(err) != codes.NotFound {
		t.Errorf("quotas: got %v, want not found", err)
	}
	if _, err := budgets.GetBudget(t.Context(), &cretov1.GetBudgetRequest{AccountText: "customer:acme"}); status.Code(err) != codes.NotFound {
		t.Errorf("budgets: got %v, want not found", err)
	}
}
