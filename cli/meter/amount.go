package meter

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const amountHelp = `

For a meter with a scale, such as gpu_seconds, write the unit or a decimal point: 90s or 2.5.`

// An amount is a quantity argument, and the place of its stored value.
type amount struct {
	limits.Amount
	stored *uint64
}

// parseAmount checks the syntax of a measured amount. resolveAmounts sets *stored.
func parseAmount(what, text string, stored *uint64) (amount, error) {
	a, err := limits.ParseAmount(what, text)
	return newAmount(a, stored, err)
}

// parseLimit is parseAmount for a limit, or an addition to one.
func parseLimit(what, text string, stored *uint64) (amount, error) {
	a, err := limits.ParseLimit(what, text)
	return newAmount(a, stored, err)
}

// newAmount sets *stored at once for a plain number, so that a usage error needs no connection.
func newAmount(a limits.Amount, stored *uint64, err error) (amount, error) {
	if err == nil && a.Plain() {
		*stored, err = a.Stored(limits.Meter{})
	}
	if err != nil {
		return amount{}, exit.UsageError(err)
	}
	return amount{a, stored}, nil
}

func inUnit(a amount) bool { return !a.Plain() }

// resolveAmounts stores amounts as the meter's definition says.
func resolveAmounts(ctx context.Context, cl *creto.Client, tenant nhi.ID, meter string, amounts ...amount) (err error) {
	if err := kind.CheckMeter(meter); err != nil {
		return exit.UsageError(err)
	}
	for _, a := range amounts {
		if *a.stored, err = limits.Resolve(ctx, cl, tenant, meter, a.Amount, nil); err != nil {
			return err
		}
	}
	return nil
}

// parseLease accepts any number, because the later leases of one event have IDs above every index.
func parseLease(arg string) (uint64, error) {
	id, err := strconv.ParseUint(arg, 10, 64)
	if err != nil {
		return 0, exit.UsageError(fmt.Errorf("lease %q is not a lease ID", arg))
	}
	return id, nil
}

// resolveLeaseAmount is resolveAmounts for the meter of a lease. It returns the meter, or "" if it
// cannot read the lease.
func resolveLeaseAmount(ctx context.Context, w *signing.Actor, lease uint64, a amount) (meter string, err error) {
	tenant := w.Tenant()
	r, err := cretov1.NewMeterServiceClient(w.Client).GetLease(ctx, &cretov1.GetLeaseRequest{Tenant: tenant[:], LeaseId: lease})
	if a.Plain() && (limits.Denied(err) || creto.NotFound(err)) {
		return "", nil // the ledger decides about the lease
	} else if err != nil {
		return "", fmt.Errorf("read the meter of lease %d: %w", lease, err)
	}
	return r.GetMeter(), resolveAmounts(ctx, w.Client, tenant, r.GetMeter(), a)
}

// echoAmounts repeats amounts in the meter's unit if the meter has a scale.
func echoAmounts(ctx context.Context, env *cmdenv.Env, w *signing.Actor, meter string, amounts ...amount) {
	if env.Settings.Quiet {
		return
	}
	if m, err := limits.ReadMeter(ctx, w.Client, w.Tenant(), meter); err == nil && m.Definition.GetScale() > 0 {
		for _, a := range amounts {
			env.Infof("%s", a.Describe(m))
		}
	}
}

// echoLimits repeats a new quota's amounts in the meter's unit, and prints the warnings about the meter.
func echoLimits(env *cmdenv.Env, m limits.Meter, amounts []amount) {
	if env.Settings.Quiet {
		return
	}
	for _, warning := range m.Warnings() {
		env.Infof("warning: %s", warning)
	}
	if m.Definition == nil {
		env.Infof("  hint: to limit spending in money, set a budget: creto budget set ACCOUNT 5USD/day")
		return
	}
	for _, a := range amounts {
		env.Infof("%s", a.Describe(m))
	}
}

// explainScales gives, beside a table of stored integers, the figures of scaled meters in their units.
func explainScales(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID, counters []*cretov1.Counter) {
	if env.Settings.Quiet || env.Settings.Output != "table" {
		return
	}
	meters := map[string]limits.Meter{}
	for _, c := range counters {
		m, ok := meters[c.GetMeter()]
		if !ok {
			m, _ = limits.ReadMeter(ctx, cl, tenant, c.GetMeter()) // the table is complete without it
			meters[c.GetMeter()] = m
		}
		if m.Definition.GetScale() > 0 && env.Currency(m.Name) == "" { // the table shows money as money
			env.Infof("%s has scale %d: the limit %d (%s) is %s, and %s remain", m.Name, m.Definition.GetScale(), c.GetLimit(), c.GetPeriod(), m.InUnit(c.GetLimit()), m.InUnit(c.GetRemaining()))
		}
	}
}

// explainSums says, beside a table of sums, what the integers of each scaled meter count. filter is the
// query's only meter, or empty.
func explainSums(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID, filter string, rows []*cretov1.UsageRow) {
	if env.Settings.Quiet || env.Settings.Output != "table" {
		return
	}
	seen := map[string]bool{"": true}
	for _, row := range rows {
		name := cmp.Or(row.GetMeter(), filter)
		if seen[name] {
			continue
		}
		seen[name] = true
		if m, err := limits.ReadMeter(ctx, cl, tenant, name); err == nil && m.Definition.GetScale() > 0 && env.Currency(name) == "" {
			env.Infof("the sums of %s count %s each: %d is %s", name, m.InUnit(1), row.GetSum(), m.InUnit(row.GetSum()))
		}
	}
}
