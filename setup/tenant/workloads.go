package tenant

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/control"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/setup/spec"
)

const (
	workloadItem = "workload "
	// withTeamMCP ends the entry in creto.state of a workload that gets its team's MCP servers.
	withTeamMCP = " with the team's MCP servers"
	workloadTTL = 365 * 24 * time.Hour
	// renewalMargin is how long before its end a run renews a workload's delegation.
	renewalMargin = 30 * 24 * time.Hour
)

// workloadPlanner plans each workload's agent, owner, starters, account and limits.
type workloadPlanner struct {
	*session
	*merger
	teams        *teamAccounts
	findPeople   peopleLookup
	newWorkloads map[string]nhi.ID // the agents that the plan creates or replaces; zero before their step
}

func (t *workloadPlanner) planWorkloads(ctx context.Context) (items []*planItem, _ error) {
	var listed []string
	for i, team := range t.File.Teams {
		for j, w := range team.Workloads {
			key := fmt.Sprintf("teams[%d].workloads[%d]", i, j)
			p, err := t.planWorkload(ctx, key, team, w)
			if err != nil {
				return nil, err
			}
			item := p.item
			listed = append(listed, w.Name)
			starters, err := t.planStarters(ctx, key, w, p.binding)
			if err != nil {
				return nil, err
			}
			if p.binding != nil || p.creates { // otherwise it waits for its owner
				limits, err := t.planWorkloadAccount(ctx, key, team, w, p)
				if err != nil {
					return nil, fmt.Errorf("account of the %s: %w", item.name, err)
				}
				items = append(append(items, starters), limits...)
			}
			items = append(items, item)
			if p.creates {
				t.newWorkloads[w.Name] = nhi.ID{}
			}
			if len(item.steps) > 0 || p.waits {
				continue
			}
			renewal, err := t.planRenewal(ctx, item, p.rights)
			if err != nil {
				return nil, fmt.Errorf("read the %s: %w", item.name, err)
			}
			if isRenewed := len(renewal.steps) > 0; p.problem != "" && !isRenewed {
				t.blocked = append(t.blocked, t.File.ErrorAt(key, "%s", p.problem))
			}
			items = append(items, renewal)
		}
	}
	var removals []*planItem // first, because a renamed workload keeps its claims
	for _, name := range t.removedItems(workloadItem, listed) {
		item, _, err := t.planWorkloadRemoval(ctx, "teams", name)
		if err != nil {
			return nil, err
		}
		item.exempt = adminkinds.ByBody // only a person who revokes themselves needs a second admin
		removals = append(removals, item)
	}
	return append(removals, items...), nil
}

// planWorkloadRemoval returns an item that removes what the cluster has of a workload, and its
// binding, which can be nil. The item's value in the cluster is the ID of the agent.
func (t *workloadPlanner) planWorkloadRemoval(ctx context.Context, key, name string) (*planItem, *cretov1.WorkloadBinding, error) {
	item := &planItem{name: workloadItem + name, key: key, read: func(ctx context.Context) (string, error) {
		matches, err := t.matchIdentities(ctx, name)
		if len(matches) == 0 || matches[0].Revoked() || matches[0].Type != registry.Agent.String() {
			return "", err
		}
		return matches[0].ID.String(), nil
	}}
	r, err := cretov1.NewWorkloadServiceClient(t.conn).ListWorkloadBindings(ctx, &cretov1.ListWorkloadBindingsRequest{Tenant: t.id[:], Cursor: name, PageSize: 1})
	if err := errors.Join(err, item.refresh(ctx)); err != nil {
		return nil, nil, fmt.Errorf("read the %s: %w", item.name, err)
	}
	if agent, err := nhi.ParseID(item.cluster); err == nil {
		item.add(func(ctx context.Context) error {
			return t.submit(ctx, registry.KindRevoke, &registry.StatusBody{ID: agent, Reason: reason})
		}, "revoke the agent %s, which ends its running jobs", name)
	}
	if len(r.GetBindings()) == 0 || r.GetBindings()[0].GetName() != name {
		return item, nil, nil
	}
	item.add(func(ctx context.Context) error {
		return t.submit(ctx, workload.KindUnbind, &workload.UnbindBody{Name: name})
	}, "unbind the %s", item.name)
	return item, r.GetBindings()[0], nil
}

