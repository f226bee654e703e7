package cmdenv

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// ParseQuantities parses METER=AMOUNT arguments, and converts each as its meter's definition says. A
// meter that comes twice is an error.
func (env *Env) ParseQuantities(ctx context.Context, args []string) (out []verify.Quantity, _ error) {
	var amounts []limits.Amount
	for _, arg := range args {
		meter, text, ok := strings.Cut(arg, "=")
		switch {
		case !ok || meter == "":
			return nil, exit.UsageError(fmt.Errorf("%q is not METER=N", arg))
		case kind.CheckMeter(meter) != nil:
			return nil, exit.UsageError(fmt.Errorf("invalid meter name %q", meter), "use a lowercase letter, then up to 63 lowercase letters, digits, '_', '.' or '-'")
		case slices.ContainsFunc(out, func(q verify.Quantity) bool { return q.Meter == meter }):
			return nil, exit.UsageError(fmt.Errorf("meter %s is given twice", meter))
		}
		a, err := limits.ParseAmount("amount of "+meter, text)
		if err != nil {
			return nil, exit.UsageError(err)
		}
		out, amounts = append(out, verify.Quantity{Meter: meter}), append(amounts, a)
	}
	for i, a := range amounts {
		var err error
		if out[i].N, err = env.resolveAmount(ctx, out[i].Meter, a); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (env *Env) resolveAmount(ctx context.Context, meter string, a limits.Amount) (n uint64, err error) {
	if _, err := env.Tenant(); err != nil { // only the signer's key names it
		return a.Unchecked(meter, err)
	}
	err = env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) (err error) {
		n, err = limits.Resolve(ctx, cl, nhi.ID(tenant), meter, a, nil)
		return err
	})
	return n, err
}
