package billing

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// fundOptions are the terms of a wallet or a contract, with amounts and times as people write them.
type fundOptions struct {
	body                                    kind.FundBody
	price, rolloverMax, topUpBelow, topUpTo string
	start, end                              string
	overage                                 []string
}

func (o *fundOptions) flags(c *cobra.Command, name string) {
	f, b := c.Flags(), &o.body
	f.StringVar(&b.Name, "name", name, "name shown on invoices; stored permanently, so omit personal data")
	f.Uint8Var(&b.Priority, "priority", 50, "drawdown order, lowest first")
	f.StringArrayVar(&b.Meters, "meter", nil, "cover only this meter's charges (repeatable; default: all usage)")
	f.BoolVar(&b.Fees, "fees", false, "also cover plan fees")
	f.Uint8Var(&b.Months, "renew", 0, "renew with the same amount and price after this many `months`")
	f.Uint8Var(&b.Rollover, "rollover", 0, "`percent` of unused credit to roll over to the next term")
	f.StringVar(&o.rolloverMax, "rollover-max", "", "maximum amount to roll over")
	f.StringVar(&b.Zone, "zone", "", "time zone for dates and renewals (default: the customer's)")
}

func newWalletCreateCmd(env *cmdenv.Env) *cobra.Command {
	o := fundOptions{body: kind.FundBody{Type: kind.Wallet}}
	c := &cobra.Command{
		Use: "create CUSTOMER AMOUNT", Short: "Create a wallet of prepaid credit",
		Long: `Create a wallet with credit in the customer's currency. Omit --price if the credit is free or was
paid for elsewhere.

` + fundSigners,
		Example: "  creto wallet create Acme 50 --name welcome --priority 1 --expires 2027-01-01\n" +
			"  creto wallet create Acme 500 --price 450 --top-up-below 100 --top-up-to 500\n" +
			"  creto wallet create Acme 100 --price 80 --start 2026-11-01 --renew 1 --rollover 100 --rollover-max 200",
		Args: cmdenv.ExactArgs("CUSTOMER", "AMOUNT"),
		RunE: func(c *cobra.Command, args []string) error { return createFund(c.Context(), env, &o, args[0], args[1]) },
	}
	o.flags(c, "wallet")
	f := c.Flags()
	f.StringVar(&o.price, "price", "", "amount to bill for the credit on the next invoice")
	f.StringVar(&o.start, "start", "", "cover usage from this time (default: all unbilled usage; with --renew, now)")
	f.StringVar(&o.end, "expires", "", "expiry time (default: never)")
	f.StringVar(&o.topUpBelow, "top-up-below", "", "top up automatically when an invoice leaves the balance below this amount")
	f.StringVar(&o.topUpTo, "top-up-to", "", "balance after an automatic top-up")
	return c
}

func newContractCreateCmd(env *cmdenv.Env) *cobra.Command {
	o := fundOptions{body: kind.FundBody{Type: kind.Postpaid}}
	var prepaid bool
	c := &cobra.Command{
		Use: "create CUSTOMER AMOUNT", Short: "Create a spending commitment",
		Long: `Create a commitment to spend an amount within a term. Usage is billed normally, and any shortfall is
billed as a true-up when the term ends. With --prepaid, the next invoice bills the commitment, usage
draws it down, and the remainder expires.

` + fundSigners,
		Example: "  creto contract create Acme 12000 --start 2027-01-01 --end 2028-01-01 --prepaid --price 10000 --overage 5000=1.2 --overage 1.5\n" +
			"  creto contract create Acme 500 --name 'monthly minimum' --start 2027-01-01 --renew 1 --fees",
		Args: cmdenv.ExactArgs("CUSTOMER", "AMOUNT"),
		RunE: func(c *cobra.Command, args []string) error {
			if prepaid {
				o.body.Type, o.price = kind.Prepaid, cmp.Or(o.price, args[1])
			}
			return createFund(c.Context(), env, &o, args[0], args[1])
		},
	}
	o.flags(c, "commitment")
	f := c.Flags()
	f.BoolVar(&prepaid, "prepaid", false, "bill the commitment in advance")
	f.StringVar(&o.price, "price", "", "with --prepaid: price of the commitment (default: AMOUNT)")
	f.StringVar(&o.start, "start", "", "start time (default: now)")
	f.StringVar(&o.end, "end", "", "end time")
	f.StringArrayVar(&o.overage, "overage", nil, "price multiplier for usage above the commitment, as [UP_TO=]FACTOR; repeat for tiers (default 1)")
	return c
}

