package amounts

import (
	"fmt"
	"math/big"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// story is some months of one customer. After each plain invoice run, the sum of its invoices must be
// what its account says. No run may be refused.
type story struct {
	p      *product
	random *rand.Rand
	a      account
	now    time.Time
	log    []string
	seen   map[string]int

	first, next time.Time // the first month that is billed, and the first that no run has had
	leaves      map[*use]ledger.EventResult
	plans       int
	books       map[int]nhi.Digest // the first version of each tariff
	canceled    bool
	owner       nhi.ID // of the external ID
	issued      []*invoice.Invoice
	upgraded    bool
	upgradedAt  uint64
	upgradeTime time.Time
	terms       kind.TermsBody
}

var (
	ownSubscription, otherSubscription = ledgertest.ID("subscription"), ledgertest.ID("other subscription")
	otherCustomer, addOnAccount        = ledgertest.ID("other"), ledgertest.ID("add-on")
)

// dailyFee is a fee that the days of every period divide.
const dailyFee = 4 * 9 * 5 * 7 * 13 * 23 * 29 * 31 * 89

// events are what can happen to a customer, with their weights. Each reports whether it could.
var events = []struct {
	name   string
	weight int
	do     func(*story) bool
}{
	{"wait", 12, (*story).wait},
	{"use", 8, func(s *story) bool { return s.use(false, s.now) }},
	{"use an external ID", 3, func(s *story) bool { return s.use(true, s.now) }},
	{"report late", 6, (*story).reportLate},
	{"reverse", 4, (*story).reverse},
	{"assign", 3, (*story).assign},
	{"subscribe", 3, (*story).subscribe},
	{"add a second plan", 3, (*story).addSecondPlan},
	{"use the extra meter", 5, (*story).useExtra},
	{"change plan", 2, (*story).changePlan},
	{"change the plan's length", 1, (*story).changeLength},
	{"change prices", 2, (*story).changePrices},
	{"pause or resume", 2, (*story).pause},
	{"cancel", 1, (*story).cancel},
	{"cancel in a trial", 2, (*story).cancelInTrial},
	{"run", 6, (*story).run},
	{"run with a fact after the draft", 2, (*story).runLate},
	{"set terms", 3, (*story).setTerms},
	{"void", 1, (*story).void},
	{"upgrade", 2, (*story).upgrade},
}

func newStory(t testing.TB, seed uint64, seen map[string]int) (s *story, stop func()) {
	s = &story{random: rand.New(rand.NewPCG(seed, 120)), seen: seen, leaves: map[*use]ledger.EventResult{}, books: map[int]nhi.Digest{}}
	s.upgraded = s.random.IntN(4) > 0
	s.p, stop = newProduct(t, map[bool]uint32{false: level.V8, true: level.Supported}[s.upgraded])
	p, zone := s.p, []string{"UTC", "Europe/Berlin"}[s.random.IntN(2)]
	s.a = account{zone: must(time.LoadLocation(zone)), discounts: map[time.Time]int64{}, unbilled: map[time.Time]bool{}}
	if zone != "UTC" {
		p.accepted(p.Submit(p.SystemEvent(p.Admin, kind.Zone, kind.ZoneBody{Zone: zone, Rules: must(os.ReadFile("../../meter/testdata/Europe_Berlin.tzif"))}))[0])
	}
	s.first = s.a.month(ledgertest.Start.AddDate(0, 1, 9))
	s.next = s.first
	s.goTo(s.first.Add(12 * time.Hour))
	p.do(kind.CustomerSet, kind.CustomerBody{ID: p.customer, Account: p.customer, Currency: "USD", Zone: zone})
	p.do(kind.Account, kind.AccountBody{ID: otherCustomer, Type: "org"})
	p.do(kind.CustomerSet, kind.CustomerBody{ID: otherCustomer, Account: otherCustomer, Currency: "USD"})
	p.do(kind.PlanSet, kind.PlanBody{Name: "free", Version: 1, Currency: "USD", Months: 1})
	p.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: otherSubscription, Customer: otherCustomer, Plan: "free", Change: kind.ChangeNow})
	s.books[0] = s.publish(raise{0, ledgertest.Start, 1})
	if !s.upgraded {
		return s, stop
	}
	c := &credit{amount: int64(100 * (20 + s.random.IntN(200)))}
	fund := kind.FundBody{ID: ledgertest.ID("fund"), Customer: p.customer, Name: "credit", Type: kind.Wallet, Amount: uint64(c.amount)}
	switch s.random.IntN(6) {
	case 0:
	case 1:
		c.monthly, c.rollover = true, int64(50*s.random.IntN(3))
	case 2:
		c.monthly, c.minimum, fund.Type = true, true, kind.Postpaid
	default:
		return s, stop
	}
	if s.a.credit = c; c.monthly {
		fund.Start, fund.Months, fund.Zone, fund.Rollover = s.first.UnixNano(), 1, zone, uint8(c.rollover)
	}
	p.do(kind.FundOpen, fund)
	return s, stop
}

