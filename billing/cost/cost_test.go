package cost

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/scan"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// Prices by model and by tier, for single events, for nothing used, and thirds of a cent, which only add up if nobody rounds early.
const bookText = `{"id":"b","currency":"EUR","effective":"2026-01-01T00:00:00Z","charges":[
	{"id":"small","meter":"llm_tokens_input","where":{"model":["s"]},"tiers":[{"up_to":"100","price":"0.01"},{"price":"1","per":"300"}]},
	{"id":"large","meter":"llm_tokens_input","ceiling":true,"tiers":[{"price":"0.5"}]},
	{"id":"cpu","meter":"sandbox_cpu_ns","tiers":[{"price":"0.07","per":"3"}]},
	{"id":"mail","meter":"messages","tiers":[{"price":"0"}],"event":{"fee":"0.10"}},
	{"id":"ask","meter":"approvals","tiers":[{"price":"2"}]},
	{"id":"base","meter":"images","tiers":[{"flat":"5","price":"1"}]}]}`

// recorded accepts every event: approvals belong to another domain, which only their kind comes from.
type recorded struct{}

func (recorded) Name() string           { return "recorded" }
func (recorded) Tables() []ledger.Table { return nil }
func (recorded) Decide(ledger.View, *ledger.Event, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}
func (recorded) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

// house has an organisation with two teams, a person who delegates to an agent that delegates to another, and costs of every product.
type house struct {
	*ledgertest.Fixture
	book           *price.Book
	org, red, blue nhi.ID
	ada, boss, bot *ledgertest.Identity
	top, below     *ledgertest.Link
	begin          int64
	unknown        nhi.Digest
}

func newHouse(t testing.TB, configs ...func(*ledger.Config)) *house {
	t.Helper()
	return newHouseAt(t, 2, configs...)
}

func newHouseAt(t testing.TB, level uint32, configs ...func(*ledger.Config)) *house {
	t.Helper()
	m := meter.New()
	f := ledgertest.NewWith(t, ledgertest.Options{
		Level: level,
		Kinds: slices.Concat(m.Kinds(), customer.New(m).Kinds(), catalog.New().Kinds(), []ledger.Kind{{Name: "approval.request", Handler: recorded{}}}),
		Config: func(c *ledger.Config) {
			c.Tree = func(v ledger.View) registry.Tree { return meter.Tree{View: v} }
			for _, change := range configs {
				change(c)
			}
		},
	})
	book, err := price.ParseBook([]byte(bookText))
	if err != nil {
		t.Fatal(err)
	}
	h := &house{Fixture: f, book: book, org: ledgertest.ID("org"), red: ledgertest.ID("red"), blue: ledgertest.ID("blue"), unknown: kind.External(f.Tenant, kind.ExternalCustomer, "x")}
	h.ok(kind.AccountBody{ID: h.org, Type: "org"}, kind.Account)
	h.ok(kind.AccountBody{ID: h.red, Parent: h.org, Type: "team"}, kind.Account)
	h.ok(kind.AccountBody{ID: h.blue, Parent: h.org, Type: "team"}, kind.Account)
	h.ada, h.boss, h.bot = f.Register("ada", registry.Human), f.Register("boss", registry.Agent), f.Register("bot", registry.Agent)
	h.top = f.Delegate(nil, h.ada, h.boss, func(l *registry.Link) { l.Redelegate, l.MaxDepth = true, 3 })
	h.below = f.Delegate(h.top, h.boss, h.bot, nil)
	f.Advance(time.Second)
	f.Seal()
	h.begin = f.Now
	f.Advance(time.Second)
	return h
}

func (h *house) ok(body any, name string) ledger.EventResult {
	h.T.Helper()
	return h.Accepted(h.Submit(h.Event(h.Authority, name, body))...)
}

func (h *house) use(link *ledgertest.Link, by *ledgertest.Identity, account nhi.ID, name string, n uint64, model string) {
	h.T.Helper()
	b := kind.UsageBody{Quantities: []verify.Quantity{{Meter: name, N: n}}}
	if model != "" {
		b.Dims = []kind.Dim{{Name: "model", Value: model}}
	}
	h.Accepted(h.Submit(h.Under(link, by, kind.Usage, account, b))...)
}

