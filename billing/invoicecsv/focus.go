package invoicecsv

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// focusColumns is the header. Programs read columns by position, so new ones go at the end.
var focusColumns = []string{
	"BilledCost", "EffectiveCost", "ListCost", "ContractedCost", "BillingCurrency",
	"BillingPeriodStart", "BillingPeriodEnd", "ChargePeriodStart", "ChargePeriodEnd",
	"ChargeCategory", "ChargeDescription", "InvoiceId", "InvoiceIssuerName", "ServiceName", "SkuId", "SubAccountId",
	"ConsumedQuantity", "ConsumedUnit", "PricingQuantity", "PricingUnit", "x_Agent", "x_DelegationLink", "x_PriceBook",
	"BillingAccountId", "BillingAccountName", "ChargeClass", "ProviderName", "PublisherName", "ServiceCategory",
	"SkuPriceId", "SubAccountName",
}

// Values of ChargeCategory.
const (
	usage      = "Usage"
	purchase   = "Purchase"
	tax        = "Tax"
	credit     = "Credit"
	adjustment = "Adjustment"
)

// A charge is what differs between the rows of one invoice.
type charge struct {
	book string // empty: the invoice's

	category, class      string
	description, service string
	sku                  string
	billed, effective    string
	from, to             string // empty: the invoice's period
	quantity, unit       string
	share                invoice.Share
}

// WriteFOCUS writes an invoice as a dataset of the FinOps Open Cost and Usage Specification 1.2.
// The BilledCost column adds up to the invoice's total.
func WriteFOCUS(w io.Writer, inv *invoice.Invoice) error {
	d := &dataset{inv: inv}
	d.addFees()
	d.addUsage()
	d.addLines()
	d.addUnusedCredit()
	d.addRounding()
	d.addTaxes()

	account := inv.Tenant
	if inv.Terms != nil {
		account = cmp.Or(inv.Terms.Customer, account)
	}
	issuer, provider := inv.Tenant, inv.Tenant
	if name := firstLine(inv.Details.Seller); name != "" {
		issuer, provider = inv.Details.Seller, name
	}
	buyer := cmp.Or(firstLine(inv.Details.Buyer), account)
	start, end := d.period(inv.From, inv.To)

	records := [][]string{focusColumns}
	for _, c := range d.charges {
		from, to := d.period(cmp.Or(c.from, inv.From), cmp.Or(c.to, inv.To))
		var consumed, consumedUnit string
		if c.category == usage {
			consumed, consumedUnit = c.quantity, c.unit
		}
		records = append(records, []string{
			c.billed, c.effective, c.billed, c.billed, text(inv.Currency),
			start, end, from, to,
			c.category, text(c.description), text(inv.Details.Number), text(issuer), text(c.service), text(c.sku), text(c.share.Account),
			consumed, text(consumedUnit), c.quantity, text(c.unit), text(c.share.Agent), text(c.share.Link), text(cmp.Or(c.book, inv.Book.SHA256)),
			text(account), text(buyer), c.class, text(provider), text(provider), serviceCategory(c.service),
			text(c.sku), text(c.share.Account),
		})
	}
	if d.err != nil {
		return d.err
	}
	return csv.NewWriter(w).WriteAll(records)
}

// A dataset collects the charges of an invoice.
type dataset struct {
	inv               *invoice.Invoice
	charges           []charge
	billed, effective price.Decimal // sums of the charges
	err               error         // the first value that cannot be read
}

func (d *dataset) number(what, value string) price.Decimal {
	n, err := price.ParseAmount(value)
	if err != nil && d.err == nil {
		d.err = fmt.Errorf("%q: %q is not a number", what, value)
	}
	return n
}

// period returns the smallest period in whole seconds of UTC that contains the given one.
func (d *dataset) period(from, to string) (start, end string) {
	format := func(value string, add time.Duration) string {
		t, err := time.Parse(time.RFC3339Nano, value)
		if err != nil && d.err == nil {
			d.err = fmt.Errorf("period: %q is not an RFC 3339 time", value)
		}
		return t.Add(add).UTC().Format(time.RFC3339)
	}
	return format(from, 0), format(to, time.Second-1)
}

// add adds a charge. Unless it has an effective cost, that is its billed cost.
func (d *dataset) add(c charge) {
	c.effective = cmp.Or(c.effective, c.billed)
	d.billed = d.billed.Add(d.number(c.description, c.billed))
	d.effective = d.effective.Add(d.number(c.description, c.effective))
	if c.category == purchase && c.quantity == "" {
		c.quantity, c.unit = "1", "Units"
	}
	d.charges = append(d.charges, c)
}

