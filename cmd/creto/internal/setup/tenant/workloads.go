package tenant

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/cmd/creto/internal/setup/spec"
	"github.com/creto-systems/creto/internal/access/workload"
	"github.com/creto-systems/creto/internal/agents"
	"github.com/creto-systems/creto/internal/change"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	workloadItem = "workload "
	workloadTTL  = 365 * 24 * time.Hour
	// renewalMargin is how long before its end a run renews a workload's delegation.
	renewalMargin = 30 * 24 * time.Hour
)

func (t *run) planWorkloads(ctx context.Context) (items []*planItem, _ error) {
	var listed []string
	t.newWorkloads = make(map[string]bool)
	for i, team := range t.File.Teams {
		for j, w := range team.Workloads {
			key := fmt.Sprintf("teams[%d].workloads[%d]", i, j)
			item, binding, err := t.planWorkload(ctx, key, team, w)
			if err != nil {
				return nil, err
			}
			starters, err := t.planStarters(ctx, key, w, binding)
			if err != nil {
				return nil, err
			}
			if binding != nil || len(item.steps) > 0 { // otherwise it waits for its owner
				items = append(items, starters)
			}
			items, listed = append(items, item), append(listed, w.Name)
			if len(item.steps) > 0 {
				t.newWorkloads[w.Name] = true
				continue
			}
			renewal, err := t.planRenewal(ctx, item, team)
			if err != nil {
				return nil, fmt.Errorf("read the %s: %w", item.name, err)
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
		removals = append(removals, item)
	}
	return append(removals, items...), nil
}

// planWorkloadRemoval returns an item that removes what the cluster has of a workload, and its
// binding, which can be nil. The item's value in the cluster is the ID of the agent.
func (t *run) planWorkloadRemoval(ctx context.Context, key, name string) (*planItem, *cretov1.WorkloadBinding, error) {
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

// planWorkload replaces the agent of a workload that has changed. Its successor keeps its account.
// It also returns the binding that the cluster has, which can be nil.
func (t *run) planWorkload(ctx context.Context, key string, team spec.Team, w spec.Workload) (*planItem, *cretov1.WorkloadBinding, error) {
	item, binding, err := t.planWorkloadRemoval(ctx, key, w.Name)
	if err != nil {
		return nil, nil, err
	}
	owners, _, err := t.findPeople(ctx, key+".owner", []string{w.Owner})
	if err != nil {
		return nil, nil, err
	}
	if len(owners) == 0 { // a mistyped name must not end the running jobs
		item.file, item.steps = t.state.Applied[item.name].File, nil
		return item, binding, nil
	}
	scope, supervised := team.WithSandboxes([]string{agents.InferenceActions}), team.Supervision != spec.SupervisionOff
	selector := w.Selector(t.File.URL)
	item.file = fmt.Sprintf("%q %s %q %t %q", team.Name, owners[0], scope, supervised, selector)
	if last := t.state.Applied[item.name]; binding != nil && item.file == last.File && item.cluster == last.Cluster && !last.Started {
		if binding.GetProblem() != "" {
			t.waiting = append(t.waiting, t.File.ErrorAt(key, "%s", binding.GetProblem()))
		}
		item.steps = nil
		return item, binding, nil
	}
	agent := agents.Spec{Name: w.Name, ParentAccount: t.teams.of(team.Name), Delegation: agents.Delegation{
		Owner: agents.Signer{ID: owners[0]}, Scopes: []registry.Scope{{Actions: scope}}, Supervised: &supervised, TTL: workloadTTL,
	}}
	item.add(func(ctx context.Context) error { return t.createWorkload(ctx, agent, selector) },
		"create the %s in team %s, owned by %s", item.name, team.Name, w.Owner)
	return item, binding, nil
}

func (t *run) agents() *agents.Manager {
	return &agents.Manager{Client: t.conn, Tenant: t.id, Authority: agents.Signer{ID: t.Recovery.Authority.ID}}
}

// planRenewal extends the delegation of an unchanged workload before it ends. The agent, its binding
// and its running jobs stay. A delegation with other actions than the file gives is only reported.
func (t *run) planRenewal(ctx context.Context, workload *planItem, team spec.Team) (*planItem, error) {
	item := &planItem{name: "renewal of the " + workload.name, always: true}
	id, missing := nhi.ParseID(workload.cluster)
	if missing != nil || workload.cluster != t.state.Applied[workload.name].Cluster { // it is not setup's agent
		return item, nil
	}
	info, due, err := t.agents().DueForRenewal(ctx, id, renewalMargin)
	if err == nil && len(info.Chain) > 0 && !hasActionsOf(team, info.Chain[0]) {
		t.keep("scope or supervision of the " + workload.name)
		return item, nil
	}
	if due {
		item.add(func(ctx context.Context) error {
			_, err := t.agents().Extend(ctx, change.SignedBy(t.authority), info, workloadTTL)
			return err
		}, "renew the %s for a year", workload.name)
	}
	return item, err
}

// hasActionsOf reports whether a delegation allows exactly what setup gives a team's workloads.
func hasActionsOf(team spec.Team, stored *cretov1.Link) bool {
	link, err := registry.DecodeLink(stored.GetBody())
	if err != nil {
		return false
	}
	want := team.WithSandboxes([]string{agents.InferenceActions})
	want = append(want, agents.ImpliedActions(want)...)
	if team.Supervision != spec.SupervisionOff {
		want = append(want, agents.SupervisedActions()...)
	}
	var have []string
	for _, scope := range link.Scopes {
		have = append(have, scope.Actions...)
	}
	slices.Sort(want)
	slices.Sort(have)
	return slices.Equal(slices.Compact(want), slices.Compact(have))
}

func (t *run) createWorkload(ctx context.Context, agent agents.Spec, selector workload.Selector) error {
	m := t.agents()
	issued, err := m.CreateKeyless(ctx, change.SignedBy(t.authority), agent)
	if err != nil {
		return err
	}
	token, err := m.NewestToken(ctx, issued.Agent)
	if err != nil {
		return err
	}
	bind := &workload.BindBody{Name: agent.Name, Selector: selector, Agent: issued.Agent, Link: token.Link, Account: token.Account, Actions: token.Actions}
	if err := t.submit(ctx, workload.KindBind, bind); err != nil {
		return err
	}
	t.printf("Give the jobs of %s these variables: CRETO_API_URL=%s CRETO_IDENTITY_AUDIENCE=%[2]s CRETO_TENANT=%s", agent.Name, t.File.URL, t.id)
	return t.submit(ctx, registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: sha256.Sum256([]byte(issued.Token))})
}
