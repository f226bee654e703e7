package console

import (
	"cmp"
	"encoding/hex"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/evidence/timeline"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/owned"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// The most items in the lists of an agent's page.
const (
	maxSubagents = 25
	maxAgentKeys = 10
	maxRecent    = 8
)

// agentView is an agent's page.
type agentView struct {
	agentRow
	Scopes         []agentScope
	Keys           []agentKey // the newest first
	Subagents      []agentRow
	MoreSubagents  bool
	Recent         []activityRow // the newest first
	RecentArchived bool          // Recent is missing, because the archive cannot be read
	StoppedBy      string        // who set the kill switch, if the person may know
	// ExchangesTokens means that it has no API key. It is set only for somebody who can manage it.
	ExchangesTokens bool
	Ownership       *ownership // nil unless it is a workload that the person can hand over

	CanManage, CanEditBudget, CanStop, CanResume bool
}

type agentScope struct {
	Actions  []string
	Resource string
	Caps     []string
}

// Groups returns the actions in words.
func (s agentScope) Groups() []report.Fact { return groupActions(s.Actions) }

type agentKey struct {
	Digest  string // the start of its SHA-256, as "creto token list" shows it
	Until   int64  // ns
	Revoked bool
	Valid   bool
}

// Renewable reports whether the console can extend the agent's delegation.
func (v agentView) Renewable() bool {
	return v.CheckRenewable() == nil && slices.Contains([]string{"Active", "Stopped", "Expired"}, v.State())
}

// RenewalDays returns the lifetime that the form suggests, so that a renewal shortens no delegation.
// A workload gets a year, as it does from setup.
func (v agentView) RenewalDays(now int64) int {
	if v.ExchangesTokens || time.Duration(v.Expires-now) > 90*24*time.Hour {
		return 365
	}
	return 90
}

// Replaceable reports whether the agent can get another API key.
func (v agentView) Replaceable() bool { return !v.ExchangesTokens && v.CheckReplaceable() == nil }

// managesAgents reports whether roles let a person create, renew and revoke agents.
func managesAgents(v ledger.View, held roles.Set) bool {
	return held.Has(roles.Registrar) || held.Has(roles.TenantAdmin) && ledger.DelegatedAdmin(v)
}

// withAgent reads the agent in the path, and what the person may do to it. Another person's agent does
// not exist for a member.
func (c *Console) withAgent(h func(*request, *agentView) error) handler {
	return func(r *request) error {
		id, err := nhi.ParseID(r.PathValue("id"))
		if err != nil {
			return errNotFound
		}
		rows, err := c.readAgents(r, []nhi.ID{id})
		if errors.Is(err, agents.ErrNotAgent) || status.Code(err) == codes.PermissionDenied {
			return errNotFound
		}
		if err != nil {
			return err
		}
		v := &agentView{agentRow: rows[0]}
		err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
			mayStop := r.IsAdmin() || r.Roles.Has(roles.Approver) || r.Roles.Has(roles.Member) && oversight.OwnsAgent(state.View, r.Human, id, r.Now)
			v.CanManage, v.CanStop = managesAgents(state.View, r.Roles), mayStop && v.State() == "Active"
			v.CanEditBudget = r.Roles.Has(roles.TenantAdmin) && ledger.DelegatedAdmin(state.View)
			v.CanResume = v.Stop != nil && v.Stop.Agent == id && (r.IsAdmin() || mayStop && v.Stop.By == r.Human)
			if v.Stop != nil && !v.Stop.By.IsZero() && (r.IsAdmin() || r.CanOpen(roles.ApprovalRead)) {
				v.StoppedBy = identityName(state, v.Stop.By)
			}
			return nil
		})
		if err != nil {
			return err
		}
		return h(r, v)
	}
}