func (s *story) goTo(t time.Time) {
	s.p.Advance(t.Sub(time.Unix(0, s.p.Now)))
	s.p.Certify()
	s.p.stamp()
	s.now = t
}

func (s *story) say(format string, args ...any) {
	s.log = append(s.log, s.now.Format("Jan 2 15:04 ")+fmt.Sprintf(format, args...))
}

func (s *story) wait() bool {
	s.goTo(s.a.midnight(s.now).AddDate(0, 0, 1+s.random.IntN(20)).Add(12 * time.Hour))
	return true
}

func (s *story) external() nhi.Digest {
	return kind.External(s.p.Tenant, kind.ExternalSubscription, "x")
}

// reportLate reports usage of up to 45 days ago.
func (s *story) reportLate() bool {
	at := s.now.Add(-time.Duration(1+s.random.IntN(45*24)) * time.Hour).Add(-30 * time.Second)
	return at.After(s.first.Add(day)) && s.use(s.random.IntN(3) == 0, at)
}

// use reports usage with its sender's time.
func (s *story) use(external bool, at time.Time) bool {
	u, p := &use{at: s.now, units: int64(1 + s.random.IntN(60)), external: external, beforeUpgrade: !s.upgraded}, s.p
	if s.upgraded && s.now.Sub(at) <= 35*day {
		u.at = at
	}
	e := p.Event(p.Authority, kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "units", N: uint64(u.units)}}})
	if e.Event.Account = p.customer; external {
		e = p.Event(p.Authority, kind.ExternalUsage, kind.ExternalUsageBody{External: s.external(), Quantities: map[string]uint64{"units": uint64(u.units)}})
		e.Event.Account = p.Tenant
	}
	e.Event.ClientTime = at.UnixNano()
	s.say("use %d at %s, external: %t", u.units, at.Format("Jan 2 15:04"), external)
	s.leaves[u], s.a.usage = p.accepted(p.Submit(e)[0]), append(s.a.usage, u)
	return true
}

func (s *story) reverse() bool {
	list := slices.DeleteFunc(slices.Clone(s.a.usage), func(u *use) bool { return u.reversed })
	if len(list) == 0 {
		return false
	}
	u, p := list[s.random.IntN(len(list))], s.p
	e := p.Event(p.Authority, kind.Reverse, kind.ReverseBody{Index: s.leaves[u].Index, Reason: "wrong"})
	if e.Event.Account = p.customer; u.external {
		e.Event.Account = must(kind.DecodeCharged(s.leaves[u].Detail)).Account
	} else if u.onAddOn {
		e.Event.Account = addOnAccount
	}
	s.say("reverse %d of %s", u.units, u.at.Format("Jan 2"))
	p.accepted(p.Submit(e)[0])
	u.reversed = true
	return true
}

// assign gives the external ID to the customer, or takes it away.
func (s *story) assign() bool {
	body := kind.AssignBody{External: s.external(), Subscription: ownSubscription, Instead: s.owner}
	switch {
	case s.a.assigned || s.owner.IsZero() && s.random.IntN(4) == 0:
		body.Subscription, s.owner = otherSubscription, otherCustomer
	case s.a.plan == nil || s.canceled || !s.upgraded:
		return false
	default:
		s.owner = s.p.customer
	}
	s.a.assigned = s.owner == s.p.customer
	s.say("assign to this customer: %t", s.a.assigned)
	s.p.do(kind.CustomerAssign, body)
	return true
}

