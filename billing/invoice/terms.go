package invoice

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// Terms say whose invoice it is: of which usage it is made, and what is owed besides. They are the ledger's answer when the invoice was
// made, and stand in it, so that whoever computes it again needs no ledger.
type Terms struct {
	Customer string     `json:"customer"`
	Usage    []Source   `json:"usage"` // of these alone
	Fees     []Fee      `json:"fees,omitempty"`
	Included []Included `json:"included,omitempty"`
	// Allowances take the place of Included for their meters. They apply in this order.
	Allowances []Allowance `json:"allowances,omitempty"`
	// Subscribed says that the customer had a plan with a price book in the period. Then what the book bills without usage is owed too;
	// without such a plan, during a trial and after the end, only what was used is.
	Subscribed bool `json:"subscribed,omitempty"`
	// Prices is set if several books or versions apply within the log, or one applies only in part. The last is the invoice's book.
	Prices []Pricing `json:"prices,omitempty"`
	// Charges has what the invoice uses of each of its books. Invoices of release 0.8 and earlier have none.
	Charges []price.Excerpt `json:"charges,omitempty"`
	// Billed is set if earlier invoices have billed a part of the same month: then this one goes on where they ended.
	Billed *Billed `json:"billed,omitempty"`
	// Interim says that the billing period goes on after this invoice: minimums, true-ups of charges, volume prices and fixed prices in arrears wait.
	Interim   bool       `json:"interim,omitempty"`
	Discounts []Discount `json:"discounts,omitempty"` // each of what those before it leave
	Funds     []Fund     `json:"funds,omitempty"`
	// Stored is set if the customer has stored terms. Of restated times, only those without an invoice have it.
	Stored *StoredTerms `json:"stored,omitempty"`
	// Opening is set if the book prices a recurring meter. See Carry.
	Opening *Opening `json:"opening,omitempty"`
	// SellerCosts are the money meters that the usage reports and the book does not price. They are not sold.
	SellerCosts []string `json:"seller_costs,omitempty"`
	// Known is the size of the log whose facts the invoice and its restatements count. Invoices of
	// release 0.8 and earlier have none.
	Known uint64 `json:"known,omitempty,string"`
	// Finalized is the first leaf at feature level 9, which has other rules for subscriptions. It is nil below that level.
	Finalized *uint64 `json:"finalized,omitempty,string"`
	// EventTime is set from feature level 9 on. Without it, all usage counts at its commit time.
	EventTime *EventTime `json:"event_time,omitempty"`
	// Reversed are leaves of the log that were taken back after it, or after the part that was billed before.
	Reversed []uint64      `json:"reversed,omitempty"`
	Restated []Restatement `json:"restated,omitempty"`
	Shifts   []Shift       `json:"shifts,omitempty"`
	// Without are further leaves to leave out. No invoice has any.
	Without []uint64 `json:"-"`
}

// Billed is the part of a month that earlier invoices have billed. The log begins with it, and the invoice where it ends.
type Billed struct {
	From       string      `json:"from"`
	To         string      `json:"to"`
	Included   []Included  `json:"included,omitempty"` // as it was for that part
	Allowances []Allowance `json:"allowances,omitempty"`
	Subscribed bool        `json:"subscribed,omitempty"`
	Interim    bool        `json:"interim,omitempty"`
}

// Source is an account, an id of another system that usage names instead, by its digest, or a lease that was settled without an account.
type Source struct {
	Account  string `json:"account,omitempty"`
	External string `json:"external_digest,omitempty"`
	Lease    string `json:"lease,omitempty"`
	At       string `json:"at,omitempty"`    // the account that an external id or a lease stands for
	Trial    string `json:"trial,omitempty"` // when a trial began: what was used from then on costs nothing,
	From     string `json:"from,omitempty"`  // until it ended
	// Where it has changed hands within the log, the customer pays for its leaves from First up to End; 0 = no bound.
	First uint64 `json:"first,omitempty,string"`
	End   uint64 `json:"end,omitempty,string"`
}

// stretch is the usage of one Source.
type stretch struct {
	first, end uint64
	trial      [2]int64
	at         nhi.ID
}

func (s stretch) bills(l *verify.Leaf) bool {
	return s.covers(l.Index) && (l.Time < s.trial[0] || l.Time >= s.trial[1])
}

func (s stretch) covers(index uint64) bool { return index >= s.first && (s.end == 0 || index < s.end) }

// Fee is a plan's fee for days of a subscription's period, or any other line that people have put on the invoice: of no subscription.
type Fee struct {
	Subscription string `json:"subscription,omitempty"`
	Plan         string `json:"plan,omitempty"`
	Name         string `json:"name"`
	From         string `json:"from,omitempty"` // the subscription's period
	To           string `json:"to,omitempty"`
	Price        string `json:"price"` // of a whole period
	Days         int    `json:"days"`
	Of           int    `json:"of"`
	Amount       string `json:"amount"` // computed, and rounded: it stands on the invoice as it is

	Adjusts *Adjustment `json:"adjusts,omitempty"`
}

