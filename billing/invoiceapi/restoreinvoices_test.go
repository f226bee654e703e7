package invoiceapi

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// seller makes random usage, billing records and invoices, one step every 12 hours. Two sellers with
// the same seed do the same at the same times, also if one of them is restored in between.
type seller struct {
	*disaster
	random    *rand.Rand
	customers []nhi.ID
	plans     map[nhi.ID]bool
	wallets   map[nhi.ID]bool
	usage     []ledgertest.Signed // that is not reversed
	invoices  []*invoice.Invoice
	numbers   map[string]bool   // of all clusters
	terms     map[nhi.ID]uint32 // versions
}

func newSeller(t *testing.T, seed uint64) *seller {
	s := &seller{
		disaster: newDisaster(t), random: rand.New(rand.NewPCG(seed, 121)),
		plans: make(map[nhi.ID]bool), wallets: make(map[nhi.ID]bool), numbers: make(map[string]bool), terms: make(map[nhi.ID]uint32),
	}
	s.customers = []nhi.ID{s.acme}
	s.setPrice("2026-01-01", 4)
	s.do(kind.PlanSet, kind.PlanBody{
		Name: "plus", Version: 1, Currency: "EUR", Months: 1, Fees: []kind.Fee{{Name: "base", Amount: 6200}}, Included: []kind.Included{{Meter: "units", Amount: 20}},
	})
	return s
}

func (s *seller) setPrice(from string, price int) {
	s.activate(fmt.Sprintf("id: standard\ncurrency: EUR\neffective: %s\ncharges:\n  - {id: units, meter: units, tiers: [{up_to: 30, price: %d}, {price: 1}]}\n", from, price))
}

func (s *seller) takeNumber(number string) {
	if s.numbers[number] {
		s.t.Errorf("got the number %s twice", number)
	}
	s.numbers[number] = true
}

// run issues the last month's invoice of each customer who has none.
func (s *seller) run() (issued []*invoice.Invoice) {
	now := time.Unix(0, s.Now).UTC()
	for _, who := range s.customers {
		r, err := s.service.IssueInvoice(s.t.Context(), s.request(who, now.AddDate(0, 0, -now.Day()).Format("2006-01")))
		if !must(r, err)(s.t).GetAlreadyIssued() && !r.GetNothingToBill() {
			issued = append(issued, s.parse(r, nil))
			s.takeNumber(issued[len(issued)-1].Details.Number)
		}
	}
	return issued
}

func (s *seller) step(n int) {
	now := time.Date(2026, time.January, 11, 12*n, 0, 0, 0, time.UTC)
	s.Now = now.UnixNano()
	s.Tick()
	if now.Day() == 2 || now.Day() == 20 && now.Month() > time.January { // the second run replaces void invoices
		s.invoices = append(s.invoices, s.run()...)
	}
	who, action, pick := s.customers[s.random.IntN(len(s.customers))], s.random.IntN(20), s.random.IntN(1000)
	switch {
	case action == 0 && len(s.customers) < 3:
		s.customers = append(s.customers, s.addCustomer(fmt.Sprint("customer ", n)))
	case action == 1 && !s.plans[who]:
		s.plans[who] = true
		s.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: who, Customer: who, Plan: "plus", Change: kind.ChangeNow})
	case action == 1:
		name := []string{kind.SubscriptionPause, kind.SubscriptionResume}[pick%2]
		s.Submit(s.Event(s.Authority, name, kind.StandingBody{Subscription: who, Change: kind.ChangeNow}))
	case action == 2 && !s.wallets[who]:
		s.wallets[who] = true
		s.do(kind.FundOpen, kind.FundBody{ID: who, Customer: who, Name: "credit", Type: kind.Wallet, Amount: 5000, Price: 4000})
	case action == 2:
		s.do(kind.FundTopUp, kind.TopUpBody{Fund: who, Amount: 1000, Price: 900})
	case action == 3 && pick%3 == 0:
		s.setPrice(now.AddDate(0, 0, 1).Format(time.DateOnly), 5+n)
	case action == 3:
		s.terms[who]++
		s.do(kind.CustomerTerms, kind.TermsBody{
			Customer: who, Version: s.terms[who], DaysToPay: new(uint16(pick % 60)), Taxes: []kind.TaxRate{{Name: "VAT", Percent: fmt.Sprint(pick % 25)}},
			Discounts: []kind.Discount{percentOff("loyalty", fmt.Sprint(1+pick%50), now.AddDate(0, 0, -pick%40).UnixNano(), 0)},
		})
	case action == 4 && len(s.usage) > 0:
		i := pick % len(s.usage)
		s.reverse(s.Submit(s.usage[i])[0].Index, "a mistake") // a replay returns the index
		s.usage = append(s.usage[:i], s.usage[i+1:]...)
	case action < 9 && len(s.invoices) > 0:
		number := s.invoices[len(s.invoices)-1-pick%min(3, len(s.invoices))].Details.Number
		if action > 5 { // the invoice's state may refuse these
			s.Submit(s.Event(s.Authority, []string{kind.InvoicePay, kind.InvoiceDispute, kind.InvoiceVoid}[action-6], kind.MoveBody{Number: number, Reason: "asked"}))
		} else if r := s.Submit(s.Event(s.Authority, kind.InvoiceCredit, kind.CreditNoteBody{Invoice: number, Amount: 150, Reason: "goodwill: outage"}))[0]; r.Outcome.Accepted() {
			s.takeNumber(must(kind.DecodeNumbered(r.Detail))(s.t).Number)
		}
	default:
		e := s.event(s.shop, fmt.Sprint(n), who, uint64(1+pick%9))
		e.Event.ClientTime -= int64(pick%4/3) * int64(5*24*time.Hour)
		s.send(e)
		s.usage = append(s.usage, e)
	}
}