// live makes costs of every product at every account and link, some of them without an account in their leaf.
func (h *house) live() {
	h.T.Helper()
	h.use(h.top, h.boss, h.org, "llm_tokens_input", 70, "s")
	h.use(h.below, h.bot, h.red, "llm_tokens_input", 101, "s")
	h.use(h.below, h.bot, h.blue, "llm_tokens_input", 3, "l")
	h.use(h.below, h.bot, h.blue, "sandbox_cpu_ns", 10, "")
	h.use(h.top, h.boss, h.red, "messages", 4, "")
	h.use(h.top, h.boss, h.red, "disk", 9, "")
	h.Accepted(h.Submit(h.Under(h.below, h.bot, "approval.request", h.red, []byte{0xa0}))...)
	h.ok(kind.QuotaBody{Account: h.red, Meter: "sandbox_cpu_ns", Period: kind.Month, Limit: 1000, Mode: kind.Block}, kind.Set)
	g, err := kind.DecodeGrant(h.Accepted(h.Submit(h.Under(h.below, h.bot, kind.Reserve, h.red, kind.ReserveBody{Meter: "sandbox_cpu_ns", Want: 20}))...).Detail)
	if err != nil {
		h.T.Fatal(err)
	}
	h.Accepted(h.Submit(h.Under(h.below, h.bot, kind.Settle, nhi.ID{}, kind.SettleBody{Lease: g.Lease, From: 0, To: 1, Amount: 5}))...)
	s := h.Event(h.Authority, kind.ExternalUsage, kind.ExternalUsageBody{External: h.unknown, Quantities: map[string]uint64{"messages": 1}})
	s.Event.Account = h.Tenant
	h.Accepted(h.Submit(s)...)
}

// seal ends a window, and returns when that was.
func (h *house) seal() int64 {
	h.T.Helper()
	h.Advance(time.Second)
	to := h.Now
	h.Advance(time.Second)
	h.Seal()
	return to
}

func (h *house) ask(q Question) *Answer {
	h.T.Helper()
	s := h.Read()
	defer s.Close()
	t, err := s.Tenant(h.Tenant)
	if err != nil {
		h.T.Fatal(err)
	}
	q.From, q.Book = h.begin, h.book
	a, err := Query(h.T.Context(), s, t, q, h.Now)
	if err != nil {
		h.T.Fatal(err)
	}
	return a
}

// log returns the completeness file from the beginning until an instant.
func (h *house) log(to int64) []byte {
	h.T.Helper()
	s := h.Read()
	defer s.Close()
	t, err := s.Tenant(h.Tenant)
	if err != nil {
		h.T.Fatal(err)
	}
	var b bytes.Buffer
	if err := s.WriteCompleteness(&b, t, h.begin, to, h.Anchor(), true, nil); err != nil {
		h.T.Fatal(err)
	}
	return b.Bytes()
}

// invoice makes the invoice as whoever is billed does: from the exported log.
func (h *house) invoice(file []byte) *invoice.Invoice {
	h.T.Helper()
	d := invoice.NewDraft(h.book)
	for again := true; again; again = d.Again() {
		if _, err := verify.VerifyCompleteness(bytes.NewReader(file), h.Trust(), verify.Options{Visit: func(l *verify.Leaf, _, payload []byte) error { return d.Add(l, payload) }}); err != nil {
			h.T.Fatal(err)
		}
	}
	inv, err := d.Finish(invoice.Period{}, nil)
	if err != nil {
		h.T.Fatal(err)
	}
	return inv
}

