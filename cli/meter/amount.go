package meter

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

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

An amount with a decimal point or a unit, such as 2.5 or 90s, is in the meter's unit. A plain whole
number is the stored integer: for a meter with scale 3, 2500 means 2.5.`

// An amount is a quantity argument, and the place of its stored value.
type amount struct {
	limits.Amount
	stored *uint64
}

// parseAmount checks an argument's syntax. It sets *stored at once for a plain whole number;
// otherwise resolveAmounts does.
func parseAmount(what, text string, stored *uint64) (amount, error) {
	a, err := limits.ParseAmount(what, text)
	if err == nil && a.Plain() {
		*stored, err = a.Stored(limits.Meter{})
	}
	if err != nil {
		return amount{}, exit.UsageError(err)
	}
	return amount{a, stored}, nil
}

func inUnit(a amount) bool { return !a.Plain() }

// resolveAmounts stores the amounts that are in the meter's unit. It reads the meter's definition
// only if there are any, so plain numbers need no permission to read.
func resolveAmounts(ctx context.Context, cl *creto.Client, tenant nhi.ID, meter string, amounts ...amount) error {
	if !slices.ContainsFunc(amounts, inUnit) {
		return nil
	}
	m, err := limits.ReadMeter(ctx, cl, tenant, meter)
	if err != nil {
		return err
	}
	for _, a := range amounts {
		if *a.stored, err = a.Stored(m); err != nil {
			return exit.UsageError(err)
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

// resolveLeaseAmount is resolveAmounts for the meter of a lease. It returns the meter if it had to
// read it.
func resolveLeaseAmount(ctx context.Context, w *signing.Actor, lease uint64, a amount) (meter string, err error) {
	if a.Plain() {
		return "", nil
	}
	tenant := w.Tenant()
	r, err := cretov1.NewMeterServiceClient(w.Client).GetLease(ctx, &cretov1.GetLeaseRequest{Tenant: tenant[:], LeaseId: lease})
	if err != nil {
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

// storedQuantities rewrites the METER=AMOUNT arguments that are in a meter's unit as stored integers.
func storedQuantities(ctx context.Context, env *cmdenv.Env, args []string) ([]string, error) {
	args = slices.Clone(args)
	for i, arg := range args {
		meter, text, ok := strings.Cut(arg, "=")
		if !ok || kind.CheckMeter(meter) != nil {
			continue // cmdenv.ParseQuantities reports it
		}
		var n uint64
		a, err := parseAmount("amount of "+meter, text, &n)
		if err == nil && !a.Plain() {
			err = env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				return resolveAmounts(ctx, cl, nhi.ID(tenant), meter, a)
			})
		}
		if err != nil {
			return nil, err
		}
		args[i] = meter + "=" + strconv.FormatUint(n, 10)
	}
	return args, nil
}
