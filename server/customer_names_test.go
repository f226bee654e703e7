package server

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/invoicing"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/test/lane"
)

func TestCustomerNames(t *testing.T) {
	lane.Integration(t)
	s := startMemberTenant(t)
	account, customer := newID(t), newID(t)
	create := &meterkind.AccountBody{ID: account, Parent: s.ada.agent.account, Type: subaccount.AccountType}
	must(s.authority.Do(t.Context(), meterkind.Account, must(create.Encode()), (&names.Personal{Name: "customer:c-81"}).Addendum()...))
	s.byAuthority(meterkind.Set, &meterkind.QuotaBody{Account: account, Meter: "refunds", Period: meterkind.Day, Mode: meterkind.Block, Limit: 3})
	details := &names.Personal{Name: "Initech GmbH", Email: "pay@initech.example", Address: "1 Main Street", ExternalIDs: []string{"cus_9"}}
	set := &meterkind.CustomerBody{ID: customer, Account: account, Currency: "EUR", Externals: invoicing.ExternalDigests(s.Tenant, details.ExternalIDs)}
	must(s.authority.Do(t.Context(), meterkind.CustomerSet, must(set.Encode()), details.Addendum()...))
	finance := s.newPerson("fay", roles.Finance)

	t.Run("finance reads only the name", func(t *testing.T) {
		conn := s.dial(0, finance.session, false)
		d := must(names.Describe(t.Context(), conn, s.Tenant, names.Customer, []nhi.ID{customer}))
		if got := d.Label(customer); got != details.Name {
			t.Errorf("got the name %q, want %q", got, details.Name)
		}
		e, _ := d.Get(customer)
		if got, err := names.Fetch(t.Context(), conn, s.Tenant[:], e.Index, nil); err == nil {
			t.Errorf("got the details %+v, want a refusal", got)
		}
	})

	t.Run("the search of Budgets", func(t *testing.T) {
		registrar := s.newPerson("registrar", roles.Registrar)
		for _, tt := range []struct {
			who    *person
			search string
			want   int
		}{
			{finance, "customer:c-81", http.StatusOK},
			{finance, "c-81", http.StatusOK},
			{finance, details.Name, http.StatusOK},
			{finance, "cus_9", http.StatusOK},
			{finance, customer.String(), http.StatusOK},
			{finance, account.String(), http.StatusOK},
			{finance, "c-82", http.StatusBadRequest},
			{finance, strings.Repeat("c", 5000), http.StatusBadRequest},
			{finance, nhi.ID{}.String(), http.StatusBadRequest},
			{s.ada, details.Name, http.StatusBadRequest},
			{s.bob, "c-81", http.StatusBadRequest},
			{s.bob, customer.String(), http.StatusBadRequest},
			{registrar, details.Name, http.StatusBadRequest},
			{registrar, "cus_9", http.StatusBadRequest},
		} {
			page := s.console(t, tt.who)(tt.want, "budgets?account="+url.QueryEscape(tt.search), nil)
			if found := strings.Contains(page, "refunds"); found != (tt.want == http.StatusOK) {
				t.Errorf("%s searched for %.40q, and the page has the customer's quota: %t", tt.who.name, tt.search, found)
			}
		}
	})

	t.Run("a bare ID finds what customer:ID finds", func(t *testing.T) {
		ids := []string{"c-7", "4711", "eu/c-7", "8f14e45f-ceea-467f-a0e6-1d2c3b4a5968", newID(t).String()}
		for _, id := range ids {
			create := &meterkind.AccountBody{ID: subaccount.ID(s.ada.agent.account, id), Parent: s.ada.agent.account, Type: subaccount.AccountType}
			must(s.authority.Do(t.Context(), meterkind.Account, must(create.Encode()), (&names.Personal{Name: subaccount.Prefix + id}).Addendum()...))
		}
		wantStatus := func(who *person, want int) {
			t.Helper()
			for _, id := range ids {
				for _, search := range []string{subaccount.Prefix + id, id} {
					page := s.console(t, who)(want, "budgets?account="+url.QueryEscape(search), nil)
					account := subaccount.ID(s.ada.agent.account, id)
					if found := strings.Contains(page, account.String()); found != (want == http.StatusOK) {
						t.Errorf("%s searched for %q, and the page has the customer's account: %t", who.name, search, found)
					}
				}
			}
		}
		wantStatus(finance, http.StatusOK)
		wantStatus(s.ada, http.StatusBadRequest) // a member sees the accounts below an agent's only as a manager
		s.byAuthority(oversightkind.SetManagers, &oversightkind.ManagersBody{Account: s.team, Managers: []nhi.ID{s.ada.id}})
		wantStatus(s.ada, http.StatusOK)
		wantStatus(s.bob, http.StatusBadRequest)
	})
}
