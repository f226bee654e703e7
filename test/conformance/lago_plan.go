package conformance

import (
	"fmt"

	"github.com/creto-systems/creto/meter/price"
)

// lagoOthers are Lago's models that are no charges: rounding, minimums, progressive billing and top-ups.
var lagoOthers = map[string]func(c *Case) (answer, error){
	"aggregation_rounding":         rounding,
	"spending_minimum_true_up":     shortfall,
	"minimum_commitment_true_up":   shortfall,
	"minimum_commitment_proration": prorated,
	"flat_fee_proration":           prorated,
	"progressive_billing":          progressive,
	"progressive_billing_final":    progressiveFinal,
	"wallet_topup_rounding":        topUp,
}

// share takes the part of an amount that the case's days are of their period, if it has any.
func share(d price.Decimal, f *fields) price.Decimal {
	if !f.has("days") {
		return d
	}
	return price.Prorate(d, f.int("days"), f.int("period_days"))
}

// shortfall is what is missing from a minimum of one charge or a whole plan.
func shortfall(c *Case) (answer, error) {
	floor := c.params.money("min_amount", "commitment")
	if floor == nil {
		return answer{}, fmt.Errorf("no minimum")
	}
	spent := price.Sum(c.usage.numbers("fees")...).Add(sumCents(c.usage.numbers("fees_cents")))
	if used := c.usage.money("used_amount"); used != nil {
		spent = spent.Add(*used)
	}
	return sumOf(newBook(), price.Shortfall(share(share(*floor, c.params), c.usage), spent))
}

// prorated is a fee or commitment of a plan for some days of its interval, with tax if there is any.
func prorated(c *Case) (answer, error) {
	c.params.text("interval") // the days say how long it is
	full := c.params.money("amount", "commitment")
	if full == nil {
		return answer{}, fmt.Errorf("no amount")
	}
	book := newBook()
	fee := share(*full, c.usage)
	if rate := c.params.maybe("tax_rate"); rate != nil {
		tax := book.Taxes(fee, []price.Tax{{Name: "tax", Percent: *rate}})
		fee = book.Round(fee).Add(tax[0])
	}
	return sumOf(book, fee)
}

// progressive is the invoice, if any, that usage causes by reaching a threshold.
func progressive(c *Case) (answer, error) {
	ch, err := lagoCharge(c.params, "standard")
	if err != nil {
		return answer{}, err
	}
	var t price.Thresholds
	for _, s := range c.params.numbers("thresholds_cents") {
		t.Steps = append(t.Steps, cents(s))
	}
	t.Every = c.params.money("recurring_threshold")
	book := newBook()
	key := c.usage.first("lifetime_units_after_event", "units")
	spent, err := book.Price(ch, price.Total(c.usage.number(key)), price.Ended)
	if err != nil {
		return answer{}, err
	}
	return sumOf(book, t.Due(spent.Exact, c.usage.number("already_invoiced")))
}

// progressiveFinal is a period's last invoice: everything, less what was invoiced on the way.
func progressiveFinal(c *Case) (answer, error) {
	due := sumCents(c.params.numbers("plan_fee_cents")).Add(sumCents(c.usage.numbers("usage_fees_cents"))).
		Add(sumCents(c.usage.numbers("period_fees_cents")))
	return sumOf(newBook(), price.Shortfall(due, sumCents(c.usage.numbers("progressive_credit_cents"))))
}

// topUp is an amount paid for credits, in a currency with so many places.
func topUp(c *Case) (answer, error) {
	book := newBook()
	book.Places = c.params.count("currency_exponent")
	paid := c.usage.number("paid_credits")
	if r := c.params.maybe("rate_amount"); r != nil {
		paid = paid.Mul(*r)
	}
	return sumOf(book, paid)
}