func createFund(ctx context.Context, env *cmdenv.Env, o *fundOptions, customer, amount string) (err error) {
	b := &o.body
	if b.Customer, err = resolveCustomer(ctx, env, customer); err != nil {
		return err
	}
	if b.ID, err = cmdenv.NewID(); err != nil {
		return err
	}
	if b.Zone == "" {
		loc, err := customerZone(ctx, env, b.Customer)
		if err != nil {
			return err
		}
		if loc != time.UTC {
			b.Zone = loc.String()
		}
	}
	if b.Start, err = o.instant("start", o.start); err != nil {
		return err
	}
	if b.End, err = o.instant("end", o.end); err != nil {
		return err
	}
	b.Meters = slices.Compact(slices.Sorted(slices.Values(b.Meters)))
	return signing.Act(ctx, env, signing.ByActor, func(ctx context.Context, w *signing.Actor) error {
		tenant := w.Tenant()
		r, err := cretov1.NewCustomerServiceClient(w.Client).GetCustomer(ctx, &cretov1.GetCustomerRequest{Tenant: tenant[:], Id: b.Customer[:]})
		if err != nil {
			return err
		}
		if b.Start == 0 && b.Scheduled() {
			b.Start = r.GetRead().GetTimeNs()
		}
		m := moneyReader{currency: r.GetCustomer().GetCurrency()}
		b.Amount, b.Price, b.RolloverMax = m.read("amount", amount), m.read("--price", o.price), m.read("--rollover-max", o.rolloverMax)
		b.TopUpBelow, b.TopUpTo = m.read("--top-up-below", o.topUpBelow), m.read("--top-up-to", o.topUpTo)
		if b.Overage = cmdenv.Map(o.overage, m.tier); m.err != nil {
			return exit.UsageError(m.err)
		}
		return changeFund(ctx, env, w, kind.FundOpen, b.ID, b)
	})
}

// instant reads a date in the fund's zone, or a time. A duration is none: elsewhere it means how long ago, and a wallet would be born expired.
func (o *fundOptions) instant(what, text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	loc, err := time.LoadLocation(o.body.Zone)
	if err != nil {
		return 0, exit.UsageError(fmt.Errorf("--zone: %w", err))
	}
	for _, layout := range []string{time.DateOnly, time.RFC3339Nano} {
		if t, err := time.ParseInLocation(layout, text, loc); err == nil && t.UnixNano() > 0 && time.Unix(0, t.UnixNano()).Equal(t) {
			return t.UnixNano(), nil
		}
	}
	return 0, exit.UsageError(fmt.Errorf("%s %q is not a time between 1970 and 2262", what, text), "use a date or an RFC 3339 time: 2027-01-01 or 2027-01-01T08:00:00Z")
}

// moneyReader reads amounts of a currency, and keeps the first error.
type moneyReader struct {
	currency string
	err      error
}

// read returns an amount in the smallest unit; 0 for none.
func (m *moneyReader) read(what, text string) uint64 {
	n, err := invoicing.ParseMoney(cmp.Or(text, "0"), m.currency)
	if err != nil && m.err == nil {
		m.err = fmt.Errorf("%s: %w", what, err)
	}
	return n
}

// tier reads [UP_TO=]FACTOR.
func (m *moneyReader) tier(text string) kind.OverageTier {
	i := strings.IndexByte(text, '=')
	factor, err := price.Parse(text[i+1:])
	rate, bad := strconv.ParseUint(factor.Mul(price.Int(kind.ListRate)).String(), 10, 32)
	if cmp.Or(err, bad) != nil && m.err == nil {
		m.err = fmt.Errorf("--overage %q is not [UP_TO=]FACTOR, with at most four decimal places", text)
	}
	return kind.OverageTier{UpTo: m.read("--overage", text[:max(i, 0)]), Rate: uint32(rate)}
}
