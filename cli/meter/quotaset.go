package meter

import (
	"context"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/admin/budgetedit"
	"github.com/creto-systems/creto/billing/customeraccount"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	creto "github.com/creto-systems/creto/sdk/go"
)

const setHelp = `

Setting it again keeps the amount used, but replaces all its options and ends its raises; the command
names what it removes. --keep changes only what you give.

ACCOUNT can be WORKLOAD/customer:ID for a customer without usage. The command then creates its account.`

// set submits the quota of "quota set" or "budget set", and leaves in b what it has submitted. A zero
// period in b means that of the account's only quota for the meter.
func (o *quotaOptions) set(ctx context.Context, env *cmdenv.Env, w *signing.Actor, account customeraccount.Account, b *kind.QuotaBody, m limits.Meter) (*creto.Result, error) {
	var counters limits.Counters
	var err error
	if account.Exists {
		counters, err = limits.Read(ctx, w.Client, w.Tenant(), account.ID, b.Meter)
	} else {
		counters, err = limits.Read(ctx, w.Client, w.Tenant(), account.Parent, b.Meter)
		counters = counters.Defaults()
	}
	if err != nil && o.keep { // otherwise a caller who cannot read the quota only gets no warnings
		return nil, fmt.Errorf("read the quota to keep: %w", err)
	}
	if b.Period == 0 {
		if b.Period, b.Last, err = onlyPeriod(counters); err != nil {
			return nil, err
		}
	}
	edit, old := limits.Edit{Body: *b, Given: o.given()}, counters.Find(b)
	var drops []string
	if old != nil && o.keep {
		*b = edit.Keep(limits.QuotaOf(old))
	} else if old != nil && !old.GetFromAbove() {
		drops = append(edit.Drops(limits.QuotaOf(old), m), limits.EndedRaises(old, m)...)
	}
	if err := checkQuota(b); err != nil {
		return nil, exit.UsageError(err, "if an option that --keep keeps is in the way, omit --keep and give all options")
	}
	for _, drop := range drops {
		env.Infof("warning: %s", drop)
	}
	if len(drops) > 0 {
		env.Infof("  hint: --keep changes only what you give")
	}
	if warning := limits.Restart(b, counters.Quotas()); warning != "" && account.Exists {
		env.Settings.Warner(env.Err)(warning)
	}
	r := recorder{actor: w}
	err = w.Together(func() error {
		if err := account.Create(ctx, change.SignedBy(w.Agent)); err != nil {
			return err
		}
		if err := budgetedit.Set(ctx, &r, *b); err != nil || !o.keep {
			return err
		}
		if err := budgetedit.RepeatRaises(ctx, change.SignedBy(w.Agent), old); err != nil {
			return fmt.Errorf("the limit is set, but its temporary raise has ended: %w", err)
		}
		return nil
	})
	if err != nil || env.Settings.Quiet {
		return r.result, err
	}
	if !account.Exists {
		env.Infof("created the account %s", account.Name)
	}
	notes := limits.OtherDefaults(b, counters, m)
	if o.keep {
		notes = append(notes, limits.KeptRaises(old, m)...)
	}
	for _, note := range notes {
		env.Infof("%s", note)
	}
	return r.result, nil
}

// onlyPeriod returns the period of the only counter, or a month if there is none.
func onlyPeriod(counters limits.Counters) (kind.Period, uint8, error) {
	switch quotas := counters.Quotas(); len(quotas) {
	case 0:
		return kind.Month, 0, nil
	case 1:
		return quotas[0].Period, quotas[0].Last, nil
	default:
		periods := cmdenv.Map(quotas, func(q kind.QuotaBody) string { return q.Period.Span(q.Last) })
		return 0, 0, exit.UsageError(fmt.Errorf("the account has %d quotas for %s", len(quotas), quotas[0].Meter),
			"choose one with --period: "+strings.Join(periods, ", "))
	}
}