func (d *dataset) addFees() {
	for _, f := range fees(d.inv) {
		c := charge{category: purchase, description: f.Name, sku: f.Name, service: cmp.Or(f.Plan, f.Name), billed: f.Amount, from: f.From, to: f.To}
		switch {
		case invoicing.IsAdjustment(f):
			c.category, c.class = adjustment, "Correction"
		case f.Subscription == "" && strings.HasPrefix(f.Name, invoice.IncludedCorrection):
			c.category = adjustment
		case f.Days != f.Of:
			c.quantity, c.unit = strconv.Itoa(f.Days), "Days"
		}
		d.add(c)
	}
}

func (d *dataset) addUsage() {
	for _, i := range d.inv.Items {
		for _, s := range i.Shares {
			d.number(i.Charge, s.Units)
			d.add(charge{
				category: usage, description: i.Charge, sku: i.Charge, service: i.Meter,
				billed: s.Amount, quantity: s.Units, unit: cmp.Or(i.Unit, i.Meter), share: s, book: i.Book,
			})
		}
	}
}

func (d *dataset) addLines() {
	for _, l := range d.inv.Lines {
		c := charge{category: adjustment, description: l.Title(), sku: l.Title(), service: l.Name, billed: l.Amount}
		switch l.Kind {
		case invoice.LineDiscount:
			c.category = credit
		case invoice.LineRestated:
			c.class = "Correction"
		case invoice.LineTrueUp:
			c.category = purchase
		case invoice.LinePurchase: // a prepayment takes effect when it is used
			c.category, c.effective = purchase, "0"
		case invoice.LineCredit: // only the part that was not paid for lowers the effective cost
			c.category = credit
			amount := d.number(c.description, l.Amount)
			if paid := d.paidFor(l.Fund, amount); !paid.IsZero() {
				c.effective = amount.Sub(paid).String()
			}
		}
		d.add(c)
	}
}

// paidFor returns what the customer paid for an amount of a fund's credit, by the fund's terms.
func (d *dataset) paidFor(fund string, amount price.Decimal) price.Decimal {
	if d.inv.Terms != nil {
		for _, f := range d.inv.Terms.Funds {
			switch {
			case f.ID != fund:
			case !f.TopUpTo.IsZero(): // automatic top-ups are sold at face value
				return amount
			case !f.Amount.IsZero():
				return amount.Mul(f.Price).Quo(f.Amount).Round(d.places(), price.HalfUp)
			}
		}
	}
	return price.Decimal{}
}

func (d *dataset) places() int {
	_, fraction, _ := strings.Cut(d.inv.Net, ".")
	return len(fraction)
}

// addUnusedCredit adds the effective cost of paid credit that moved without a line on the invoice:
// it expired, or a correction returned it.
func (d *dataset) addUnusedCredit() {
	for _, b := range d.inv.Balances {
		if b.Type == kind.Postpaid.String() {
			continue
		}
		moved := b.Drawn.Add(b.Expired).Sub(b.Returned)
		if i := slices.IndexFunc(d.inv.Lines, func(l invoice.Line) bool { return l.Kind == invoice.LineCredit && l.Fund == b.Fund }); i >= 0 {
			moved = moved.Add(d.number(b.Name, d.inv.Lines[i].Amount))
		}
		if paid := d.paidFor(b.Fund, moved); !paid.IsZero() {
			d.add(charge{category: adjustment, description: b.Name + ": credit expired or returned", service: b.Name, billed: "0", effective: paid.String()})
		}
	}
}

// addRounding adds the difference between the exact amounts and the rounded net amount.
func (d *dataset) addRounding() {
	if rest := d.number("net", d.inv.Net).Sub(d.billed); !rest.IsZero() {
		d.add(charge{category: adjustment, description: "Rounding", service: "Rounding", billed: rest.String()})
	}
}

func (d *dataset) addTaxes() {
	billed, effective := d.billed, d.effective
	for _, t := range d.inv.Taxes {
		c := charge{category: tax, description: t.Name + t.Note(), service: t.Name, billed: t.Amount}
		if !effective.Equal(billed) && t.Invoice == "" {
			base := effective
			if t.Base != "" {
				base = effective.Sub(billed).Add(d.number(t.Name, t.Base))
			}
			c.effective = base.Mul(d.number(t.Name, t.Percent)).QuoRound(price.Int(100), d.places(), price.HalfUp).String()
		}
		d.add(c)
	}
}

// serviceCategories maps prefixes of the standard meters' names to values of ServiceCategory.
var serviceCategories = []struct {
	category string
	prefixes []string
}{
	{"AI and Machine Learning", []string{"llm_", "llm.", "embedding_", "audio_seconds", "images", "tool_calls"}},
	{"Compute", []string{"sandbox_", "gpu_", "memory_"}},
	{"Networking", []string{"egress_"}},
}

func serviceCategory(service string) string {
	for _, c := range serviceCategories {
		if slices.ContainsFunc(c.prefixes, func(prefix string) bool { return strings.HasPrefix(service, prefix) }) {
			return c.category
		}
	}
	return "Other"
}

// firstLine returns the name in a name and address.
func firstLine(s string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(s), "\n")
	return strings.TrimSpace(line)
}
