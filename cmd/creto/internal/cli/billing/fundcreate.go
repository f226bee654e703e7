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

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/internal/invoicing"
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
	f.StringVar(&b.Name, "name", name, "what invoices call it; stays on the ledger for ever, so name no people")
	f.Uint8Var(&b.Priority, "priority", 50, "lower ones are drawn first")
	f.StringArrayVar(&b.Meters, "meter", nil, "only charges of this meter draw on it; repeat it (default: all usage)")
	f.BoolVar(&b.Fees, "fees", false, "fees draw on it, too")
	f.Uint8Var(&b.Months, "renew", 0, "begin a new term with the same amount and price every so many `months`")
	f.Uint8Var(&b.Rollover, "rollover", 0, "`percent` of unused credit that the next term keeps")
	f.StringVar(&o.rolloverMax, "rollover-max", "", "the most that the next term keeps")
	f.StringVar(&b.Zone, "zone", "", "time zone of its dates and months (default UTC)")
}

func newWalletCreateCmd(env *cmdenv.Env) *cobra.Command {
	o := fundOptions{body: kind.FundBody{Type: kind.Wallet}}
	c := &cobra.Command{
		Use: "create CUSTOMER AMOUNT", Short: "Give or sell credit to a customer",
		Long: "Give or sell credit to a customer, in its currency. Without --price nothing is billed for it: it is a gift, or was paid for elsewhere.\n\n" + fundSigners,
		Example: "  creto wallet create CUSTOMER 50 --name 'welcome credit' --priority 1 --expires 2027-01-01\n" +
			"  creto wallet create CUSTOMER 500 --price 450 --top-up-below 100 --top-up-to 500\n" +
			"  creto wallet create CUSTOMER 100 --price 80 --start 2026-11-01 --renew 1 --rollover 100 --rollover-max 200",
		Args: cmdenv.ExactArgs("CUSTOMER", "AMOUNT"),
		RunE: func(c *cobra.Command, args []string) error { return createFund(c.Context(), env, &o, args[0], args[1]) },
	}
	o.flags(c, "wallet")
	f := c.Flags()
	f.StringVar(&o.price, "price", "", "what the next invoice bills for the credit")
	f.StringVar(&o.start, "start", "", "it pays for usage from this time on (default: for all that is not billed yet; with --renew, now)")
	f.StringVar(&o.end, "expires", "", "it pays for usage before this time (default: never expires)")
	f.StringVar(&o.topUpBelow, "top-up-below", "", "an invoice that leaves less than this sells more credit")
	f.StringVar(&o.topUpTo, "top-up-to", "", "the balance that such an invoice restores")
	return c
}

func newContractCreateCmd(env *cmdenv.Env) *cobra.Command {
	o := fundOptions{body: kind.FundBody{Type: kind.Postpaid}}
	var prepaid bool
	c := &cobra.Command{
		Use: "create CUSTOMER AMOUNT", Short: "Let a customer commit to spend an amount",
		Long: "Let a customer commit to spend an amount within a term. Usage is billed as it comes, and what is missing at the end as a true-up. With --prepaid\n" +
			"the next invoice bills the commitment, usage draws on it, and what is left at the end expires.\n\n" + fundSigners,
		Example: "  creto contract create CUSTOMER 12000 --start 2027-01-01 --end 2028-01-01 --prepaid --price 10000 --overage 5000=1.2 --overage 1.5\n" +
			"  creto contract create CUSTOMER 500 --name 'monthly minimum' --start 2027-01-01 --renew 1 --fees",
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
	f.StringVar(&o.price, "price", "", "with --prepaid: what is billed for it (default: its amount)")
	f.StringVar(&o.start, "start", "", "when it starts (default: now)")
	f.StringVar(&o.end, "end", "", "when it ends")
	f.StringArrayVar(&o.overage, "overage", nil, "[UP_TO=]FACTOR on the price of what exceeds the commitment; repeat it for tiers (default 1)")
	return c
}

func createFund(ctx context.Context, env *cmdenv.Env, o *fundOptions, customer, amount string) (err error) {
	b := &o.body
	if b.Customer, err = cmdenv.ParseID("customer", customer); err != nil {
		return err
	}
	if b.ID, err = cmdenv.NewID(); err != nil {
		return err
	}
	if b.Start, err = o.instant("start", o.start); err != nil {
		return err
	}
	if b.End, err = o.instant("end", o.end); err != nil {
		return err
	}
	b.Meters = slices.Compact(slices.Sorted(slices.Values(b.Meters)))
	return env.Act(ctx, cmdenv.ByActor, func(ctx context.Context, w *cmdenv.Actor) error {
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
			return cmdenv.UsageError(m.err)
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
		return 0, cmdenv.UsageError(fmt.Errorf("--zone: %w", err))
	}
	for _, layout := range []string{time.DateOnly, time.RFC3339Nano} {
		if t, err := time.ParseInLocation(layout, text, loc); err == nil && t.UnixNano() > 0 && time.Unix(0, t.UnixNano()).Equal(t) {
			return t.UnixNano(), nil
		}
	}
	return 0, cmdenv.UsageError(fmt.Errorf("the %s %q is no time between 1970 and 2262", what, text), "2027-01-01, or 2027-01-01T08:00:00Z")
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
