package tenant

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cmd/creto/internal/setup/spec"
	"github.com/creto-systems/creto/internal/agents"
	"github.com/creto-systems/creto/internal/change"
	"github.com/creto-systems/creto/internal/metering/budgets"
	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/internal/subaccount"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// planWorkloadAccount returns the items of a workload's account and its limits. They must come before
// the agent's, so that no job runs without them.
func (t *run) planWorkloadAccount(ctx context.Context, key string, team spec.Team, w spec.Workload, p *workloadPlan) ([]*planItem, error) {
	account, placement, err := t.planPlacement(ctx, team, w, p)
	if err != nil {
		return nil, err
	}
	items := []*planItem{placement}
	prefix := "limit of the " + p.item.name + " for "
	var listed []string
	for _, q := range w.AccountQuotas() {
		q.Account = account
		listed = append(listed, limitName(q))
		items = append(items, t.limitItem(prefix+limitName(q), key, q))
	}
	var removals []*planItem // first, because a new rolling window takes the place of an old one
	for _, name := range t.removedItems(prefix, listed) {
		q := kind.QuotaBody{Account: account, Mode: kind.Remove}
		meter, span, _ := strings.Cut(name, "/")
		q.Meter = meter
		q.Period, q.Last, _ = kind.ParseSpan(span) // limitName wrote it
		removals = append(removals, t.limitItem(prefix+name, key, q))
	}
	items = slices.Insert(items, 1, removals...)
	for _, item := range items[1:] {
		if err := item.refresh(ctx); err != nil {
			return nil, err
		}
		if item.cluster == item.file {
			item.steps = nil
		}
		// A new agent starts with the file's limits, whatever its account had. A command that sets the
		// agent's own limit replaces the whole quota, which must not leave its customers without one.
		item.tightens = p.creates || strings.Contains(item.file, perCustomer) && !strings.Contains(item.cluster, perCustomer)
	}
	return items, nil
}

// planPlacement returns a workload's account, and the item that puts it below the team's.
func (t *run) planPlacement(ctx context.Context, team spec.Team, w spec.Workload, p *workloadPlan) (nhi.ID, *planItem, error) {
	item := &planItem{name: "account of the " + p.item.name, always: true}
	parent := t.teams.of(team.Name)
	authority := change.SignedBy(t.authority)
	if !p.creates {
		account := names.ToID(p.binding.GetAccount())
		if len(p.item.steps) == 0 {
			return account, item, nil
		}
		found, err := names.Describe(ctx, t.conn, t.id, names.Account, []nhi.ID{account}, names.MaxEntries)
		if err != nil {
			return account, nil, err
		}
		if entry, _ := found.Get(account); entry.Parent != parent {
			item.add(func(ctx context.Context) error {
				return change.Submit(ctx, authority, kind.MoveAccount, account, kind.MoveAccountBody{Account: account, Parent: parent})
			}, "move the account of the %s to team %s", p.item.name, team.Name)
		}
		return account, item, nil
	}
	found, err := names.Lookup(ctx, t.conn, t.id, names.Account, w.Name)
	if err != nil {
		return nhi.ID{}, nil, err
	}
	for _, entry := range found.Matches(w.Name) {
		if entry.Parent == parent && entry.Type != agents.AccountType {
			return entry.ID, nil, fmt.Errorf("the %s account %s already exists; choose another name", entry.Type, entry.Path)
		} else if entry.Parent == parent {
			return entry.ID, item, nil
		}
	}
	account, err := nhi.NewID(rand.Reader)
	if len(w.AccountQuotas()) > 0 { // otherwise the agent's item creates one
		item.add(func(ctx context.Context) error {
			body := kind.AccountBody{ID: account, Parent: parent, Type: agents.AccountType}
			return change.Submit(ctx, authority, kind.Account, parent, body, names.NewAddendum(w.Name))
		}, "create account %s/%s: %s", team.Name, w.Name, agents.AccountType)
	}
	return account, item, err
}

// limitItem returns an item that sets or removes one quota. Other quotas of the account are not the file's.
func (t *run) limitItem(name, key string, q kind.QuotaBody) *planItem {
	item := &planItem{name: name, key: key, read: func(ctx context.Context) (string, error) {
		counters, err := t.agents().Quotas(ctx, q.Account)
		if status.Code(err) == codes.NotFound { // the plan creates the account
			return "", nil
		}
		i := slices.IndexFunc(counters, func(c *cretov1.Counter) bool {
			return !c.GetFromAbove() && c.GetMeter() == q.Meter && c.GetPeriod() == q.Period.Span(q.Last)
		})
		if i < 0 {
			return "", err
		}
		return describeLimit(q.Meter, counters[i].GetLimitSet(), counters[i].Each, counters[i].GetMode()), err
	}}
	q.Reason = reason
	set := func(ctx context.Context) error { return budgets.Set(ctx, change.SignedBy(t.authority), q) }
	if q.Mode == kind.Remove {
		item.add(set, "remove the %s", name)
		return item
	}
	item.file = describeLimit(q.Meter, q.Limit, q.Each, q.Mode.String())
	item.add(set, "set the %s: %s", name, item.file)
	return item
}

func limitName(q kind.QuotaBody) string { return q.Meter + "/" + q.Period.Span(q.Last) }

const perCustomer = " for each customer"

// describeLimit returns the text that the plan and creto.state have for a quota.
func describeLimit(meter string, limit uint64, each *uint64, mode string) string {
	format := func(n uint64) string {
		if _, isMoney := kind.MoneyCurrency(meter); isMoney {
			return formatLimit(kind.QuotaBody{Meter: meter, Limit: n})
		}
		return strconv.FormatUint(n, 10)
	}
	var parts []string
	if !subaccount.OnlyDefault(limit, each) {
		parts = append(parts, format(limit))
	}
	if each != nil {
		parts = append(parts, format(*each)+perCustomer)
	}
	if mode != kind.Block.String() {
		parts = append(parts, "mode "+mode)
	}
	return strings.Join(parts, ", ")
}
