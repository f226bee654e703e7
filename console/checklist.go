package console

import (
	"slices"

	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	approval "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// checklist is the way to a first model call. Nothing about it is stored.
type checklist struct {
	Admin, Dev bool
	Gateway    bool
	OwnLogin   bool   // the way leads to a first tool call instead
	Prices     bool   // a price book is approved
	Account    bool   // a team or an agent exists
	Personal   bool   // a sign-in rule gives the person an agent
	LoggedIn   bool   // their first creto login has created it
	Login      string // the arguments of creto login; empty without single sign-on
}

// readChecklist returns nil if the person needs none. On a tenant in use, it reads only a few rows.
func (c *Console) readChecklist(r *request) (list *checklist, err error) {
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		l := checklist{Admin: r.Roles.Has(roles.TenantAdmin), Dev: c.cfg.Dev != nil && c.cfg.Dev.Tenant == r.Tenant, Gateway: c.gatewayURL(r, state.View) != ""}
		person := signin.GetPerson(state.View, r.Human)
		if c.cfg.Providers[r.Tenant] != nil {
			if l.Login = c.origin.String(); r.Tenant != c.cfg.DefaultTenant {
				l.Login += " --tenant " + r.Tenant.String()
			}
			l.Personal, l.LoggedIn = l.Gateway && person.Rule != "", !person.Agent.IsZero()
		}
		_, ownLogin := ownTeam(state.View, r.Human)
		if l.OwnLogin = c.noProvider(r.Tenant) || ownLogin && !l.Admin; l.OwnLogin {
			done, err := hasToolCall(state, r, l.Admin)
			if !done && (l.Admin || l.Personal) {
				l.Account, list = hasRows(state.View, meter.TableAccount, nil), &l
			}
			return err
		}
		if !l.Admin {
			if l.Personal && (!l.LoggedIn || !hasRows(state.View, meter.TableUsage, person.Account[:])) {
				list = &l
			}
			return nil
		}
		// Some tenants only meter or approve, and never call a model.
		if !l.Gateway && (hasRows(state.View, meter.TableUsage, nil) || hasRows(state.View, oversight.TableRequest, nil)) {
			return nil
		}
		// A tenant with evicted events is not new, and its last call may be in the archive.
		if archive, err := state.Log().ArchiveStatus(state.Tenant().Slot); err != nil || archive.Evicted > 0 {
			return err
		}
		calls, err := state.Log().List(state.Tenant().Slot, ledger.Query{Kind: kind.CallSettle, NewestFirst: true, Limit: 1})
		if err == nil && len(calls.Events) == 0 {
			l.Account, list = hasRows(state.View, meter.TableAccount, nil), &l
		}
		return err
	})
	if err != nil || list == nil || !list.Admin {
		return list, err
	}
	books, err := cretov1.NewBillingServiceClient(c.cfg.Conn).ListBooks(r.Context(), &cretov1.ListBooksRequest{Tenant: r.Tenant[:], PageSize: 1000})
	if err != nil {
		return nil, err
	}
	list.Prices = slices.ContainsFunc(books.GetBooks(), func(b *cretov1.PriceBook) bool { return b.ActivatedIndex != nil })
	return list, nil
}

// hasToolCall reports whether the person's agents, or anybody's, have made a tool call.
func hasToolCall(state *approvalapi.State, r *request, anybody bool) (bool, error) {
	if archive, err := state.Log().ArchiveStatus(state.Tenant().Slot); err != nil || archive.Evicted > 0 {
		return true, err // the tenant is not new
	}
	q := ledger.Query{Kind: approval.Request, NewestFirst: true, Limit: 1}
	if !anybody {
		q.Human = r.Human
	}
	calls, err := state.Log().List(state.Tenant().Slot, q)
	return err == nil && len(calls.Events) > 0, err
}

func hasRows(v ledger.View, table ledger.Table, prefix []byte) (found bool) {
	v.Scan(table, prefix, nil, false, func(_, _ []byte) bool {
		found = true
		return false
	})
	return found
}

// gatewayURL returns the inference gateway that clients are told to use, or "".
func (c *Console) gatewayURL(r *request, v ledger.View) string {
	url := signin.Rules(v).InferenceURL
	if dev := c.cfg.Dev; url == "" && dev != nil && dev.Tenant == r.Tenant && dev.InferenceURL != nil {
		return dev.InferenceURL()
	}
	return url
}

// Empty reports whether the overview's cards have nothing to show.
func (p overviewPage) Empty() bool {
	return isEmpty(p.Budgets, func(s budgetSummary) bool { return s.OutermostCount+s.AtRiskCount == 0 }) &&
		isEmpty(p.Inbox.Approvals, func(s pendingSummary) bool { return s.Count == 0 }) &&
		isEmpty(p.Denials, func(s denialSummary) bool { return s.Count == 0 }) &&
		isEmpty(p.Calls, func(s unresolvedSummary) bool { return s.Count == 0 }) &&
		isEmpty(p.Expiring, func(s expiringSummary) bool { return s.Count == 0 }) &&
		isEmpty(p.Health, func(h *report.Health) bool { return h.Healthy() })
}

func isEmpty[T any](c *card[T], empty func(T) bool) bool {
	return c == nil || c.Problem == "" && empty(c.Value)
}
