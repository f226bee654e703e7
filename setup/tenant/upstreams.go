package tenant

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// recordLimit is how long the nodes get to record what they serve, after the upgrade.
	recordLimit = 30 * time.Second
	recordPoll  = 250 * time.Millisecond
)

// upstreamPlanner plans the ledger's lists of providers and MCP servers. Only setup changes them, so
// the file always wins.
type upstreamPlanner struct {
	*session
	*merger
	admin *creto.Client

	lists upstream.Lists // only those that setup can change; planRemovals reads them
	// deferred means that a provider changes only once the hosts have their new settings.
	deferred bool
}

// planRemovals comes before the policy and planEntries after it, so that no entry is served without its rules.
func (t *upstreamPlanner) planRemovals(ctx context.Context) (items []*planItem, err error) {
	if t.lists, err = t.awaitLists(ctx); err != nil {
		return nil, fmt.Errorf("read the ledger's providers and MCP servers: %w", err)
	}
	for _, entryType := range upstream.Types {
		file := upstream.List{Entries: t.File.Upstreams(entryType)}
		for _, e := range t.lists[entryType].Entries {
			if _, listed := file.Get(e.Name); listed {
				continue
			}
			item := &planItem{name: upstream.Label(e.Type, e.Name), always: true, exempt: adminkinds.Always}
			if t.gate.twoAdmins && t.Emergency == "" && t.lists[entryType].Renames(e, file.Entries) {
				item.exempt = 0 // it goes into the request that adds the new name
			}
			item.add(func(ctx context.Context) error {
				return t.submit(ctx, upstream.KindRemove, &upstream.RemoveBody{Type: e.Type, Name: e.Name})
			}, "stop serving %s", item.name)
			items = append(items, item)
		}
	}
	return items, nil
}

func (t *upstreamPlanner) planEntries(context.Context) (items []*planItem, _ error) {
	for _, entryType := range upstream.Types {
		list, ok := t.lists[entryType]
		if !ok {
			continue
		}
		for _, e := range t.File.Upstreams(entryType) {
			old, exists := list.Get(e.Name)
			item := &planItem{name: upstream.Label(e.Type, e.Name), always: true, after: policyItem}
			was := ""
			switch {
			case old == e:
				continue
			case exists && e.Type == upstream.Provider && t.HostsOutdated && !t.gate.twoAdmins:
				// A host without the new entry would serve neither. An MCP server cannot wait, because its
				// rules change now.
				t.deferred = true
				t.waiting = append(t.waiting, fmt.Errorf("%s changes to %s once the hosts have their new settings", item.name, e.Describe()))
				continue
			case list.OnlyTightens(e):
				item.exempt = adminkinds.ByBody
			case exists && !list.HasTarget(e):
				was = "; it was at " + old.Location()
			}
			item.add(func(ctx context.Context) error { return t.submit(ctx, upstream.KindSet, &e) }, "serve %s at %s%s", item.name, e.Describe(), was)
			items = append(items, item)
		}
	}
	return items, nil
}

// awaitLists returns the lists that setup can change. After the upgrade, it waits until the nodes have
// recorded what they serve, so that the plan has only the file's changes to that.
func (t *upstreamPlanner) awaitLists(ctx context.Context) (upstream.Lists, error) {
	if t.info.GetActiveLevel() < level.Upstreams {
		return nil, nil
	}
	types := upstream.Types
	if t.File.Node.MCP.Enabled() { // another file has the servers, and the nodes record them
		types = []string{upstream.Provider}
	}
	for start := time.Now(); ; {
		lists, err := t.readLists(ctx)
		if err != nil {
			return nil, err
		}
		own, upgraded := upstream.Lists{}, false
		for _, entryType := range types {
			list, recorded := lists[entryType]
			if !recorded {
				if upgraded, err = t.predatesLists(ctx); err != nil {
					return nil, err
				}
			}
			if recorded || !upgraded {
				own[entryType] = list
			}
		}
		if len(own) == len(types) {
			return own, nil
		}
		if time.Since(start) > recordLimit { // the rest of the run can be what repairs a gateway
			t.blocked = append(t.blocked, fmt.Errorf("no node has recorded its providers and MCP servers within %s; the nodes' logs have the cause", recordLimit))
			return own, nil
		}
		if err := ctxtime.Sleep(ctx, recordPoll); err != nil {
			return nil, err
		}
	}
}

// readLists builds the lists from the log. It omits a type without events.
func (t *upstreamPlanner) readLists(ctx context.Context) (upstream.Lists, error) {
	var events []modelcall.Event
	for _, kind := range upstream.KindNames {
		for e, err := range modelcall.AcceptedEvents(ctx, t.conn, t.id, &cretov1.EventFilter{Kind: kind}, false) {
			if err != nil {
				return nil, err
			}
			events = append(events, e)
		}
	}
	slices.SortFunc(events, func(a, b modelcall.Event) int { return cmp.Compare(a.Leaf.Index, b.Leaf.Index) })
	lists := upstream.Lists{}
	for _, e := range events {
		event, err := nhi.DecodeEvent(e.Payload)
		if err != nil {
			return nil, fmt.Errorf("event %d: %w", e.Leaf.Index, err)
		}
		body, err := upstream.Decode(event.Kind, event.Body)
		if err != nil {
			return nil, fmt.Errorf("event %d: %w", e.Leaf.Index, err)
		}
		lists.Add(body)
	}
	return lists, nil
}

// predatesLists reports whether the tenant was created below level.Upstreams. See upstream.List.Open.
func (t *upstreamPlanner) predatesLists(ctx context.Context) (bool, error) {
	var raised uint64
	for e, err := range modelcall.AcceptedEvents(ctx, t.admin, nhi.ID{}, &cretov1.EventFilter{Kind: ledger.KindVersion}, true) {
		if err != nil {
			return false, err
		}
		var b ledger.VersionBody
		if canon.Unmarshal(e.Payload, &b) == nil && b.Active == level.Upstreams {
			raised = e.Leaf.Index
			break
		}
	}
	for e, err := range modelcall.AcceptedEvents(ctx, t.admin, nhi.ID{}, &cretov1.EventFilter{Kind: ledger.KindTenantCreate, ToIndex: raised}, false) {
		if err != nil {
			return false, err
		}
		var b ledger.TenantCreateBody
		if event, err := nhi.DecodeEvent(e.Payload); err == nil && canon.Unmarshal(event.Body, &b) == nil && b.Tenant == t.id {
			return true, nil
		}
	}
	return false, nil
}
