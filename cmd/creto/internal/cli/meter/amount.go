package meter

import (
	"cmp"
	"context"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/internal/lib/lazy/regexp"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const amountHelp = `

An amount with a decimal point or a unit, such as 2.5 or 90s, is in the meter's unit. A plain whole
number is the stored integer: for a meter with scale 3, 2500 means 2.5.`

var amountSyntax = regexp.MustCompile(`^(\d[\d_]*)?(?:\.(\d[\d_]*))? ?([^\d\s.,_+-].*)?$`)

// An amount is a quantity argument. Its stored value can depend on the meter's definition.
type amount struct {
	what, text            string
	whole, fraction, unit string
	stored                *uint64
}

// parseAmount checks an argument's syntax. It sets *stored at once for a plain whole number;
// otherwise resolveAmounts does.
func parseAmount(what, text string, stored *uint64) (amount, error) {
	a := amount{what: what, text: text, stored: stored}
	var err error
	if strings.Trim(text, "0123456789_") == "" {
		*stored, err = cmdenv.ParseAmount(what, text)
		return a, err
	}
	m := amountSyntax.FindStringSubmatch(text)
	if m == nil || m[1]+m[2] == "" {
		return a, cmdenv.UsageError(fmt.Errorf("%s %q is not a whole number, or a decimal amount in the meter's unit", what, text),
			"write it like 1500, 1_500, 2.5 or 90s, without a sign or commas")
	}
	a.whole, a.fraction, a.unit = strings.ReplaceAll(m[1], "_", ""), strings.ReplaceAll(m[2], "_", ""), m[3]
	return a, nil
}

func (a amount) plain() bool { return a.fraction == "" && a.unit == "" }

// convert stores an amount that is in the meter's unit.
func (a amount) convert(m *cretov1.Meter) error {
	if a.unit != "" && !sameUnit(a.unit, m.GetUnit()) {
		return fmt.Errorf("%s %q is in %q, but the unit of meter %s is %q", a.what, a.text, a.unit, m.GetName(), m.GetUnit())
	}
	scale := int(m.GetScale())
	fraction := strings.TrimRight(a.fraction, "0")
	// Where three places cannot be meant, 1.000 may be a thousand.
	if len(fraction) > scale || len(a.fraction) == 3 && scale < 3 {
		return fmt.Errorf("%s %q has too many decimal places: meter %s has scale %d", a.what, a.text, m.GetName(), scale)
	}
	n, err := strconv.ParseUint("0"+a.whole+fraction+strings.Repeat("0", scale-len(fraction)), 10, 63)
	if err != nil {
		return fmt.Errorf("%s %q is too large: meter %s stores at most %s", a.what, a.text, m.GetName(), inUnit(1<<63-1, m))
	}
	*a.stored = n
	return nil
}

// sameUnit accepts a plural, and another case except in symbols such as Mb and MB.
func sameUnit(written, unit string) bool {
	return written == unit || len(unit) > 2 && (strings.EqualFold(written, unit) || strings.EqualFold(written, unit+"s"))
}

// inUnit formats a stored integer in the meter's unit.
func inUnit(stored uint64, m *cretov1.Meter) string {
	text, _ := aggregate.Value{Num: new(big.Int).SetUint64(stored), Den: big.NewInt(1)}.Decimal(uint8(m.GetScale()))
	return text + " " + cmp.Or(m.GetUnit(), m.GetName())
}

// describe says what an amount came to, and how to write it if whole units were meant.
func (a amount) describe(m *cretov1.Meter) string {
	text := a.what + ": " + inUnit(*a.stored, m)
	if m.GetScale() > 0 && a.plain() && *a.stored > 0 {
		text += fmt.Sprintf(" (a whole number is the stored integer, and %s has scale %d; for %d %s, write %d.0)",
			m.GetName(), m.GetScale(), *a.stored, cmp.Or(m.GetUnit(), "units"), *a.stored)
	}
	return text
}

func getMeter(ctx context.Context, cl *creto.Client, tenant nhi.ID, name string) (*cretov1.Meter, error) {
	r, err := cretov1.NewCatalogServiceClient(cl).GetMeter(ctx, &cretov1.GetMeterRequest{Tenant: tenant[:], Name: name})
	return r.GetMeter(), err
}

// resolveAmounts stores the amounts that are in the meter's unit. It reads the meter's definition
// only if there are any, so plain numbers need no permission to read.
func resolveAmounts(ctx context.Context, cl *creto.Client, tenant nhi.ID, meter string, amounts ...amount) error {
	var m *cretov1.Meter
	for _, a := range amounts {
		if a.plain() {
			continue
		}
		if m == nil {
			var err error
			if m, err = getMeter(ctx, cl, tenant, meter); status.Code(err) == codes.NotFound {
				return cmdenv.UsageError(fmt.Errorf("%s %q is not a whole number, and no meter %s is defined to give it a unit and scale", a.what, a.text, meter),
					"check the name with `creto meter list`, or define the meter with `creto meter define`")
			} else if err != nil {
				return fmt.Errorf("read the unit of meter %s for %s %q: %w", meter, a.what, a.text, err)
			}
		}
		if err := a.convert(m); err != nil {
			return cmdenv.UsageError(err)
		}
	}
	return nil
}

// resolveLeaseAmount is resolveAmounts for the meter of a lease. It returns the meter if it had to
// read it.
func resolveLeaseAmount(ctx context.Context, w *cmdenv.Actor, lease uint64, a amount) (meter string, err error) {
	if a.plain() {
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
func echoAmounts(ctx context.Context, env *cmdenv.Env, w *cmdenv.Actor, meter string, amounts ...amount) {
	if env.Settings.Quiet {
		return
	}
	if m, err := getMeter(ctx, w.Client, w.Tenant(), meter); err == nil && m.GetScale() > 0 {
		for _, a := range amounts {
			env.Infof("%s", a.describe(m))
		}
	}
}

// echoLimits repeats a new quota's amounts in the meter's unit, or warns that there is no such meter.
func echoLimits(ctx context.Context, env *cmdenv.Env, w *cmdenv.Actor, meter string, amounts []amount) {
	if env.Settings.Quiet {
		return
	}
	switch m, err := getMeter(ctx, w.Client, w.Tenant(), meter); {
	case status.Code(err) == codes.NotFound:
		env.Infof("warning: no meter %s is defined; the quota counts only usage recorded under that name, not the cost of other meters; check the name with `creto meter list`", meter)
		env.Infof("  hint: to limit spending in money, set a budget: creto budget set ACCOUNT 5USD/day")
	case err == nil:
		for _, a := range amounts {
			env.Infof("%s", a.describe(m))
		}
	}
}

// explainScales gives, beside a table of stored integers, the figures of scaled meters in their units.
func explainScales(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID, counters []*cretov1.Counter) {
	if env.Settings.Quiet || env.Settings.Output != "table" {
		return
	}
	meters := map[string]*cretov1.Meter{}
	for _, c := range counters {
		m, ok := meters[c.GetMeter()]
		if !ok {
			m, _ = getMeter(ctx, cl, tenant, c.GetMeter()) // the table is complete without it
			meters[c.GetMeter()] = m
		}
		if m.GetScale() > 0 && env.Currency(m.GetName()) == "" { // the table shows money as money
			env.Infof("%s has scale %d: the limit %d (%s) is %s, and %s remain", m.GetName(), m.GetScale(), c.GetLimit(), c.GetPeriod(), inUnit(c.GetLimit(), m), inUnit(c.GetRemaining(), m))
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
		if err == nil && !a.plain() {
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
