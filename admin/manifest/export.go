package manifest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"maps"
	"path"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Export returns a tenant's current configuration. Customers have no personal data, and price books
// are identified by hash. Account paths are built from IDs, unless readable asks for names and for
// budgets in their currency.
func Export(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, readable bool) (*Manifest, error) {
	current, err := listAccounts(ctx, conn, tenant)
	if err != nil {
		return nil, err
	}
	spec, ids := &Manifest{Accounts: make(map[string]*Account), Meters: make(map[string]*Meter)}, make(map[string]nhi.ID)
	var named map[nhi.ID]string
	if readable {
		if named, err = spec.pathNames(ctx, conn, tenant, current); err != nil {
			return nil, err
		}
	}
	name := func(id nhi.ID) string {
		full := ""
		for id != tenant && current[id] != nil {
			full = path.Join(cmp.Or(named[id], id.String()), full)
			id = nhi.ID(current[id].GetParent())
		}
		return full
	}
	counters, _, err := readCounters(ctx, conn, tenant, slices.Collect(maps.Keys(current)))
	if err != nil {
		return nil, err
	}
	stored := map[*Quota]*cretov1.Counter{}
	for id, a := range current {
		if id != tenant {
			spec.Accounts[name(id)], ids[name(id)] = &Account{a.GetType(), a.GetClosedIndex() != 0}, id
		}
		for _, c := range counters[id] {
			if c.GetFromAbove() {
				continue
			}
			q := &Quota{Account: name(id), Meter: c.GetMeter(), Period: c.GetPeriod(), Mode: c.GetMode(), Anchor: uint8(c.GetAnchor())}
			stored[q] = c
			if c.GetUntilNs() != 0 {
				q.Until = time.Unix(0, c.GetUntilNs()).UTC().Format(time.RFC3339Nano)
			}
			for _, t := range c.GetThresholds() {
				q.Thresholds = append(q.Thresholds, uint16(t))
			}
			spec.Quotas = append(spec.Quotas, q)
		}
	}
	slices.SortFunc(spec.Quotas, func(a, b *Quota) int { return bytes.Compare([]byte(a.name()), []byte(b.name())) })
	meters, err := listMeters(ctx, conn, tenant)
	if err != nil {
		return nil, err
	}
	for _, m := range meters {
		of := &Meter{
			Unit: m.GetUnit(), Scale: uint8(m.GetScale()), Aggregation: m.GetAggregation(), Kind: m.GetKind(), Property: m.GetProperty(), GroupBy: m.GetGroupBy(),
			Description: m.GetDescription(), Filters: make(map[string][]string),
			Recurring: m.GetRecurring(), Negative: m.GetNegative(), EventTime: m.GetEventTime(), Rounding: m.GetRounding(),
		}
		for _, f := range m.GetFilters() {
			of.Filters[f.GetDimension()] = f.GetValues()
		}
		spec.Meters[m.GetName()] = of
	}
	spec.IDs = ids
	if err := spec.exportChannels(ctx, conn, tenant); err != nil {
		return nil, err
	}
	if err := spec.exportSandboxTemplates(ctx, conn, tenant); err != nil {
		return nil, err
	}
	if err := spec.exportPolicy(ctx, policy.Cluster{Conn: conn, Tenant: tenant}); err != nil {
		return nil, err
	}
	if err := spec.exportBilling(ctx, conn, tenant, name); err != nil {
		return nil, err
	}
	if err := spec.exportSignIn(ctx, conn, tenant, name); err != nil {
		return nil, err
	}
	definitions, err := spec.quotaMeters(ctx, Config{Conn: conn, Tenant: tenant}, nil)
	if err != nil {
		return nil, err
	}
	for _, q := range spec.Quotas {
		q.spellAmounts(stored[q], definitions[q.Meter])
		if readable && spec.Meters[q.Meter] == nil {
			q.writeAsBudget()
		}
	}
	return spec, nil
}

// writeAsBudget reverses expandBudget, if a budget can express the quota.
func (q *Quota) writeAsBudget() {
	budget := *q
	budget.Meter, budget.Period, budget.Limit, budget.Budget = "", "", "", string(q.Limit)+"/"+q.Period
	if read := budget; read.expandBudget() == nil && read.name() == q.name() {
		*q = budget
	}
}

// exportBilling adds the customers, and the price books that are in force at some time.
func (spec *Manifest) exportBilling(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, name func(account nhi.ID) string) error {
	customers, err := listCustomers(ctx, conn, tenant)
	if err != nil {
		return err
	}
	for _, c := range customers {
		account := nhi.ID(c.GetAccount())
		if account != tenant && name(account) == "" {
			continue // its account is newer than this export
		}
		spec.Customers = append(spec.Customers, &Customer{Account: name(account), Currency: c.GetCurrency(), Zone: c.GetZone(), Digests: mapSlice(c.GetExternalIds(), hex.EncodeToString)})
	}
	books, err := listBooks(ctx, conn, tenant)
	slices.SortFunc(books, func(a, b *cretov1.PriceBook) int {
		return cmp.Or(cmp.Compare(a.GetId(), b.GetId()), cmp.Compare(a.GetEffectiveNs(), b.GetEffectiveNs()))
	})
	for _, b := range books {
		if b.ActivatedIndex != nil && !replaced(b) {
			body := &kind.BookBody{ID: b.GetId(), Currency: b.GetCurrency(), Effective: b.GetEffectiveNs()}
			copy(body.SHA256[:], b.GetSha256())
			spec.Prices = append(spec.Prices, &Book{
				ID: b.GetId(), Currency: b.GetCurrency(), Effective: time.Unix(0, b.GetEffectiveNs()).UTC().Format(time.RFC3339Nano), SHA256: hex.EncodeToString(b.GetSha256()),
				body: body,
			})
		}
	}
	return err
}