// publish approves a version of a book that starts on a date.
func (s *story) publish(r raise) nhi.Digest {
	t := tariffs[r.book]
	return s.p.approve(fmt.Sprintf(`{"id":%q,"currency":"USD","effective":"%sT00:00:00Z","charges":[
		{"id":"units","meter":"units","tiers":[{"up_to":"%d","price":"%d"},{"price":"%d"}]},
		{"id":"extra","meter":"extra","tiers":[{"price":"%[5]d"}]}]}`,
		t.id, r.from.Format(time.DateOnly), t.first, r.factor*t.high/100, r.factor*t.other/100)).Hash()
}

// changePrices gives a book other prices from one of the next days on.
func (s *story) changePrices() bool {
	r := raise{s.random.IntN(len(s.books)), s.a.midnight(s.now).AddDate(0, 0, 1+s.random.IntN(9)), int64(2 + len(s.a.raises))}
	if n := len(s.a.raises); !s.upgraded || n > 0 && !s.a.raises[n-1].from.Before(r.from) {
		return false
	}
	s.say("%s costs %d times as much from %s", tariffs[r.book].id, r.factor, r.from.Format("Jan 2"))
	s.a.raises = append(s.a.raises, r)
	s.publish(r)
	return true
}

// addPlan creates a plan that no earlier one resembles, and makes it the customer's from now on.
func (s *story) addPlan(from time.Time, months int) string {
	s.plans++
	t := terms{from: from, fee: dailyFee * int64(s.plans), units: int64(s.plans + 40*s.random.IntN(3)), months: months}
	name := fmt.Sprint("plan-", s.plans)
	if s.plans > 1 && s.upgraded {
		t.book = s.random.IntN(len(tariffs))
	}
	if _, published := s.books[t.book]; !published {
		s.books[t.book] = s.publish(raise{t.book, ledgertest.Start, 1})
	}
	s.p.do(kind.PlanSet, kind.PlanBody{
		Name: name, Version: 1, Currency: "USD", Months: uint8(months), Book: s.books[t.book],
		Fees: []kind.Fee{{Name: "base", Amount: uint64(t.fee)}}, Included: []kind.Included{{Meter: "units", Amount: uint64(t.units)}},
	})
	s.say("%s with %d units for %d months, book %s", name, t.units, months, tariffs[t.book].id)
	s.a.plan.terms = append(s.a.plan.terms, t)
	return name
}

// subscribe can start in the past, and with a trial.
func (s *story) subscribe() bool {
	if s.a.plan != nil {
		return false
	}
	c := &contract{start: s.now}
	if past := s.a.midnight(s.now).AddDate(0, 0, -s.random.IntN(70)); !past.Before(s.first) && s.upgraded {
		c.start = past
	}
	body := kind.SubscriptionBody{ID: ownSubscription, Customer: s.p.customer, Change: kind.ChangeNow, Start: c.start.UnixNano()}
	if s.random.IntN(2) == 0 && s.upgraded {
		c.trialEnd = s.a.midnight(c.start).AddDate(0, 0, 1+s.random.IntN(45))
		body.TrialEnd = c.trialEnd.UnixNano()
	}
	s.a.plan = c
	s.say("subscribe from %s, trial until %s", c.start.Format("Jan 2"), c.trialEnd.Format("Jan 2"))
	body.Plan = s.addPlan(c.start, []int{1, 1, 3}[s.random.IntN(3)])
	s.p.do(kind.SubscriptionSet, body)
	return true
}

func (s *story) addSecondPlan() bool {
	if _, ok := s.changeable(); !ok || !s.upgraded || s.a.addOn != nil {
		return false
	}
	x, p := &addOn{s.now, s.random.IntN(len(tariffs))}, s.p
	if _, published := s.books[x.book]; !published {
		s.books[x.book] = s.publish(raise{x.book, ledgertest.Start, 1})
	}
	s.say("add a plan with book %s", tariffs[x.book].id)
	p.do(kind.Account, kind.AccountBody{ID: addOnAccount, Parent: p.customer, Type: "team"})
	p.do(kind.PlanSet, kind.PlanBody{Name: "add-on", Version: 1, Currency: "USD", Months: 1, Book: s.books[x.book]})
	p.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: addOnAccount, Customer: p.customer, Account: addOnAccount, Plan: "add-on", Change: kind.ChangeNow})
	s.a.addOn = x
	return true
}