// verifyCreditNotes checks the evidence of each credit note whose invoice still has its document.
func (s *seller) verifyCreditNotes() {
	for number := range s.numbers {
		_, err := s.service.GetCreditNote(s.t.Context(), &cretov1.GetCreditNoteRequest{Tenant: s.Tenant[:], Number: number})
		if status.Code(err) != codes.NotFound {
			s.creditNote(number)
		}
	}
}

// books returns what the ledger says of each invoice, without its number.
func (s *seller) books() (list []string) {
	for _, inv := range s.invoices {
		row := s.row(inv.Details.Number)
		if row.Body.SHA256 != inv.Hash() {
			s.t.Errorf("the ledger has another invoice %s", inv.Details.Number)
		}
		var closing []string
		for _, b := range inv.Balances {
			closing = append(closing, b.Closing.String())
		}
		list = append(list, fmt.Sprint(inv.Terms.Customer, " ", inv.From, " ", inv.Total, " ", row.State, " credited ", row.Credited, " due ", row.Due(),
			" wallets ", closing, " of ", time.Unix(0, row.Time).UTC().Format(time.DateOnly)))
	}
	return list
}

// The operator only restores and confirms. What no bucket has is missing from the undisturbed seller too.
func TestInvoicesEqualThoseWithoutTheDisaster(t *testing.T) {
	const steps = 230
	var recorded int
	for seed := range ledgertest.Seeds(t, "CRETO_RESTORE_FOR", 12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s, undisturbed, plan := newSeller(t, seed), newSeller(t, seed), rand.New(rand.NewPCG(seed, 0))
			var backup saved
			backupAt := 20 + plan.IntN(20)
			for n, loseAt := 0, backupAt+1+plan.IntN(40); n < steps; n++ {
				s.step(n)
				undisturbed.step(n)
				if n == backupAt {
					backup = s.backup()
				}
				if n != loseAt {
					continue
				}
				s.upload()
				s.send(s.event(s.shop, fmt.Sprint("unknown ", n), s.acme, 1000))
				if len(s.invoices) > 0 {
					number := s.invoices[0].Details.Number
					if r := s.Submit(s.Event(s.Authority, kind.InvoiceCredit, kind.CreditNoteBody{Invoice: number, Amount: 1, Reason: "goodwill: unknown"}))[0]; r.Outcome.Accepted() {
						s.takeNumber(must(kind.DecodeNumbered(r.Detail))(t).Number)
					}
				}
				summaries := s.restore(backup)
				wantAllRecorded(t, summaries)
				recorded += len(summaries[0].Invoices)
				if loseAt = n + 1 + plan.IntN(40); loseAt > backupAt+50 { // or else the same backup is restored again
					backupAt = n + 1 + plan.IntN(20)
					loseAt = backupAt + 1 + plan.IntN(40)
				}
			}
			if diff := cmp.Diff(undisturbed.books(), s.books()); diff != "" {
				t.Errorf("invoices (-want +got):\n%s", diff)
			}
			s.verifyCreditNotes()
			for _, inv := range s.invoices {
				if row := s.row(inv.Details.Number); row.Recorded != nil || row.State == billing.Void {
					continue
				}
				if _, err := s.check(inv, s.evidence(inv)); err != nil {
					t.Errorf("the customer cannot verify %s: %v", inv.Details.Number, err)
				}
			}
		})
	}
	if recorded == 0 {
		t.Error("no restore has recorded an invoice")
	}
}
