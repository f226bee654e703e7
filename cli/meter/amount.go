package meter

import (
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

// parseAmount checks the syntax of an amount. resolveAmounts sets *stored. A plain number sets it at
// once, so that a usage error needs no connection.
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