// workloadPlan is what a run does about one workload's agent.
type workloadPlan struct {
	item    *planItem
	binding *cretov1.WorkloadBinding // that the cluster has; can be nil
	rights  agents.Delegation
	creates bool   // the item registers a new agent
	waits   bool   // for an active owner
	problem string // why an unchanged binding cannot be used
}

// planWorkload edits a workload that has changed. It replaces an agent that setup did not create,
// and the successor keeps its account.
func (t *workloadPlanner) planWorkload(ctx context.Context, key string, team spec.Team, w spec.Workload) (*workloadPlan, error) {
	if w.Customers != nil && w.Customers.SignUp && t.info.GetActiveLevel() < level.SignUps {
		return nil, t.File.ErrorAt(key+".customers.sign_up", "this needs feature level %d; finalize the upgrade before you add the key", level.SignUps)
	}
	item, binding, err := t.planWorkloadRemoval(ctx, key, w.Name)
	if err != nil {
		return nil, err
	}
	selector := w.Selector(t.File.URL)
	last := t.state.Applied[item.name]
	// An upgrade must not widen an existing workload, so only a new one gets MCP servers by default.
	teamMCP := last.File == "" || strings.HasSuffix(last.File, withTeamMCP)
	p := &workloadPlan{item: item, binding: binding, rights: t.File.Delegation(&team, &w, teamMCP)}
	// A run that was interrupted while it created the agent has not recorded its ID.
	own := binding != nil && item.cluster == names.ToID(binding.GetAgent()).String() && (item.cluster == last.Cluster || last.Started)
	owner, err := t.mergeOwner(ctx, key, w, p, own)
	if err != nil {
		return nil, err
	}
	if owner.inFile.IsZero() { // a mistyped name must not end the running jobs
		item.file, item.steps = last.File, nil
		effect := "is not created, so its jobs get no token"
		if binding != nil {
			effect = "keeps its earlier owner, team, scope and claims"
		}
		t.waiting = append(t.waiting, fmt.Errorf("the %s %s, until its owner is found", item.name, effect))
		return p, nil
	}
	p.rights.Owner.ID = owner.id
	p.rights.TTL = workloadTTL
	item.file = fmt.Sprintf("%q %s %q %t %q", team.Name, owner.inFile, p.rights.Scopes[0].Actions, *p.rights.Supervised, selector)
	if w.Customers != nil {
		item.file += fmt.Sprintf(" %d", w.Customers.Create)
	}
	if teamMCP {
		item.file += withTeamMCP
	}
	unchanged := item.file == last.File || owner.handedOver && withoutOwner(item.file) == withoutOwner(last.File)
	switch {
	case binding != nil && unchanged && !owner.outdated && item.cluster == last.Cluster && !last.Started:
		p.problem = binding.GetProblem()
		item.steps = nil
	case owner.inactive:
		t.blocked = append(t.blocked, t.File.ErrorAt(key, "its owner %s is suspended or revoked, so its team, scope and claims are not applied; "+
			"write another owner, or hand the workload over on its page in the console", owner.name))
		item.file, item.steps = last.File, nil
		p.waits = true
	case own:
		item.steps = nil
		item.expected = new(item.cluster)
		item.add(func(ctx context.Context) error { return t.editWorkload(ctx, p, selector) },
			"change the %s: team %s, owned by %s, %s; its running jobs keep their earlier rights for up to an hour", item.name, team.Name, owner.name, describeRights(p.rights))
	default:
		p.creates = true
		agent := agents.Spec{Name: w.Name, ParentAccount: t.teams.of(team.Name), Delegation: p.rights}
		item.removals = len(item.steps) // the new agent needs the old one's name
		item.add(func(ctx context.Context) error { return t.createWorkload(ctx, item, agent, selector) },
			"create the %s in team %s, owned by %s, %s", item.name, team.Name, owner.name, describeRights(p.rights))
	}
	return p, nil
}

func describeRights(d agents.Delegation) string {
	text := "with the scope " + strings.Join(d.Scopes[0].Actions, " ")
	if *d.Supervised {
		text += ", supervised"
	}
	if len(d.Scopes) > 1 {
		text += fmt.Sprintf(", which can create %d customers' accounts", d.Scopes[1].Caps[subaccount.CapName])
	}
	if slices.Contains(d.Scopes[0].Actions, subaccount.ActionSignUp) {
		text += ", and " + control.SignUpText
	}
	return text
}