func (c *Console) agentPage(r *request, v *agentView) error {
	if err := c.addAgentScopes(r, v); err != nil {
		return err
	}
	if err := c.addSubagents(r, v); err != nil {
		return err
	}
	if v.CanManage {
		var err error
		if v.ExchangesTokens, err = c.agentManager(r).ExchangesTokens(r.Context(), v.Info); err != nil {
			return err
		}
	}
	if v.CanManage && r.Roles.Has(roles.TenantAdmin) {
		err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
			v.Ownership = readOwnership(state, v, r.Now)
			return nil
		})
		if err != nil {
			return err
		}
	}
	if r.Opens("timeline") {
		reader := &timeline.Reader{Conn: c.cfg.Conn, Tenant: r.Tenant, OmitLarge: true}
		recent, err := reader.Page(r.Context(), timeline.Query{Identity: v.ID, Before: math.MaxInt64, Limit: maxRecent})
		if v.RecentArchived = isArchiveError(err); v.RecentArchived { // the page must still stop the agent
			recent = new(timeline.Page)
		} else if err != nil {
			return err
		}
		for i := range slices.Backward(recent.Rows) {
			v.Recent = append(v.Recent, activityRow{&recent.Rows[i], activityAmounts(recent.Rows[i].Cost)})
		}
	}
	slices.SortFunc(v.Tokens, func(a, b *cretov1.Token) int { return cmp.Compare(b.GetCreatedIndex(), a.GetCreatedIndex()) })
	for _, t := range v.Tokens[:min(len(v.Tokens), maxAgentKeys)] {
		v.Keys = append(v.Keys, agentKey{
			Digest: hex.EncodeToString(t.GetId())[:12], Until: t.GetUntilNs(), Valid: t.GetStatus() == "live",
			Revoked: v.Revoked || t.GetEndedIndex() != 0 && t.GetUntilNs() <= r.Now,
		})
	}
	return c.render(r, "agent", page{Title: v.Label(), Section: "agents", Data: v})
}

func (c *Console) addAgentScopes(r *request, v *agentView) error {
	if len(v.Chain) == 0 {
		return nil
	}
	link, err := registry.DecodeLink(v.Chain[len(v.Chain)-1].GetBody())
	if err != nil {
		return err
	}
	for i, s := range link.Scopes {
		scope := agentScope{Actions: s.Actions, Resource: s.Resource}
		text, isAccount := strings.CutPrefix(s.Resource, "account:")
		switch id, err := nhi.ParseID(text); {
		case s.Resource == "*":
			scope.Resource = "any resource"
		case !isAccount || err != nil:
		case id == v.Account:
			scope.Resource = "its account"
		default:
			d, err := c.describe(r, names.Account, []nhi.ID{id})
			if err != nil {
				return err
			}
			scope.Resource = "the account " + d.Label(id)
		}
		for _, meter := range slices.Sorted(maps.Keys(s.Caps)) {
			scope.Caps = append(scope.Caps, "at most "+report.Quantity(c.meters(r), meter, s.Caps[meter]))
		}
		if last := len(v.Scopes) - 1; last >= 0 && link.Scopes[i-1].Resource == s.Resource && len(link.Scopes[i-1].Caps)+len(s.Caps) == 0 {
			v.Scopes[last].Actions = slices.Concat(v.Scopes[last].Actions, s.Actions)
		} else {
			v.Scopes = append(v.Scopes, scope)
		}
	}
	return nil
}

// addSubagents lists the agents to which an agent has delegated under its recent delegations.
func (c *Console) addSubagents(r *request, v *agentView) error {
	const recentLinks, linksUnderEach = 16, 256
	var ids []nhi.ID
	err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		rv := ledger.RegistryView(state.View)
		var visible *owned.Set // nil if the person sees every agent
		if r.OwnOnly(roles.IdentityRead) {
			visible = owned.LoadVisible(state.View, r.Human, r.Now)
		}
		for _, parent := range registry.NewestLinksTo(rv, v.ID, recentLinks) {
			for _, id := range registry.LinksUnder(rv, parent, nhi.LinkID{}, linksUnderEach) {
				record, err := registry.ResolveLink(rv, id, state.NextIndex())
				if err != nil {
					return err
				}
				who, err := registry.ResolveIdentity(rv, record.Link.Subject, state.NextIndex())
				if err != nil {
					return err
				}
				readable := visible == nil || visible.SeesLink(id) && oversight.ConfersOwnership(state.View, record.Link)
				if !readable || who.Type != registry.Agent || who.Status == registry.Revoked || slices.Contains(ids, who.ID) {
					continue
				}
				if v.MoreSubagents = len(ids) == maxSubagents; v.MoreSubagents {
					return nil
				}
				ids = append(ids, who.ID)
			}
		}
		return nil
	})
	if err != nil || len(ids) == 0 {
		return err
	}
	v.Subagents, err = c.readAgents(r, ids)
	slices.SortFunc(v.Subagents, func(a, b agentRow) int { return cmp.Compare(a.Label(), b.Label()) })
	return err
}