// useExtra reports usage of either plan, from the last 30 days.
func (s *story) useExtra() bool {
	if s.a.addOn == nil {
		return false
	}
	u, p := &use{at: s.now, units: int64(1 + s.random.IntN(60)), extra: true, onAddOn: s.random.IntN(3) > 0}, s.p
	if at := s.now.Add(-time.Duration(s.random.IntN(30*24))*time.Hour - 30*time.Second); at.After(s.a.addOn.start) {
		u.at = at
	}
	e := p.Event(p.Authority, kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "extra", N: uint64(u.units)}}})
	if e.Event.Account, e.Event.ClientTime = p.customer, u.at.UnixNano(); u.onAddOn {
		e.Event.Account = addOnAccount
	}
	s.say("use %d extra at %s, on the add-on: %t", u.units, u.at.Format("Jan 2 15:04"), u.onAddOn)
	s.leaves[u], s.a.usage = p.accepted(p.Submit(e)[0]), append(s.a.usage, u)
	return true
}

// changeable returns the subscription's last terms, if it can change now.
func (s *story) changeable() (last terms, ok bool) {
	if s.a.plan == nil || s.canceled {
		return last, false
	}
	last = s.a.plan.terms[len(s.a.plan.terms)-1]
	return last, !last.from.After(s.now)
}

func (s *story) changePlan() bool {
	last, ok := s.changeable()
	if !ok || last.fee == 0 {
		return false
	}
	s.p.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ownSubscription, Plan: s.addPlan(s.now, last.months), Change: kind.ChangeProrated})
	return true
}

// changeLength moves between monthly and quarterly periods. Today still belongs to the old plan.
func (s *story) changeLength() bool {
	last, ok := s.changeable()
	if !ok || last.fee == 0 || !s.upgraded {
		return false
	}
	plan := s.addPlan(s.a.midnight(s.now).AddDate(0, 0, 1), 4-last.months)
	s.p.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ownSubscription, Plan: plan, Change: kind.ChangeProrated})
	return true
}

// pause asks for no proration. A paused day is free all the same.
func (s *story) pause() bool {
	last, ok := s.changeable()
	if !ok || !s.upgraded {
		return false
	}
	name, next := kind.SubscriptionPause, terms{from: s.now, months: last.months, book: last.book}
	if last.fee == 0 {
		name, next = kind.SubscriptionResume, s.a.plan.terms[len(s.a.plan.terms)-2]
		next.from = s.now
	}
	s.say("%s", name)
	s.a.plan.terms = append(s.a.plan.terms, next)
	s.p.do(name, kind.StandingBody{Subscription: ownSubscription, Change: kind.ChangeNow})
	return true
}

func (s *story) cancel() bool { return s.cancelFrom(s.now, kind.ChangeProrated) }

func (s *story) cancelInTrial() bool {
	return s.a.plan != nil && s.now.Before(s.a.plan.trialEnd) && s.cancelFrom(s.a.plan.trialEnd, kind.ChangeNext)
}

func (s *story) cancelFrom(from time.Time, when kind.Change) bool {
	last, ok := s.changeable()
	if !ok {
		return false
	}
	s.say("cancel: %s", when)
	s.canceled, s.a.plan.terms = true, append(s.a.plan.terms, terms{from: from, months: last.months, canceled: true})
	s.p.do(kind.SubscriptionCancel, kind.StandingBody{Subscription: ownSubscription, Change: when})
	return true
}

// upgrade first bills the months that have ended, because no later invoice would.
func (s *story) upgrade() bool {
	if s.upgraded {
		return false
	}
	s.run()
	s.say("upgrade")
	s.upgradeTime = s.now
	order := s.p.Sign(s.p.SystemEvent(s.p.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: level.V9}))
	s.p.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: level.V9, Order: order})
	s.p.read(func(snap *ledger.Snapshot) { s.upgraded, s.upgradedAt = true, must(snap.Head(s.p.Slot)).Size })
	// A subscription that is backdated into a month from before the upgrade would not be billed there.
	if s.a.plan == nil {
		s.upgraded = false
		s.subscribe()
		s.upgraded = true
	}
	return true
}

