package cost

import (
	"fmt"
	"testing"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// list approves a version from now on that has claude-opus-5 at 0.01, and claude-opus-6 if it has a price.
func (f *firm) list(newPrice string) {
	f.T.Helper()
	models := `{"names":["claude-opus-5"],"rates":[{"prices":{"llm_tokens_input":"0.01"}}]}`
	if newPrice != "" {
		models += fmt.Sprintf(`,{"names":["claude-opus-6"],"rates":[{"prices":{"llm_tokens_input":%q}}]}`, newPrice)
	}
	now := time.Unix(0, f.Now).UTC().Truncate(time.Second)
	book, err := price.ParseBook(fmt.Appendf(nil, `{"id":"b","currency":"USD","effective":%q,"charges":[],
		"model_table":{"models":[%s],"families":[{"newest":"claude-opus-5","factor":"2"}]}}`, now.Format(time.RFC3339), models))
	if err != nil {
		f.T.Fatal(err)
	}
	f.book = book.Hash()
	body := kind.BookBody{SHA256: f.book, ID: "b", Currency: "USD", Effective: now.UnixNano()}
	f.do(kind.BookPropose, body)
	f.do(kind.BookStore, kind.BookTextBody{SHA256: f.book, Parts: 1, Text: book.Canonical()})
	f.Accepted(f.Submit(f.Event(f.ada, kind.BookActivate, body))...)
}

func TestRealPriceReplacesTheEstimateFromTheFirstCall(t *testing.T) {
	f := newFirm(t)
	on := func(month time.Month, day int, do func()) {
		f.goTo(month, day)
		do()
	}
	call := func() {
		f.relay(kind.CallSettle, kind.CallSettleBody{
			Call: f.reserve(), Cost: 1, Dims: map[string]string{kind.DimModel: "claude-opus-6"}, Quantities: map[string]uint64{kind.TokensInput: 100},
		})
	}
	on(time.January, 2, func() { f.list("") })
	on(time.January, 30, call)
	on(time.February, 1, func() { f.list("") }) // another version without the model
	on(time.February, 2, call)
	january := "2026-01-30 data ada bot main claude-opus-6 100 0 0 2 USD"
	f.wantStatement(monthOf(time.January), january)

	on(time.February, 3, func() { f.list("0.015") })
	on(time.February, 4, func() { f.list("0.05") }) // a later change of the price is not backdated
	on(time.February, 5, call)
	f.wantStatement(monthOf(time.January), january) // a closed month stays, and the next one corrects it
	f.wantStatement(monthOf(time.February),
		"2026-02-02 data ada bot main claude-opus-6 100 0 0 1.5 USD",
		"2026-02-03 data ada bot main claude-opus-6 0 0 0 -0.5 USD adjustment 2026-01-30",
		"2026-02-05 data ada bot main claude-opus-6 100 0 0 5 USD")
	cost := monthOf(time.January)
	f.wantAccounts(cost, "=1.5/1 data=1.5/1 own=1.5/1 restated=true")
}
