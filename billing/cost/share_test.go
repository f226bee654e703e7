package cost

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

func (f *firm) parse(id, charges string) *price.Book {
	f.T.Helper()
	book, err := price.ParseBook(fmt.Appendf(nil, `{"id":%q,"currency":"USD","effective":"2026-01-01T00:00:00Z","charges":[%s]}`, id, charges))
	if err != nil {
		f.T.Fatal(err)
	}
	return book
}

// addBook approves a version of a book of costs that holds from a time, and returns its hash.
func (f *firm) addBook(id string, from int64, charges string) nhi.Digest {
	f.T.Helper()
	book := f.parse(id, charges)
	book.Effective = time.Unix(0, from).UTC().Truncate(time.Second)
	body := kind.BookBody{SHA256: book.Hash(), ID: id, Currency: "USD", Effective: book.Effective.UnixNano()}
	f.do(kind.BookPropose, body)
	f.do(kind.BookStore, kind.BookTextBody{SHA256: body.SHA256, Parts: 1, Text: book.Canonical()})
	f.Submit(f.Event(f.Authority, kind.BookMark, kind.MarkBody{SHA256: body.SHA256, ID: id})) // refused below level.BookKinds
	f.Accepted(f.Submit(f.Event(f.ada, kind.BookActivate, body))...)
	return body.SHA256
}

// wantCharges checks a query's total and charges: from a scan, from rollups and from a cache.
func (f *firm) wantCharges(cache *Cache, q Question, want string) {
	f.T.Helper()
	for _, q.Options = range []Options{{}, {Rollups: f.rollups}, {Rollups: f.rollups}, {Cache: cache}} {
		f.read(func(s *ledger.Snapshot, t ledger.Tenant) {
			var got string
			if a, err := Query(f.T.Context(), s, t, q, f.Now); err != nil {
				got = err.Error()
			} else {
				got = a.Amount.String()
				for _, c := range a.Charges {
					if got += " " + c.Meter + "=" + c.Amount.String(); c.lacksPrice() {
						got += "!" + c.Units.String()
					}
				}
			}
			if got != want && !(strings.HasPrefix(want, "several") && strings.HasPrefix(got, want)) {
				f.T.Errorf("rollups %t, cache %t: got %q, want %q", q.Rollups != nil, q.Cache != nil, got, want)
			}
		})
	}
}

const (
	mailCharge = `{"id":"mail","meter":"messages","tiers":[{"price":"2"}]}`
	diskCharge = `{"id":"disk","meter":"disk","tiers":[{"price":"5"}]}`
	dollar     = 1_000_000_000
)

func TestCostBooksAddUp(t *testing.T) {
	f, cache := newFirm(t), new(Cache)
	f.addBook("a", ledgertest.Start.UnixNano(), mailCharge)
	f.report("messages", 1)
	f.report("disk", 7) // before its book
	f.goTo(time.January, 2)
	f.addBook("z", f.Now, diskCharge)
	f.report("disk", 1)
	f.report("pings", 3)
	f.wantCharges(cache, Question{}, "7 messages=2 disk=0!7 disk=5 pings=0!3")
	f.report("messages", 1)
	f.report("disk", 1)
	f.wantCharges(cache, Question{}, "14 messages=4 disk=0!7 disk=10 pings=0!3")
	f.wantCharges(cache, Question{BookID: "a"}, "4 messages=4 pings=0!3")
	f.wantCharges(cache, Question{BookID: "z"}, "10 disk=0!7 disk=10 pings=0!3")

	// A meter can move to another book.
	f.goTo(time.January, 3)
	f.addBook("a", f.Now, mailCharge+","+diskCharge)
	f.addBook("z", f.Now, `{"id":"tape","meter":"tape","tiers":[{"price":"1"}]}`)
	f.report("disk", 1)
	f.wantCharges(cache, Question{From: time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC).UnixNano()}, "17 messages=2 disk=15 pings=0!3")

	f.addBook("twice", ledgertest.Start.UnixNano(), mailCharge)
	f.wantCharges(cache, Question{}, `several price books are in force for meter messages ("a", "twice")`)
}

func TestReportedMoneyIsACost(t *testing.T) {
	f, cache := newFirm(t), new(Cache)
	f.addBook("a", ledgertest.Start.UnixNano(), mailCharge)
	f.addBook("z", ledgertest.Start.UnixNano(), diskCharge)
	both := func(money uint64, meter string) {
		body := kind.UsageBody{Quantities: []verify.Quantity{{Meter: "cost_usd", N: money}, {Meter: meter, N: 1}}}
		f.Accepted(f.Submit(f.Under(f.link, f.bot, kind.Usage, f.own, body))...)
	}
	f.report("cost_usd", 7*dollar)
	f.wantCharges(cache, Question{}, "7 cost_usd=7")

	// An event costs the larger of its price and its money, as on a budget.
	both(1*dollar, "messages")
	both(8*dollar, "disk")
	f.wantCharges(cache, Question{}, "17 messages=2 cost_usd=10 disk=5")
	f.do(kind.Reverse, kind.ReverseBody{Index: f.report("cost_usd", dollar), Reason: "wrong"})
	f.report("cost_eur", 4*dollar)
	f.wantCharges(cache, Question{}, "17 messages=2 cost_eur=0!4000000000 cost_usd=10 disk=5")
	f.wantStatement(monthOf(time.January),
		"2026-01-01 data ada bot 0 0 0 2 USD", "2026-01-01 data ada bot 0 0 0 4 EUR", "2026-01-01 data ada bot 0 0 0 15 USD")

	sales := f.parse("sales", mailCharge)
	sales.Kind = price.Sales
	f.wantCharges(cache, Question{Book: sales}, "2 messages=2 disk=0!1")
}
