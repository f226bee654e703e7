package invoice

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/verify/verifytest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

const bookText = `{"id":"b","currency":"EUR","effective":"2026-01-01T00:00:00Z","charges":[
	{"id":"small","meter":"tok","where":{"model":["s"]},"tiers":[{"up_to":"100","price":"0.01"},{"price":"0.003"}]},
	{"id":"other","meter":"tok","ceiling":true,"tiers":[{"price":"1"}]},
	{"id":"calls","meter":"calls","tiers":[{"price":"0"}],"event":{"fee":"0.10","maximum":"0.10"}}]}`

func parseBook(t *testing.T, text string) *price.Book {
	t.Helper()
	b, err := price.ParseBook([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// shop is a tenant's log with the usage of two agents.
type shop struct {
	t      *testing.T
	l      *verifytest.Ledger
	tenant *verifytest.Tenant
	agents [2]*verifytest.Agent
}

func newShop(t *testing.T) *shop {
	t.Helper()
	l, err := verifytest.New("invoice", 1)
	if err != nil {
		t.Fatal(err)
	}
	s := &shop{t: t, l: l}
	l.AddTenant()
	s.tenant = l.AddTenant()
	for i := range s.agents {
		if s.agents[i], err = l.NewAgent(); err != nil {
			t.Fatal(err)
		}
	}
	s.seal()
	return s
}

func (s *shop) seal() {
	s.t.Helper()
	s.l.Time += int64(time.Minute)
	if err := s.l.Seal(); err != nil {
		s.t.Fatal(err)
	}
}

// use records usage of an agent. model may be empty.
func (s *shop) use(agent int, meter string, n uint64, model string, edit func(*verify.Leaf)) {
	s.t.Helper()
	b := kind.UsageBody{Quantities: []verify.Quantity{{Meter: meter, N: n}}}
	if model != "" {
		b.Dims = []kind.Dim{{Name: "model", Value: model}, {Name: "provider", Value: "p"}}
	}
	body, err := b.Encode()
	if err != nil {
		s.t.Fatal(err)
	}
	payload, err := s.l.Event(s.tenant, s.agents[agent], kind.Usage, body)
	if err != nil {
		s.t.Fatal(err)
	}
	env, err := nhi.SignEvent(s.agents[agent].Key, payload)
	if err == nil {
		err = s.l.Append(s.tenant, s.agents[agent], env, b.Quantities, edit)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// file returns the completeness file of a time.
func (s *shop) file(from, to int64) []byte {
	s.t.Helper()
	b, err := s.l.Completeness(s.tenant, from, to, 1, len(s.l.Epochs))
	if err != nil {
		s.t.Fatal(err)
	}
	return b
}

// bill verifies a file and makes its invoice.
func (s *shop) bill(file []byte, book *price.Book) (*Invoice, error) {
	return s.billTo(nil, file, book)
}

// billTo is bill by somebody's terms.
func (s *shop) billTo(terms *Terms, file []byte, book *price.Book) (*Invoice, error) {
	s.t.Helper()
	trust, err := verify.ParseTrust(s.l.Trust())
	if err != nil {
		s.t.Fatal(err)
	}
	d := NewDraft(book)
	if terms != nil {
		if err := d.Bill(terms); err != nil {
			return nil, err
		}
	}
	var r *verify.Report
	for again := true; again; again = d.Again() {
		r, err = verify.VerifyCompleteness(bytes.NewReader(file), trust, verify.Options{Visit: func(leaf *verify.Leaf, _, payload []byte) error {
			return d.Add(leaf, payload)
		}})
		if err != nil {
			return nil, err
		}
	}
	h, err := verify.ReadCompletenessHeader(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	return d.Finish(Period{
		Tenant: s.tenant.ID.String(), From: time.Unix(0, h.From), To: time.Unix(0, h.To), Log: Interval{h.A, h.B, r.Period.Leaves},
	}, []price.Tax{{Name: "VAT", Percent: price.MustParse("19")}})
}

func TestInvoice(t *testing.T) {
	s := newShop(t)
	from := s.l.Time
	s.use(0, "tok", 70, "s", nil)
	s.use(1, "tok", 30, "s", nil)
	s.use(1, "tok", 2, "unheard-of", nil)
	s.use(0, "calls", 1, "", nil)
	s.use(0, "calls", 1, "", nil)
	s.use(0, "disk", 7, "", nil)
	s.use(0, "tok", 1000, "s", func(l *verify.Leaf) { l.Outcome.Code = verify.OutcomeQuotaExhausted })
	to := s.l.Time + 1
	s.seal()
	inv, err := s.bill(s.file(from, to), parseBook(t, bookText))
	if err != nil {
		t.Fatal(err)
	}
	// 100 tokens at 0.01, 2 at 1, two calls at 0.10.
	got := []string{inv.Net, inv.Taxes[0].Amount, inv.Total}
	if d := cmp.Diff([]string{"3.20", "0.61", "3.81"}, got); d != "" {
		t.Errorf("net, tax, total (-want +got):\n%s", d)
	}
	if len(inv.Unpriced) != 1 || inv.Unpriced[0].Meter != "disk" || inv.Unpriced[0].Units != "7" {
		t.Errorf("got unpriced %+v, want 7 of disk", inv.Unpriced)
	}
	var net price.Decimal
	for _, i := range inv.Items {
		var sum price.Decimal
		for _, x := range i.Shares {
			sum = sum.Add(price.MustParse(x.Amount))
		}
		if !sum.Equal(price.MustParse(i.Amount)) {
			t.Errorf("%s: shares add up to %s, want %s", i.Charge, sum, i.Amount)
		}
		net = net.Add(sum)
	}
	if got := net.String(); got != "3.2" {
		t.Errorf("items add up to %s, want 3.2", got)
	}
}

// What the ledger takes back costs nothing, whatever its price depends on, and takes nothing off what others used.
func TestVoid(t *testing.T) {
	s := newShop(t)
	void := func(index uint64, agent int, meter string, n uint64) {
		s.use(agent, meter, n, "", func(l *verify.Leaf) { l.Kind, l.Reverses = "system.void", &index })
	}
	s.use(0, "tok", 40, "s", nil)
	from := s.l.Time + 1
	s.use(0, "tok", 90, "s", nil) // 1
	s.use(1, "tok", 2, "unheard-of", nil)
	s.use(0, "calls", 1, "", nil) // 3
	s.use(0, "calls", 1, "", nil)
	s.use(1, "disk", 7, "", nil) // 5
	s.use(1, "disk", 5, "", nil)
	void(1, 0, "tok", 90)
	void(3, 0, "calls", 1)
	void(5, 1, "disk", 7)
	void(0, 0, "tok", 40)
	to := s.l.Time + 1
	s.seal()
	inv, err := s.bill(s.file(from, to), parseBook(t, bookText))
	if err != nil {
		t.Fatal(err)
	}
	if inv.Net != "2.10" {
		t.Errorf("got %s, want 2.10: two tokens at 1, and a call", inv.Net)
	}
	want := []Unknown{{Meter: "disk", Of: map[string]string{}, Units: "5", Events: 1}, {Meter: "tok", Of: map[string]string{}, Units: "-40", Events: 1}}
	if diff := cmp.Diff(want, inv.Unpriced, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("not priced (-want +got):\n%s", diff)
	}
}

// Whoever changes the log, the book or the period between an invoice and its check is named the check that fails (tlog.md, scenario 22).
func TestTlog22Invoice(t *testing.T) {
	s := newShop(t)
	from := s.l.Time
	for i := range 6 {
		s.use(i%2, "tok", uint64(10*(i+1)), "s", nil)
	}
	to := s.l.Time + 1
	s.use(0, "tok", 5, "s", nil) // in the next period
	later := s.l.Time + 1
	s.seal()
	book := parseBook(t, bookText)
	file := s.file(from, to)
	inv, err := s.bill(file, book)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := s.bill(file, book); err != nil || Diff(inv, again) != "" {
		t.Errorf("the same log and book give another invoice: %v, %s", err, Diff(inv, again))
	}

	// Every changed byte of the log is found by its proof, or changes nothing that is billed.
	for at := 0; at < len(file); at += 97 {
		bad := bytes.Clone(file)
		bad[at] ^= 1
		if again, err := s.bill(bad, book); err == nil && Diff(inv, again) != "" {
			t.Fatalf("byte %d: a changed log was billed: %s", at, Diff(inv, again))
		} else if f, ok := errors.AsType[*verify.Failure](err); err != nil && (!ok || f.Step == "") {
			t.Fatalf("byte %d: got %v, want a step that failed", at, err)
		}
	}
	for _, tt := range []struct {
		name, want string
		again      func() (*Invoice, error)
	}{
		{"an event moved over the boundary", "to is", func() (*Invoice, error) { return s.bill(s.file(from, later), book) }},
		{"an event left out", "from is", func() (*Invoice, error) { return s.bill(s.file(from+2e9, to), book) }},
		{"another price", "book.sha256 is", func() (*Invoice, error) {
			return s.bill(file, parseBook(t, strings.Replace(bookText, "0.003", "0.004", 1)))
		}},
		{"another amount", "items[0].amount is", func() (*Invoice, error) {
			x := *inv
			x.Items = append([]Item(nil), inv.Items...)
			x.Items[0].Amount = "1"
			return &x, nil
		}},
	} {
		again, err := tt.again()
		if err != nil {
			t.Errorf("%s: %v", tt.name, err)
			continue
		}
		if d := Diff(inv, again); !strings.HasPrefix(d, tt.want) {
			t.Errorf("%s: got %q, want that %s", tt.name, d, tt.want)
		}
	}
}