// Included are units of a meter that cost nothing: the first that the customer has used.
type Included struct {
	Meter string `json:"meter"`
	Units string `json:"units"` // or Unlimited
}

// Origin is where usage comes from, as a leaf and its event name it: one of these.
type Origin struct {
	Account  nhi.ID
	External nhi.Digest // id of another system
	Lease    uint64     // that was settled without naming its account
}

// Compare orders accounts before external ids before leases.
func (o Origin) Compare(p Origin) int {
	return cmp.Or(cmp.Compare(o.Lease, p.Lease), bytes.Compare(o.External[:], p.External[:]), bytes.Compare(o.Account[:], p.Account[:]))
}

// Bill restricts a draft to what somebody's terms say. It comes before the first leaf.
func (d *Draft) Bill(t *Terms) error {
	if len(t.Prices) > 0 {
		if err := d.widen(t); err != nil {
			return err
		}
	}
	d.terms, d.paid = t, make(map[Origin][]stretch)
	for _, s := range t.Usage {
		p, err := s.Origin()
		var account nhi.ID
		if err == nil && s.At != "" {
			account, err = nhi.ParseID(s.At)
		}
		var trial [2]int64
		for i, text := range [...]string{s.Trial, s.From} {
			if err == nil && text != "" {
				var at time.Time
				at, err = time.Parse(time.RFC3339Nano, text)
				trial[i] = at.UnixNano()
			}
		}
		if err != nil {
			return fmt.Errorf("read terms: %w", err)
		}
		d.paid[p] = append(d.paid[p], stretch{s.First, s.End, trial, account})
	}
	without := slices.Concat(t.Without, t.Reversed)
	for _, index := range without {
		d.Omit(index)
	}
	if err := d.cut(t.Funds); err != nil {
		return err
	}
	if err := d.Open(t.Opening); err != nil {
		return err
	}
	if err := d.allow(t); err != nil {
		return err
	}
	if t.Billed != nil {
		if err := d.billBefore(t, without); err != nil {
			return err
		}
	}
	return d.addVersions(t)
}

// billBefore creates the draft of the part of the period that earlier invoices have billed.
func (d *Draft) billBefore(t *Terms, without []uint64) error {
	until, err := time.Parse(time.RFC3339Nano, t.Billed.To)
	if err != nil {
		return fmt.Errorf("read terms: %w", err)
	}
	d.until, d.before = until.UnixNano(), NewDraft(d.book)
	if err := d.before.Define(d.defined); err != nil {
		return err
	}
	return d.before.Bill(&Terms{
		Customer: t.Customer, Usage: t.Usage, Included: t.Billed.Included, Subscribed: t.Billed.Subscribed, Interim: t.Billed.Interim, Without: without,
		Allowances: t.Billed.Allowances, Opening: t.Opening.billedPart(), Prices: t.Prices, EventTime: t.EventTime.before(until),
	})
}

// TrialTime returns the start and the end of the source's trial, in ns. Both are 0 without a valid one.
func (s *Source) TrialTime() (start, end int64) {
	from, bad := time.Parse(time.RFC3339Nano, s.Trial)
	to, err := time.Parse(time.RFC3339Nano, s.From)
	if bad != nil || err != nil {
		return 0, 0
	}
	return from.UnixNano(), to.UnixNano()
}

// Origin is the inverse of SourceOf.
func (s *Source) Origin() (o Origin, err error) {
	switch {
	case s.External != "":
		o.External, err = parseDigest(s.External)
	case s.Lease != "":
		o.Lease, err = strconv.ParseUint(s.Lease, 10, 64)
	default:
		o.Account, err = nhi.ParseID(s.Account)
	}
	return o, err
}

// SourceOf names an origin.
func SourceOf(o Origin) Source {
	switch {
	case o.External != (nhi.Digest{}):
		return Source{External: hex.EncodeToString(o.External[:])}
	case o.Lease != 0:
		return Source{Lease: strconv.FormatUint(o.Lease, 10)}
	}
	return Source{Account: o.Account.String()}
}

func parseDigest(s string) (d nhi.Digest, err error) {
	raw, err := hex.DecodeString(s)
	if err == nil && len(raw) != len(d) {
		err = fmt.Errorf("%q is no digest", s)
	}
	copy(d[:], raw)
	return d, err
}

// bills says whether a leaf's usage is the customer's to pay, and at which account it stands.
func (d *Draft) bills(leaf *verify.Leaf, payload []byte) (nhi.ID, bool, error) {
	if d.terms == nil {
		return leaf.Account, true, nil
	}
	p, err := originOf(leaf, payload)
	if err != nil {
		return nhi.ID{}, false, err
	}
	for _, s := range d.paid[p] {
		if s.bills(leaf) {
			return cmp.Or(s.at, leaf.Account), true, nil
		}
	}
	return nhi.ID{}, false, nil
}