func (s *story) request(month time.Time) *cretov1.InvoiceRequest {
	req := &cretov1.InvoiceRequest{Tenant: s.p.Tenant[:], Customer: s.p.customer[:], Period: month.Format("2006-01"), Options: new(cretov1.InvoiceOptions)}
	if s.a.discounts[month] > 0 {
		req.Options.Discounts = []*cretov1.InvoiceRate{{Name: "loyalty", Percent: fmt.Sprint(s.a.discounts[month])}}
	}
	return req
}

// run bills the months that have ended. It skips some, unless their terms must be settled in order.
func (s *story) run() bool {
	current := s.a.month(s.now)
	if !s.next.Before(current) {
		return false
	}
	var last *invoice.Invoice
	for ; s.next.Before(current); s.next = s.next.AddDate(0, 1, 0) {
		if s.upgraded && s.next.AddDate(0, 1, 0).Before(current) && (s.a.credit == nil || !s.a.credit.monthly) && s.random.IntN(2) == 0 {
			s.say("skip %s", s.next.Month())
			continue
		}
		if s.a.credit == nil && s.random.IntN(3) == 0 {
			s.a.discounts[s.next] = 10
		}
		last = s.bill(s.next)
	}
	s.compare(last)
	return true
}

// bill issues a month's invoice. It returns nil if there is nothing to bill.
func (s *story) bill(month time.Time) *invoice.Invoice {
	r := must(cretov1.NewInvoiceServiceClient(s.p.conn).IssueInvoice(s.p.T.Context(), s.request(month)))
	if r.GetNothingToBill() {
		s.say("nothing to bill for %s", month.Month())
		delete(s.a.discounts, month)
		s.a.unbilled[month] = !s.upgraded || month.AddDate(0, 1, 0).Before(s.upgradeTime)
		return nil
	}
	return s.add(must(invoicing.Parse([]byte(r.GetDocument()))))
}

func (s *story) add(inv *invoice.Invoice) *invoice.Invoice {
	s.say("%s from %s: %s, %v", inv.Details.Number, inv.From, inv.Net, inv.Lines)
	s.p.verify(inv)
	s.compareTerms(inv)
	for _, l := range inv.Lines {
		s.seen["line: "+l.Kind]++
	}
	if len(inv.Books()) > 1 {
		s.seen["several books"]++
	}
	s.issued = append(s.issued, inv)
	s.compareCredit(inv)
	return inv
}

// compareCredit checks that a new invoice uses what the negative totals since the upgrade have left.
func (s *story) compareCredit(last *invoice.Invoice) {
	s.p.WithView(s.p.Tenant, func(v ledger.View) {
		var left, due int64
		for _, inv := range s.issued {
			row, _, _ := billing.LookupInvoice(v, inv.Details.Number)
			total := must(strconv.ParseInt(strings.Replace(inv.Total, ".", "", 1), 10, 64))
			if due = int64(row.Due()); inv == last && due != max(0, total-left) {
				panic(fmt.Sprintf("%d cents are due with a credit of %d", due, left))
			}
			if row.Issued >= s.upgradedAt && s.upgraded {
				left += due - total
			}
		}
	})
	if last.Details.Credit != "" {
		s.seen["credit used"]++
	}
}

// runLate issues a draft that does not know the latest fact.
func (s *story) runLate() bool {
	if !s.next.AddDate(0, 1, 0).Equal(s.a.month(s.now)) {
		return false
	}
	r := must(cretov1.NewInvoiceServiceClient(s.p.conn).PreviewInvoice(s.p.T.Context(), s.request(s.next)))
	if r.GetNothingToBill() || ![]func() bool{s.reverse, s.assign, s.subscribe, s.changePlan, s.reportLate}[s.random.IntN(5)]() {
		return false
	}
	inv := must(invoicing.Parse([]byte(r.GetDocument())))
	body := must(invoicing.IssueRequest{Invoice: inv}.Body())
	done := must(s.p.issueEvent(s.p.T.Context(), must(body.Encode()), invoicing.Pack(inv)))
	invoicing.SetIssued(inv, must(invoicing.FetchIssued(s.p.T.Context(), s.p.conn, s.p.Tenant, done.Detail)))
	s.add(inv)
	s.next = s.a.month(s.now)
	return true
}

