package money

import (
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
)

var budgetTexts = map[string]string{
	"5USD/day":                    "cost_usd 5000000000 day",
	"5 USD / Month":               "cost_usd 5000000000 month",
	"0.50usd/hour":                "cost_usd 500000000 hour",
	".5EUR/7d":                    "cost_eur 500000000 7d",
	"EUR 1_000/total":             "cost_eur 1000000000000 total",
	"0JPY/24h":                    "cost_jpy 0 24h",
	"1ZWG/week":                   "cost_zwg 1000000000 week",
	"0.000000001000USD/day":       "cost_usd 1 day",
	"9223372036.854775807USD/day": "cost_usd 9223372036854775807 day",

	"9223372036.854775808USD/day": "more than the maximum",
	"0.0000000001USD/day":         "more than 9 decimal places",
	"$5/day":                      "currency symbol",
	"/day":                        "not an amount with a currency", // what a shell leaves of $5/day
	"5/day":                       "not an amount with a currency",
	"USD/day":                     "not an amount with a currency",
	"5,00EUR/day":                 "has a comma",
	"1e3USD/day":                  "not a plain decimal number",
	"5 000USD/day":                "not a plain decimal number",
	"5.USD/day":                   "not a plain decimal number",
	"1.000.000EUR/day":            "not a plain decimal number",
	"-5USD/day":                   "negative",
	"5kUSD/day":                   "not an ISO 4217 code",
	"5UDS/day":                    "not an ISO 4217 code",
	"5USD":                        "period is missing",
	"5USD/days":                   "is not hour, day",
	"5USD/year":                   "is not hour, day",
	"5USD/day/day":                "is not hour, day",
}

func TestParseBudget(t *testing.T) {
	for text, want := range budgetTexts {
		q, err := ParseBudget(text)
		got := fmt.Sprint(q.Meter, " ", q.Limit, " ", q.Period.Span(q.Last))
		if err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %s, %v; want %s", text, got, err, want)
		}
	}
}

func TestCurrency(t *testing.T) {
	for meter, want := range map[string]string{"cost_usd": "USD", "cost_gpu": "", "cost_usdt": "", "usd": ""} {
		if got, ok := Currency(meter); got != want || ok != (want != "") {
			t.Errorf("%s: got %q, %t; want %q", meter, got, ok, want)
		}
	}
}

func FuzzParseBudget(f *testing.F) {
	for text := range budgetTexts {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		q, err := ParseBudget(text)
		if err != nil {
			return
		}
		code, ok := Currency(q.Meter)
		printed := Format(q.Limit, code) + "/" + q.Period.Span(q.Last)
		again, err := ParseBudget(printed)
		if !ok || err != nil || q.Limit > kind.MaxAmount || again.Limit != q.Limit || again.Meter != q.Meter {
			t.Fatalf("%q prints as %q, which reads as %+v, %v", text, printed, again, err)
		}
	})
}