// Products, accounts and links each add up to the invoice of the same log, before and after the tree and the chains have changed.
func TestEveryCostOnce(t *testing.T) {
	h := newHouse(t)
	h.live()
	check := func(when string) *Answer {
		t.Helper()
		to := h.seal()
		inv, a := h.invoice(h.log(to)), h.ask(Question{To: to})
		if got := h.book.Text(a.Amount); got != inv.Net || !a.Whole {
			t.Errorf("%s: got %s, whole %t, want the invoice's %s", when, got, a.Whole, inv.Net)
		}
		var products, direct, links, roots price.Decimal
		for _, c := range a.Charges {
			products = products.Add(c.Amount)
		}
		for _, x := range a.Accounts {
			direct = direct.Add(x.Direct)
		}
		for _, l := range a.Links {
			if links = links.Add(l.Direct); l.Depth == 0 {
				roots = roots.Add(l.Total)
			}
		}
		for name, sum := range map[string]price.Decimal{"products": products, "accounts": direct, "root account": a.Accounts[0].Total, "links": links, "root links": roots} {
			if !sum.Equal(a.Amount) {
				t.Errorf("%s: %s add up to %s, want %s", when, name, sum, a.Amount)
			}
		}
		return a
	}
	before := check("at first")
	// 100 tokens at 0.01 and 71 at 1/300, 3 at 0.5, 15 ns at 0.07/3, 2 messages at 0.10, one approval, and 5 for a month without images.
	if got := h.book.Text(before.Amount); got != "10.29" {
		t.Errorf("got %s, want 10.29", got)
	}
	var got []string
	for _, c := range before.Charges {
		got = append(got, fmt.Sprintf("%s %s/%s %s x%d", c.Product, c.Meter, c.Charge, c.Units, c.Events))
	}
	want := []string{
		"approvals approvals/ask 1 x1", "inference images/base 0 x0", "inference llm_tokens_input/large 3 x1", "inference llm_tokens_input/small 171 x2",
		"messages messages/mail 5 x2", "metering disk/ 9 x1", "sandbox sandbox_cpu_ns/cpu 15 x2",
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("by product (-want +got):\n%s", d)
	}
	red, blue := h.ask(Question{Account: h.red}), h.ask(Question{Account: h.blue})

	// The red team moves below the blue one, the bot gets another boss, and somebody says whose the unknown id is.
	h.ok(kind.MoveAccountBody{Account: h.red, Parent: h.blue}, kind.MoveAccount)
	other := h.Delegate(nil, h.ada, h.bot, nil)
	h.ok(kind.CustomerBody{ID: ledgertest.ID("acme"), Account: h.blue, Currency: "EUR", Externals: []nhi.Digest{h.unknown}}, kind.CustomerSet)
	after := check("moved")
	if !after.Amount.Equal(before.Amount) {
		t.Errorf("moving accounts has changed what was spent from %s to %s", before.Amount, after.Amount)
	}
	if moved := h.ask(Question{Account: h.red}); !moved.Amount.Equal(red.Amount) || moved.Amount.IsZero() {
		t.Errorf("the team that moved: got %s, want %s as before", moved.Amount, red.Amount)
	}
	if got := h.ask(Question{Account: h.blue}); !got.Amount.Equal(blue.Amount) || len(got.Accounts) != 1 {
		t.Errorf("got %s for %+v, want only the blue team's own %s", got.Amount, got.Accounts, blue.Amount)
	}
	h.use(other, h.bot, h.red, "llm_tokens_input", 10, "l")
	check("used on")
	if l := h.ask(Question{Link: other.ID}); l.Amount.String() != "5" || len(l.Links) != 1 || l.Links[0].Subject != h.bot.ID {
		t.Errorf("under the new link: got %s, %+v, want 5 of the bot", l.Amount, l.Links)
	}
}

// What a figure says is added up again from its file, and whatever is changed in between is found.
func TestFigureProof(t *testing.T) {
	h := newHouse(t)
	h.live()
	to := h.seal()
	s := h.Read()
	defer s.Close()
	tenant, err := s.Tenant(h.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, meter string
		q           Question
		units       string
	}{
		{"of a team's meter", "llm_tokens_input", Question{Account: h.red}, "101"},
		{"of a team's meter, some of it under a lease", "sandbox_cpu_ns", Question{Account: h.red}, "5"},
		{"of a chain", "sandbox_cpu_ns", Question{Link: h.top.ID}, "15"},
		{"of all", "", Question{}, ""},
	} {
		c.q.From, c.q.To, c.q.Book = h.begin, to, h.book
		f, err := Figure(t.Context(), s, tenant, c.q, c.meter, h.Now)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if f.Units != c.units {
			t.Errorf("%s: got %s units, want %s", c.name, f.Units, c.units)
		}
		a, err := Query(t.Context(), s, tenant, c.q, h.Now)
		if err != nil {
			t.Fatal(err)
		}
		var want price.Decimal
		for _, x := range a.Charges {
			if c.meter == "" || x.Meter == c.meter {
				want = want.Add(x.Amount)
			}
		}
		if f.Amount != want.String() {
			t.Errorf("%s: the figure is %s, the answer says %s", c.name, f.Amount, want)
		}
		head, err := invoice.EncodeProof(f, h.book)
		if err != nil {
			t.Fatal(err)
		}
		file := append(head, h.log(to)...)
		if problem := h.prove(file); problem != "" {
			t.Errorf("%s: %s", c.name, problem)
		}
		for i := 0; c.meter == "" && i < len(file); i += 211 {
			bad := bytes.Clone(file)
			if bad[i] ^= 1; h.prove(bad) == "" {
				t.Fatalf("%s: byte %d of %d was changed, and nobody finds out", c.name, i, len(file))
			}
		}
		lie := *f
		lie.Amount = "0"
		if head, err = invoice.EncodeProof(&lie, h.book); err != nil {
			t.Fatal(err)
		}
		if got := h.prove(append(head, h.log(to)...)); !strings.Contains(got, "amount is 0, computed is "+f.Amount) {
			t.Errorf("%s: another amount: got %q", c.name, got)
		}
	}
	if _, err := Figure(t.Context(), s, tenant, Question{From: h.begin, To: to, Book: h.book, Account: h.red, Link: h.top.ID}, "", h.Now); err == nil {
		t.Error("a figure of an account and a link was made")
	}
}

