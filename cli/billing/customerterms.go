package billing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/receivables"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

const termsHelp = `Every new invoice applies the customer's terms: discounts, tax rates and days to pay. A discount
replaces one with the same name from its start on, and NAME=none ends it then. Dates are in the
customer's time zone. The names of discounts and taxes are stored permanently, so omit personal data.
Only the tenant's authority and people with the billing or tenant-admin role can set terms.`

// termsFlags change a customer's stored terms.
type termsFlags struct {
	set              *pflag.FlagSet
	discounts, taxes []string
	from, until      string
	daysToPay        uint16
}

func (t *termsFlags) register(c *cobra.Command) {
	t.set = pflag.NewFlagSet("terms", pflag.ContinueOnError)
	t.set.StringArrayVar(&t.discounts, "discount", nil, "discount on fees and usage: NAME=PERCENT%, NAME=AMOUNT per month, or NAME=none (repeatable)")
	t.set.StringVar(&t.from, "discount-from", "", "first `date` of the discounts (default: the start of this month)")
	t.set.StringVar(&t.until, "discount-until", "", "`date` on which the discounts no longer apply (default: no end)")
	t.set.StringArrayVar(&t.taxes, "tax", nil, "tax as NAME=PERCENT, such as VAT=19, or none (repeatable; replaces all stored rates)")
	t.set.Uint16Var(&t.daysToPay, "days-to-pay", 0, "`days` from an invoice's date to its due date")
	c.Flags().AddFlagSet(t.set)
}

// given reports whether any of the flags is set.
func (t *termsFlags) given() (changed bool) {
	t.set.VisitAll(func(f *pflag.Flag) { changed = changed || f.Changed })
	return changed
}

// next returns the version that follows a customer's terms, or nil if no flag is set.
func (t *termsFlags) next(ctx context.Context, env *cmdenv.Env, w *signing.Actor, c *kind.CustomerBody, old *kind.TermsBody) (*kind.TermsBody, error) {
	if !t.given() {
		return nil, nil
	}
	b := *old
	b.Version++
	if len(t.taxes) > 0 {
		rates, err := parseTaxes(t.taxes)
		if err != nil {
			return nil, err
		}
		b.Taxes, b.NoTax = nil, len(rates) == 0
		for _, r := range rates {
			b.Taxes = append(b.Taxes, kind.TaxRate{Name: r.Name, Percent: r.Percent.String()})
		}
	}
	if t.set.Changed("days-to-pay") {
		b.DaysToPay = &t.daysToPay
	}
	if len(t.discounts) == 0 && t.from+t.until != "" {
		return nil, exit.UsageError(errors.New("--discount-from and --discount-until require --discount"), "to end a discount, pass --discount NAME=none --discount-from DATE")
	}
	if len(t.discounts) > 0 {
		from, until, err := t.dates(ctx, w, c.Zone)
		if err != nil {
			return nil, err
		}
		if b.Discounts, err = changeDiscounts(old.Discounts, t.discounts, c.Currency, from, until); err != nil {
			return nil, err
		}
		if err := warnOfInvoiced(ctx, env, w, c, from); err != nil {
			return nil, err
		}
	}
	if err := b.Check(); err != nil {
		return nil, exit.UsageError(err)
	}
	return &b, nil
}

// dates returns the start and the end of the discounts, in ns. The end is 0 if there is none.
func (t *termsFlags) dates(ctx context.Context, w *signing.Actor, zone string) (from, until int64, _ error) {
	loc, err := invoicing.BillingZone(ctx, w.Client, w.Tenant(), zone)
	if err != nil {
		return 0, 0, invoiceError(err)
	}
	now, err := clusterTime(ctx, w.Client)
	if err != nil {
		return 0, 0, err
	}
	parse := func(flag, text string, unset int64) (int64, error) {
		if text == "" {
			return unset, nil
		}
		for _, layout := range []string{time.DateOnly, "2006-01"} {
			if day, err := time.ParseInLocation(layout, text, loc); err == nil && day.Year() > 1970 && day.Year() < 2262 {
				return day.UnixNano(), nil
			}
		}
		return 0, exit.UsageError(fmt.Errorf("%s %q is not a date such as 2027-01-15", flag, text))
	}
	month, _ := invoice.Month(now.In(loc))
	if from, err = parse("--discount-from", t.from, month.UnixNano()); err != nil {
		return 0, 0, err
	}
	until, err = parse("--discount-until", t.until, 0)
	return from, until, err
}

