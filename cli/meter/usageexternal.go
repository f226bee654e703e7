package meter

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

type chargedView struct {
	Index        cmdenv.Count `json:"index"`
	Account      string       `json:"account" table:"account"`
	Customer     string       `json:"customer,omitempty" table:"customer"`
	Subscription string       `json:"subscription,omitempty"`
}

func (v chargedView) QuietID() string { return v.Index.String() }

// externalUsage reports usage of somebody whom another system has named.
func externalUsage(ctx context.Context, env *cmdenv.Env, u *kind.UsageBody, subscription, customer string, when usageTime) error {
	return signing.Act(ctx, env, signing.ByActor, func(ctx context.Context, w *signing.Actor) error {
		sort, text := kind.ExternalSubscription, subscription
		if text == "" {
			sort, text = kind.ExternalCustomer, customer
		}
		b := kind.ExternalUsageBody{External: kind.External(w.Tenant(), sort, text), Quantities: make(map[string]uint64), Dims: make(map[string]string)}
		for _, q := range u.Quantities {
			b.Quantities[q.Meter] = q.N
		}
		logged, undeclared, err := w.SplitDimensions(ctx, u.Quantities, u.Dims)
		if err != nil {
			return err
		}
		for _, d := range logged {
			b.Dims[d.Name] = d.Value
		}
		body, err := b.Encode()
		if err != nil {
			return exit.UsageError(err)
		}
		p := names.Personal{ExternalIDs: []string{text}}
		r, err := w.Do(ctx, kind.ExternalUsage, body, append(slices.Concat(p.Addendum(), undeclared, when.options(ctx, w)), creto.WithAccount(w.Tenant()))...)
		if err != nil {
			return err
		}
		c, err := kind.DecodeCharged(r.Detail)
		if err != nil {
			return fmt.Errorf("decode response: %w", err)
		}
		warnUnpriced(env, kind.ExternalUsage, r.Detail)
		if c.Customer.IsZero() {
			env.Infof("this external ID is not mapped to a customer yet; see `creto customer unassigned`")
		}
		return env.PrintObject(chargedView{cmdenv.Count(r.Index), c.Account.String(), cmdenv.IDOf(c.Customer[:]), cmdenv.IDOf(c.Subscription[:])})
	})
}