func (t *workloadPlanner) agents() *agents.Manager {
	signer := agents.Signer{ID: t.Recovery.Authority.ID}
	if d := t.gate.draft; d != nil { // a delegation names who assigns it
		signer = agents.Signer{ID: d.sender, Deputy: true}
	}
	return &agents.Manager{Client: t.conn, Tenant: t.id, Authority: signer}
}

// planRenewal extends the delegation of an unchanged workload before it ends. The agent, its binding
// and its running jobs stay. A delegation with other actions than the file gives is only reported.
func (t *workloadPlanner) planRenewal(ctx context.Context, workload *planItem, rights agents.Delegation) (*planItem, error) {
	item := &planItem{name: "renewal of the " + workload.name, always: true}
	id, missing := nhi.ParseID(workload.cluster)
	if missing != nil || workload.cluster != t.state.Applied[workload.name].Cluster { // it is not setup's agent
		return item, nil
	}
	info, due, err := t.agents().DueForRenewal(ctx, id, renewalMargin)
	if err == nil && len(info.Chain) > 0 && !hasActionsOf(rights, info.Chain[0]) {
		t.keep("scope or supervision of the " + workload.name)
		return item, nil
	}
	if !due || err != nil {
		return item, err
	}
	item.add(func(ctx context.Context) error {
		_, err := t.agents().Extend(ctx, change.SignedBy(t.authority), info, workloadTTL)
		return err
	}, "renew the %s for a year", workload.name)
	if !t.gate.twoAdmins || !*rights.Supervised {
		return item, nil
	}
	// A renewal also creates a token, which the rule exempts only for a supervised agent in a team that enforces.
	enforced, err := t.isInEnforcingTeam(ctx, info.Account)
	if enforced {
		item.exempt = adminkinds.ByBody
	}
	return item, err
}

func (t *workloadPlanner) isInEnforcingTeam(ctx context.Context, account nhi.ID) (bool, error) {
	found, err := names.Describe(ctx, t.conn, t.id, names.Account, []nhi.ID{account})
	if err != nil {
		return false, err
	}
	teams, err := team.Read(ctx, t.policyCluster())
	if err != nil {
		return false, err
	}
	entry, _ := found.Get(account)
	record, _ := teams.Stored(entry.Parent)
	return record.Supervision == spec.SupervisionEnforce, nil
}

// hasActionsOf reports whether a delegation allows exactly what the file gives a workload.
func hasActionsOf(rights agents.Delegation, stored *cretov1.Link) bool {
	link, err := registry.DecodeLink(stored.GetBody())
	return err == nil && slices.Equal(actionsOf(rights.ScopesOn(nhi.ID{1})), actionsOf(link.Scopes))
}

func actionsOf(scopes []registry.Scope) (actions []string) {
	for _, scope := range scopes {
		actions = append(actions, scope.Actions...)
	}
	slices.Sort(actions)
	return slices.Compact(actions)
}

func (t *workloadPlanner) createWorkload(ctx context.Context, item *planItem, agent agents.Spec, selector workload.Selector) error {
	authority := change.SignedBy(t.authority)
	issued, err := t.agents().CreateKeyless(ctx, authority, agent)
	if err != nil {
		return err
	}
	t.newWorkloads[agent.Name] = issued.Agent
	item.expected = new(issued.Agent.String())
	if err := workload.Bind(ctx, authority, agent.Name, selector, issued, false); err != nil {
		return err
	}
	t.printf("Give the jobs of %s these variables: CRETO_API_URL=%s CRETO_IDENTITY_AUDIENCE=%[2]s CRETO_TENANT=%s", agent.Name, t.File.URL, t.id)
	return nil
}

// editWorkload binds the workload to a new delegation, so that no later token can fall back to an
// earlier one with more rights.
func (t *workloadPlanner) editWorkload(ctx context.Context, p *workloadPlan, selector workload.Selector) error {
	authority := change.SignedBy(t.authority)
	issued, err := t.agents().Reassign(ctx, authority, names.ToID(p.binding.GetAgent()), p.rights)
	if err != nil {
		return err
	}
	return workload.Bind(ctx, authority, p.binding.GetName(), selector, issued, true)
}