// void voids any invoice that the ledger allows, and mostly bills its month again.
func (s *story) void() bool {
	if len(s.issued) == 0 || !s.upgraded {
		return false
	}
	i := len(s.issued) - 1
	if s.a.credit == nil {
		i = s.random.IntN(len(s.issued))
	}
	inv := s.issued[i]
	if strings.HasPrefix(inv.Total, "-") && i < len(s.issued)-1 { // a later one may have used its credit
		return false
	}
	s.say("void %s", inv.Details.Number)
	s.p.do(kind.InvoiceVoid, kind.MoveBody{Number: inv.Details.Number, Reason: "wrong address"})
	s.issued = slices.Delete(s.issued, i, i+1)
	s.bill(s.a.month(must(time.Parse(time.RFC3339, inv.From))))
	return true
}

// compare checks the sum of the invoices through the last month of a run. If that month had nothing to
// bill, a customer who is idle can still owe for earlier ones.
func (s *story) compare(last *invoice.Invoice) {
	got := new(big.Rat)
	for _, inv := range s.issued {
		got.Add(got, number(inv.Net))
	}
	cents, left := s.a.owed(s.first, s.next)
	want := big.NewRat(cents, 100)
	if got.Cmp(want) != 0 && (last != nil || got.Cmp(want) > 0) {
		panic(fmt.Sprintf("the invoices add up to %s, want %s", got.FloatString(2), want.FloatString(2)))
	}
	if s.a.credit != nil && last != nil && number(last.Balances[0].Closing.String()).Cmp(big.NewRat(left, 100)) != 0 {
		panic(fmt.Sprintf("the credit is %s, want %d cents", last.Balances[0].Closing, left))
	}
}

// tell plays one story, and returns what went wrong.
func tell(t *testing.T, seed uint64, seen map[string]int) (problem string) {
	cleanups := &cleaner{TB: t}
	defer cleanups.run()
	s, stop := newStory(cleanups, seed, seen)
	defer stop()
	defer func() {
		if e := recover(); e != nil {
			problem = fmt.Sprintf("%v\nzone %s, credit %+v", e, s.a.zone, s.a.credit)
			for _, line := range s.log {
				problem += "\n" + line
			}
		}
	}()
	var draw []int
	for i, e := range events {
		draw = append(draw, slices.Repeat([]int{i}, e.weight)...)
	}
	for range 60 {
		s.goTo(s.now.Add(time.Minute))
		if e := events[draw[s.random.IntN(len(draw))]]; e.do(s) {
			seen[e.name]++
		}
	}
	s.goTo(s.now.Add(time.Minute))
	s.use(false, s.now) // so that the last month has an invoice
	s.goTo(s.a.month(s.now).AddDate(0, 1, 1))
	s.run()
	return ""
}

// TestInvoicesAddUpToWhatIsOwed runs fixed seeds. CRETO_AMOUNTS_FOR=20m runs new ones for that long.
func TestInvoicesAddUpToWhatIsOwed(t *testing.T) {
	lane.Volume(t)
	lane.Reads(t, "meter/testdata")
	first, more := seeds(40)
	seen, seed := map[string]int{}, first
	for failed := 0; more(seed) && failed < 3; seed++ {
		if problem := tell(t, seed, seen); problem != "" {
			failed++
			t.Errorf("seed %d: %s", seed, problem)
		}
	}
	if seen["credit used"] == 0 || seen["several books"] == 0 {
		t.Error("no invoice used credit, or none had several books")
	}
	if seen["part of a month discounted"] == 0 {
		t.Error("no discount started or ended within a month")
	}
	t.Logf("%d stories from seed %d exercised %v", seed-first, first, seen)
	for _, e := range events {
		if seen[e.name] == 0 {
			t.Errorf("no story had %q", e.name)
		}
	}
}
