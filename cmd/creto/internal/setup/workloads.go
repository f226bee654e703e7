package setup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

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
)

// Workload is a team's agent for CI jobs, which get its tokens with their platform's JWT.
type Workload struct {
	Name    string            `yaml:"name"`
	Owner   string            `yaml:"owner"`  // a person's name or ID
	Issuer  string            `yaml:"issuer"` // Load sets the default
	Subject string            `yaml:"subject"`
	Claims  map[string]string `yaml:"claims"`
}

func (w Workload) selector(audience string) workload.Selector {
	s := workload.Selector{Issuer: w.Issuer, Audience: audience, Subject: w.Subject}
	for _, name := range sortedKeys(w.Claims) {
		s.Claims = append(s.Claims, workload.Claim{Name: name, Value: w.Claims[name]})
	}
	return s
}

func (f *File) validateWorkloads() error {
	var errs []error
	taken := map[string]bool{}
	for i, team := range f.Teams {
		for j := range team.Workloads {
			w, key := &team.Workloads[j], fmt.Sprintf("teams[%d].workloads[%d]", i, j)
			w.Issuer = cmp.Or(w.Issuer, workload.GitHubIssuer)
			selector := w.selector(f.URL)
			err := cmp.Or(agents.CheckName(w.Name), selector.Review())
			errs = append(errs, f.require(err == nil, key, "%v", err),
				f.require(!taken[w.Name], key+".name", "give each workload a different name"),
				f.require(w.Owner != "", key+".owner", "name the person who is responsible for this agent"))
			taken[w.Name] = true
			if selector.Warning() != "" {
				warning := f.ErrorAt(key, "anyone who opens a pull request could start a matching job; add a claim such as event_name: push")
				f.Warnings = append(f.Warnings, warning.Error())
			}
		}
	}
	return errors.Join(errs...)
}

func (t *tenantRun) planWorkloads(ctx context.Context) (items []*tenantItem, _ error) {
	var listed []string
	for i, team := range t.File.Teams {
		for j, w := range team.Workloads {
			item, err := t.planWorkload(ctx, fmt.Sprintf("teams[%d].workloads[%d]", i, j), team, w)
			if err != nil {
				return nil, err
			}
			items, listed = append(items, item), append(listed, w.Name)
		}
	}
	var removals []*tenantItem // first, because a renamed workload keeps its claims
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
func (t *tenantRun) planWorkloadRemoval(ctx context.Context, key, name string) (*tenantItem, *cretov1.WorkloadBinding, error) {
	item := &tenantItem{name: workloadItem + name, key: key, read: func(ctx context.Context) (string, error) {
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
			return t.submit(ctx, registry.KindRevoke, &registry.StatusBody{ID: agent, Reason: "creto setup"})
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
func (t *tenantRun) planWorkload(ctx context.Context, key string, team Team, w Workload) (*tenantItem, error) {
	item, binding, err := t.planWorkloadRemoval(ctx, key, w.Name)
	if err != nil {
		return nil, err
	}
	owners, _, err := t.findPeople(ctx, key+".owner", []string{w.Owner})
	if err != nil {
		return nil, err
	}
	if len(owners) == 0 { // a mistyped name must not end the running jobs
		item.file, item.steps = t.state.Applied[item.name].File, nil
		return item, nil
	}
	scope, supervised := team.withSandboxes([]string{agents.InferenceActions}), team.Supervision != SupervisionOff
	selector := w.selector(t.File.URL)
	item.file = fmt.Sprintf("%q %s %q %t %q", team.Name, owners[0], scope, supervised, selector)
	if last := t.state.Applied[item.name]; binding != nil && item.file == last.File && item.cluster == last.Cluster && !last.Started {
		if binding.GetProblem() != "" {
			t.waiting = append(t.waiting, t.File.ErrorAt(key, "%s", binding.GetProblem()))
		}
		item.steps = nil
		return item, nil
	}
	spec := agents.Spec{Name: w.Name, ParentAccount: teamAccount(t.id, team.Name), Delegation: agents.Delegation{
		Owner: agents.Signer{ID: owners[0]}, Scopes: []registry.Scope{{Actions: scope}}, Supervised: &supervised, TTL: workloadTTL,
	}}
	item.add(func(ctx context.Context) error { return t.createWorkload(ctx, spec, selector) },
		"create the %s in team %s, owned by %s", item.name, team.Name, w.Owner)
	return item, nil
}

func (t *tenantRun) createWorkload(ctx context.Context, spec agents.Spec, selector workload.Selector) error {
	m := &agents.Manager{Client: t.conn, Tenant: t.id, Authority: agents.Signer{ID: t.Recovery.Authority.ID}}
	issued, err := m.CreateKeyless(ctx, change.SignedBy(t.authority), spec)
	if err != nil {
		return err
	}
	token, err := m.NewestToken(ctx, issued.Agent)
	if err != nil {
		return err
	}
	bind := &workload.BindBody{Name: spec.Name, Selector: selector, Agent: issued.Agent, Link: token.Link, Account: token.Account, Actions: token.Actions}
	if err := t.submit(ctx, workload.KindBind, bind); err != nil {
		return err
	}
	t.printf("Give the jobs of %s these variables: CRETO_API_URL=%s CRETO_IDENTITY_AUDIENCE=%[2]s CRETO_TENANT=%s", spec.Name, t.File.URL, t.id)
	return t.submit(ctx, registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: sha256.Sum256([]byte(issued.Token))})
}
