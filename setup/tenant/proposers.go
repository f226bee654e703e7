package tenant

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// requestPlanner plans the settings of change requests.
type requestPlanner struct {
	*session
	*merger
	findPeople   peopleLookup
	newWorkloads map[string]nhi.ID // workloadPlanner fills it
}

// planRequests allows change requests, and lists the proposers. It must follow planWorkloads, whose
// steps can replace a proposer's agent.
func (t *requestPlanner) planRequests(ctx context.Context) ([]*planItem, error) {
	var people, workloads []string
	for _, name := range t.File.Proposers {
		if t.File.HasWorkload(name) {
			workloads = append(workloads, name)
		} else {
			people = append(people, name)
		}
	}
	stored, err := request.FetchSettings(ctx, t.conn, t.id)
	if err != nil {
		return nil, fmt.Errorf("read the settings of change requests: %w", err)
	}
	ids, listed, err := t.findPeople(ctx, "proposers", people, stored.Proposers...)
	if err != nil {
		return nil, err
	}
	want := func(ctx context.Context) (*request.SettingsBody, error) {
		agents, err := t.workloadAgents(ctx, workloads)
		return &request.SettingsBody{Enabled: true, Proposers: slices.Concat(ids, agents)}, err
	}
	now, err := want(ctx)
	if err != nil {
		return nil, err
	}
	item := &planItem{name: "change requests", key: "proposers", file: requestsText(now), read: func(ctx context.Context) (_ string, err error) {
		stored, err = request.FetchSettings(ctx, t.conn, t.id)
		return requestsText(stored), err
	}}
	addsWorkloads := slices.ContainsFunc(workloads, func(name string) bool {
		_, isNew := t.newWorkloads[name]
		return isNew
	})
	if addsWorkloads {
		item.file += ", and new workloads"
	}
	if err := item.refresh(ctx); err != nil {
		return nil, fmt.Errorf("read the settings of change requests: %w", err)
	}
	if !addsWorkloads && now.OnlyRemovesProposers(stored) {
		item.exempt = adminkinds.ByBody
	}
	if item.cluster != item.file {
		item.add(func(ctx context.Context) error {
			settings, err := want(ctx)
			if err != nil {
				return err
			}
			item.expected = new(requestsText(settings))
			return t.submit(ctx, request.KindSettings, settings)
		}, "allow change requests; proposers: %s", cmp.Or(strings.Join(append(listed, workloads...), ", "), "none"))
	}
	return []*planItem{item}, nil
}

// workloadAgents returns the agents that setup has created for some workloads. An agent of the same
// name that somebody else has created must not become a proposer.
func (t *requestPlanner) workloadAgents(ctx context.Context, workloads []string) (ids []nhi.ID, _ error) {
	for _, name := range workloads {
		if id := t.newWorkloads[name]; !id.IsZero() { // it can be in the same change request
			ids = append(ids, id)
			continue
		}
		matches, err := t.matchIdentities(ctx, name)
		if err != nil {
			return nil, err
		}
		for _, m := range matches {
			if m.Type == registry.Agent.String() && !m.Revoked() && m.ID.String() == t.state.Applied[workloadItem+name].Cluster {
				ids = append(ids, m.ID)
			}
		}
	}
	return ids, nil
}

func requestsText(b *request.SettingsBody) string {
	if !b.Enabled {
		return ""
	}
	var ids []string
	for _, id := range b.Proposers {
		ids = append(ids, id.String())
	}
	slices.Sort(ids)
	return strings.Join(append([]string{"allowed"}, slices.Compact(ids)...), " ")
}