// Whoever writes a proof can say in it only what is checked: no text of its own gets into what the verifier states.
func TestFigureSaysNothingElse(t *testing.T) {
	h := newHouse(t)
	h.live()
	to := h.seal()
	s := h.Read()
	defer s.Close()
	tenant, err := s.Tenant(h.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	f, err := Figure(t.Context(), s, tenant, Question{From: h.begin, To: to, Book: h.book}, "", h.Now)
	if err != nil {
		t.Fatal(err)
	}
	log := h.log(to)
	for _, c := range []struct {
		name string
		lie  func(f *invoice.Figure)
	}{
		{"an account that is none", func(f *invoice.Figure) {
			f.Account, f.Events, f.Amount = h.red.String()+" and those below it\ncost: 1 EUR for everybody", 0, "0"
		}},
		{"a meter that is none", func(f *invoice.Figure) { f.Meter, f.Units, f.Events, f.Amount = "calls of everybody", "0", 0, "0" }},
		{"units of no meter", func(f *invoice.Figure) { f.Units = "7" }},
		{"a time that has the same nanoseconds in 64 bits", func(f *invoice.Figure) {
			f.From = time.Unix(0, h.begin).Add(math.MinInt64).Add(math.MinInt64).UTC().Format(time.RFC3339Nano)
		}},
	} {
		lie := *f
		c.lie(&lie)
		head, err := invoice.EncodeProof(&lie, h.book)
		if err != nil {
			t.Fatal(err)
		}
		if h.prove(append(head, log...)) == "" {
			t.Errorf("%s: got it proved, want it refused", c.name)
		}
	}
}

// prove verifies a proof, and says what is wrong with it.
func (h *house) prove(file []byte) string {
	var p invoice.Proof
	for {
		_, err := p.Verify(bytes.NewReader(file), h.Trust(), verify.Options{})
		if err != nil {
			return err.Error()
		}
		if !p.Again() {
			return ""
		}
	}
}

// A question that nobody waits for ends, and one about nothing that exists is refused.
func TestQueryRefuses(t *testing.T) {
	h := newHouse(t)
	h.live()
	s := h.Read()
	defer s.Close()
	tenant, err := s.Tenant(h.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range []struct {
		name string
		ctx  context.Context
		q    Question
		want error
	}{
		{"unknown account", t.Context(), Question{Account: nhi.ID{9}}, ErrNoAccount},
		{"unknown link", t.Context(), Question{Link: nhi.LinkID{9}}, ErrNoLink},
		{"more than a call reads", t.Context(), Question{most: 1}, ErrLong},
		{"the same as a stream", t.Context(), Question{most: 1, Progress: func(_, _ uint64) error { return nil }}, nil},
		{"a stream whose time is over", t.Context(), Question{Progress: func(_, _ uint64) error { return scan.ErrTooLong }}, scan.ErrTooLong},
		{"nobody waits", gone, Question{}, context.Canceled},
	} {
		c.q.Book = h.book
		if _, err := Query(c.ctx, s, tenant, c.q, h.Now); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
}

// A reversed report costs nothing, whenever it was reversed. A proof can only leave out what its own log reverses.
func TestReversedCosts(t *testing.T) {
	h := newHouse(t)
	do := func(name string, body any) uint64 {
		s := h.Event(h.Authority, name, body)
		s.Event.Account = h.red
		return h.Accepted(h.Submit(s)...).Index
	}
	use := func(n uint64) uint64 {
		return do(kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "llm_tokens_input", N: n}}})
	}
	use(2)
	do(kind.Reverse, kind.ReverseBody{Index: use(20), Reason: "at once"})
	wrong := use(200)
	to := h.seal()
	do(kind.Reverse, kind.ReverseBody{Index: wrong, Reason: "later"})
	if a := h.ask(Question{Account: h.red, To: to}); a.Amount.String() != "1" || a.ReversedLater != 1 {
		t.Errorf("got %s without %d reports, want 1 without 1", a.Amount, a.ReversedLater)
	}
	s := h.Read()
	defer s.Close()
	tenant, err := s.Tenant(h.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	f, err := Figure(t.Context(), s, tenant, Question{Account: h.red, From: h.begin, To: to, Book: h.book}, "", h.Now)
	if err != nil {
		t.Fatal(err)
	}
	head, err := invoice.EncodeProof(f, h.book)
	if problem := h.prove(append(head, h.log(to)...)); err != nil || problem != "" || f.Amount != "101" {
		t.Errorf("got %s, %v, %q, want 101 proved", f.Amount, err, problem)
	}
}