// changeDiscounts applies the values of --discount. Each ends the discounts with its name at from.
func changeDiscounts(list []kind.Discount, values []string, currency string, from, until int64) ([]kind.Discount, error) {
	for _, text := range values {
		var added []kind.Discount
		name, ends := strings.CutSuffix(text, "=none")
		switch {
		case !ends:
			d, err := parseStoredDiscount(text, currency)
			if err != nil {
				return nil, err
			}
			d.From, d.Until = from, until
			name, added = d.Name, []kind.Discount{d}
		case until != 0:
			return nil, exit.UsageError(fmt.Errorf("--discount %q cannot be used with --discount-until", text), "pass the day on which it ends as --discount-from")
		case !slices.ContainsFunc(list, func(d kind.Discount) bool { return d.Name == name }):
			return nil, exit.LocalError(fmt.Errorf("the customer has no discount named %q", name), "`creto customer show` lists its discounts")
		}
		position := len(list) // a changed discount keeps its place in the order
		for i := range list {
			if list[i].Name == name {
				position = i + 1
			}
		}
		list = slices.Concat(endDiscount(list[:position], name, from), added, list[position:])
	}
	return list, nil
}

// endDiscount returns a copy of a list in which no discount with a name applies from a time on.
func endDiscount(list []kind.Discount, name string, at int64) (kept []kind.Discount) {
	for _, d := range list {
		if d.Name == name && (d.Until == 0 || d.Until > at) {
			d.Until = at
		}
		if d.Name != name || d.From < at {
			kept = append(kept, d)
		}
	}
	return kept
}

func parseStoredDiscount(text, currency string) (kind.Discount, error) {
	parsed, err := parseDiscounts([]string{text})
	if err != nil {
		return kind.Discount{}, err
	}
	d := parsed[0]
	if !d.Percent.IsZero() {
		return kind.Discount{Name: d.Name, Percent: d.Percent.String()}, nil
	}
	if _, err := invoicing.ParseMoney(d.Amount.String(), currency); err != nil {
		return kind.Discount{}, exit.UsageError(fmt.Errorf("--discount %q: %w", text, err))
	}
	return kind.Discount{Name: d.Name, Amount: d.Amount.String()}, nil
}

// warnOfInvoiced names the invoices that a change of discounts from a time on does not reach.
func warnOfInvoiced(ctx context.Context, env *cmdenv.Env, w *signing.Actor, c *kind.CustomerBody, from int64) error {
	tenant := w.Tenant()
	records, _, err := receivables.Read(ctx, w.Client, tenant[:], c.ID[:])
	for _, i := range records {
		if i.GetState() != "void" && i.GetToNs() > from {
			env.Infof("warning: invoice %s keeps its discounts; to change them, void it and bill its period again", i.GetNumber())
		}
	}
	return err
}

// signTerms stores a customer's terms. It does nothing for nil.
func signTerms(ctx context.Context, w *signing.Actor, terms *kind.TermsBody) error {
	if terms == nil {
		return nil
	}
	body, err := terms.Encode()
	if err == nil {
		_, err = w.Do(ctx, kind.CustomerTerms, body, creto.WithAccount(w.Tenant()))
	}
	return err
}

// customerDetail is a single customer, with its stored terms. JSON names are a contract.
type customerDetail struct {
	customerView
	Discounts []discountView `json:"discounts,omitempty"`
	Taxes     []taxView      `json:"taxes,omitempty"`
	NoTax     bool           `json:"no_tax,omitempty"`
	DaysToPay *uint16        `json:"days_to_pay,omitempty"`
}

type discountView struct {
	Name    string `json:"name"`
	Percent string `json:"percent,omitempty"`
	Amount  string `json:"amount,omitempty"` // per month
	From    string `json:"from"`             // a date in the customer's zone
	Until   string `json:"until,omitempty"`  // exclusive
}

// String is the line in a table.
func (d discountView) String() string {
	text := fmt.Sprintf("%s: %s%% from %s", d.Name, d.Percent, d.From)
	if d.Percent == "" {
		text = fmt.Sprintf("%s: %s per month from %s", d.Name, d.Amount, d.From)
	}
	if d.Until != "" {
		text += " until " + d.Until
	}
	return text
}

type taxView struct {
	Name    string `json:"name"`
	Percent string `json:"percent"`
}

// String is the line in a table.
func (t taxView) String() string { return t.Name + ": " + t.Percent + "%" }

// printWithTerms prints a customer with its terms, which can be nil.
func printWithTerms(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID, c customerView, b *kind.TermsBody) error {
	b = cmp.Or(b, new(kind.TermsBody))
	v := customerDetail{customerView: c, NoTax: b.NoTax, DaysToPay: b.DaysToPay, Taxes: cmdenv.Map(b.Taxes, func(t kind.TaxRate) taxView { return taxView(t) })}
	if len(b.Discounts) == 0 {
		return env.PrintObject(v)
	}
	loc, err := invoicing.BillingZone(ctx, cl, tenant, v.Zone)
	if err != nil {
		return invoiceError(err)
	}
	date := func(ns int64) string { return time.Unix(0, ns).In(loc).Format(time.DateOnly) }
	for _, d := range b.Discounts {
		row := discountView{Name: d.Name, Percent: d.Percent, Amount: d.Amount, From: date(d.From)}
		if d.Until != 0 {
			row.Until = date(d.Until)
		}
		v.Discounts = append(v.Discounts, row)
	}
	return env.PrintObject(v)
}