// originOf returns where a leaf's usage comes from.
func originOf(leaf *verify.Leaf, payload []byte) (Origin, error) {
	switch {
	case leaf.Kind == kind.ExternalUsage:
		e, err := readEvent(leaf, payload)
		return Origin{External: e.external}, err
	case leaf.Account.IsZero() && leaf.Lease != nil:
		return Origin{Lease: leaf.Lease.ID}, nil
	}
	return Origin{Account: leaf.Account}, nil
}

// Sources collects where the usage of a log comes from, so that somebody can say who pays for it.
type Sources struct {
	First, Last map[Origin]uint64 // leaves of each
	End         uint64            // the last leaf
	Began       int64             // time of the first leaf
	Arrived     int64             // just after the last commit of their usage after the period, or 0

	draft *Draft
}

// Sources returns an empty collection for what the draft takes for usage.
func (d *Draft) Sources() *Sources { return &Sources{draft: d} }

// Add notes one leaf.
func (s *Sources) Add(leaf *verify.Leaf, payload []byte) error {
	s.Began, s.End = cmp.Or(s.Began, leaf.Time), leaf.Index
	if s.draft == nil {
		s.draft = new(Draft) // of no meters: quantities are all the usage there is
	}
	if usage, _ := s.draft.concerns(leaf); !usage || leaf.Reverses != nil {
		return nil
	}
	o, err := originOf(leaf, payload)
	if err != nil {
		return err
	}
	if s.Last == nil {
		s.First, s.Last = make(map[Origin]uint64), make(map[Origin]uint64)
	}
	if _, ok := s.First[o]; !ok {
		s.First[o] = leaf.Index
	}
	if s.Last[o] = leaf.Index; len(s.Last) > maxGroups {
		return ErrTooMany
	}
	return nil
}

// fees prices the terms' fees and returns their sum, without adjustments.
func (t *Terms) fees(b *price.Book) (priced []Fee, sum price.Decimal, err error) {
	for _, f := range t.Fees {
		whole, err := price.Parse(f.Price)
		if err != nil || f.Days < 0 || f.Of <= 0 || f.Days > f.Of {
			return nil, sum, fmt.Errorf("read terms: fee %q has invalid proration days or an invalid price %q", f.Name, f.Price)
		}
		amount := b.Round(price.Prorate(whole, f.Days, f.Of))
		f.Amount = b.Text(amount)
		if _, err := price.Parse(f.Amount); err != nil {
			return nil, sum, fmt.Errorf("read terms: fee %q: %w", f.Name, err)
		}
		if priced = append(priced, f); f.Adjusts == nil {
			sum = sum.Add(amount)
		}
	}
	return priced, sum, nil
}

// allowances are the included units by meter.
func (t *Terms) allowances(meters map[string]*meterOf) (left map[string]price.Decimal, unlimited map[string]bool, err error) {
	left, unlimited = make(map[string]price.Decimal), make(map[string]bool)
	for _, i := range t.Included {
		if i.Units == Unlimited {
			unlimited[i.Meter] = true
			continue
		}
		n, err := price.Parse(i.Units)
		if err != nil || n.Sign() < 0 {
			return nil, nil, fmt.Errorf("read terms: included units of %s: %q", i.Meter, i.Units)
		}
		if m := meters[i.Meter]; m != nil && m.unit != "" { // a plan has them at the meter's scale
			n = shift(n, m.def.Scale)
		}
		left[i.Meter] = left[i.Meter].Add(n)
	}
	return left, unlimited, nil
}

// include takes units off the charge's usage that cost nothing, from the first on, and returns how many it took. A single event that is
// included altogether is left out: nothing is owed for it, neither a fee nor a minimum. Of a signed meter, no more than a part's net units are included.
func (c *charged) include(allowance price.Decimal, signed bool) (taken price.Decimal) {
	for i := range c.parts {
		left := allowance.Sub(taken)
		if signed {
			left = price.Min(left, netUnits(c.parts[i].Events))
		}
		events := c.parts[i].Events[:0]
		for _, e := range c.parts[i].Events {
			n := price.Min(left, price.Max(price.Decimal{}, e.Units))
			e.Units, left, taken = e.Units.Sub(n), left.Sub(n), taken.Add(n)
			if n.IsZero() || !e.Units.IsZero() || !c.charge.Single() {
				events = append(events, e)
			}
		}
		c.parts[i].Events = events
	}
	return taken
}

// includeAll takes all of the charge's usage off, and returns its units.
func (c *charged) includeAll() (taken price.Decimal) {
	for i := range c.parts {
		taken = taken.Add(netUnits(c.parts[i].Events))
		c.parts[i].Events = nil
	}
	return taken
}

// netUnits returns the sum of events, or zero if that is negative.
func netUnits(events []price.Event) (sum price.Decimal) {
	for _, e := range events {
		sum = sum.Add(e.Units)
	}
	return price.Max(sum, price.Decimal{})
}
