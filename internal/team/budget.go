package team

import (
	"context"
	"reflect"

	"github.com/creto-systems/creto/internal/metering/budgets"
	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/internal/oversight/policy"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// ReadBudgets returns an account's own budgets, without temporary raises. A missing account has none.
func ReadBudgets(ctx context.Context, c policy.Cluster, account nhi.ID) (list []meter.QuotaBody, _ error) {
	r, err := cretov1.NewMeterServiceClient(c.Conn).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: c.Tenant[:], Account: account[:]})
	if creto.NotFound(err) {
		return nil, nil
	}
	for _, counter := range r.GetCounters() {
		_, isMoney := meter.MoneyCurrency(counter.GetMeter())
		if isMoney && names.ToID(counter.GetAccount()) == account && !counter.GetFromAbove() {
			list = append(list, quotaOf(counter))
		}
	}
	return list, err
}

// quotaOf returns the body that sets a counter's quota.
func quotaOf(c *cretov1.Counter) meter.QuotaBody {
	b := meter.QuotaBody{
		Account: names.ToID(c.GetAccount()), Meter: c.GetMeter(), Limit: c.GetLimitSet(), Burst: c.GetBurst(), Each: c.Each, Beyond: c.GetBeyond(),
	}
	b.Period, b.Last, _ = meter.ParseSpan(c.GetPeriod()) // the node wrote both
	b.Mode, _ = meter.ParseMode(c.GetMode())
	if b.Mode == meter.Observe {
		b.Until = c.GetUntilNs()
	}
	if c.GetAnchor() > 1 {
		b.Anchor = uint8(c.GetAnchor())
	}
	if c.GetCarry() > 0 {
		b.Carry = &meter.Carry{Min: c.GetCarryLeast(), Max: c.GetCarry()}
	}
	for _, percent := range c.GetThresholds() {
		b.Thresholds = append(b.Thresholds, uint16(percent))
	}
	return b
}

// BudgetEdit replaces a team's budget. Old and New are nil for no budget.
type BudgetEdit struct {
	Account  nhi.ID
	Old, New *meter.QuotaBody
	// KeepOptions keeps the mode and the alerts of a stored budget. Otherwise the budget blocks, and
	// has the default alerts.
	KeepOptions bool
}

// BudgetPlan has the quotas to submit with [budgets.Set], in this order, so that the team never lacks a
// limit. Either can be nil.
type BudgetPlan struct {
	Set, Remove *meter.QuotaBody
	Changes     *meter.QuotaBody // the stored budget that Set overwrites, or nil
}

// Plan compares the edit with the result of ReadBudgets.
func (e BudgetEdit) Plan(stored []meter.QuotaBody) (p BudgetPlan) {
	if e.New != nil {
		want := *e.New
		want.Account = e.Account
		want.Thresholds = budgets.DefaultThresholds()
		have := findBudget(stored, e.New)
		if have != nil && e.KeepOptions {
			want = *have
			want.Limit = e.New.Limit
			want.Last = e.New.Last
		}
		if have == nil || !reflect.DeepEqual(*have, want) {
			p.Set = &want
			p.Changes = have
		}
	}
	// A budget with another currency or period does not replace the old one.
	if old := findBudget(stored, e.Old); old != nil && old != findBudget(stored, e.New) {
		p.Remove = &meter.QuotaBody{Account: e.Account, Meter: old.Meter, Period: old.Period, Last: old.Last, Mode: meter.Remove}
	}
	return p
}

// findBudget returns the stored budget that b would overwrite, or nil.
func findBudget(stored []meter.QuotaBody, b *meter.QuotaBody) *meter.QuotaBody {
	for i := range stored {
		if b != nil && stored[i].Meter == b.Meter && stored[i].Period == b.Period {
			return &stored[i]
		}
	}
	return nil
}
