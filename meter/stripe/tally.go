package stripe

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// Tally makes of leaves, each read once and in order, what is handed to Stripe next. It is not safe for concurrent use.
type Tally struct {
	tenant ledger.Tenant
	body   kind.StripeBatchBody
	places map[group]int // in body.Lines
	since  int64         // ns: of the first leaf that counts for something

	// Of one call of Read.
	snap   *ledger.Snapshot
	view   ledger.View
	payers map[nhi.ID]customer.Tenure // by account, the latest
	links  map[nhi.ID]linked
	conn   *kind.StripeSetBody
	set    uint64 // leaf that says conn
}

// linked is who a customer is at Stripe now.
type linked struct {
	id    string // empty: nobody
	since uint64
}

// group is what one line adds up.
type group struct {
	customer      nhi.ID
	stripe, event string
	hour          int64
	back          bool // taken back
}

// errFull ends a reading: the batch has no room for what another leaf may bring.
var errFull = errors.New("the batch is full")

// NewTally returns an empty one that begins with a leaf.
func NewTally(t ledger.Tenant, from uint64) *Tally {
	return &Tally{tenant: t, body: kind.StripeBatchBody{From: from, To: from}, places: make(map[group]int)}
}

// Batch returns what was read so far.
func (t *Tally) Batch() *kind.StripeBatchBody { return &t.body }

// Since is the time of the first leaf that counts for something, 0 without one.
func (t *Tally) Since() int64 { return t.since }

// Read reads on, at most so many leaves. more says whether the log has others; full, that the batch has no room for them.
func (t *Tally) Read(snap *ledger.Snapshot, most uint64) (more, full bool, err error) {
	head, err := snap.Head(t.tenant.Slot)
	if err != nil {
		return false, false, err
	}
	if t.view, err = snap.View(t.tenant); err != nil {
		return false, false, err
	}
	t.snap, t.payers, t.links = snap, make(map[nhi.ID]customer.Tenure), make(map[nhi.ID]linked)
	t.conn, t.set, _ = LookupConnection(t.view, versions.Latest)
	defer func() { t.snap, t.view, t.payers, t.links, t.conn = nil, nil, nil, nil, nil }()
	for end := min(head.Size, t.body.To+most); t.body.To < end; {
		err := snap.Leaves(t.tenant.Slot, t.body.To, end, func(index uint64, raw []byte) error {
			leaf, err := verify.DecodeLeaf(raw)
			if err != nil {
				return fmt.Errorf("read leaf %d: %w", index, err)
			}
			if err := t.add(leaf); err != nil {
				return err
			}
			t.body.To = index + 1
			return nil
		})
		switch {
		case errors.Is(err, errFull):
			return true, true, nil
		case errors.Is(err, ledger.ErrPruned):
			if err := t.skip(end); err != nil {
				return false, false, err
			}
		case err != nil:
			return false, false, err
		}
	}
	return t.body.To < head.Size, false, nil
}

// skip goes on behind leaves that retention has taken.
func (t *Tally) skip(end uint64) error {
	classes, err := t.snap.Retention(t.tenant)
	if err != nil {
		return err
	}
	for _, c := range classes {
		t.body.Lost = t.body.Lost || c.Class == ledger.RetainUsage && c.Pruned > 0 && c.Point > t.body.To
	}
	page, err := t.snap.List(t.tenant.Slot, ledger.Query{FromIndex: t.body.To, ToIndex: end, Limit: 1})
	if err != nil {
		return err
	}
	t.body.To = end
	if len(page.Events) > 0 {
		t.body.To = page.Events[0].Index
	}
	return nil
}

// add counts one leaf, which brings at most one line for each meter, and another one where it takes usage from one customer for another.
func (t *Tally) add(leaf *verify.Leaf) error {
	if !leaf.Outcome.Code.Accepted() {
		return nil
	}
	room := kind.MaxStripeMeters
	if leaf.Kind == kind.CustomerAssign {
		room *= 2
	}
	if len(t.body.Lines)+room > kind.MaxStripeLines {
		return errFull
	}
	switch leaf.Kind {
	case kind.CustomerAssign:
		return t.given(leaf)
	case kind.CustomerSet, kind.SubscriptionSet:
		return t.assigned(leaf)
	case kind.StripeResolve, kind.StripeCancel:
		return t.again(leaf)
	}
	if len(leaf.Quantities) == 0 {
		return nil
	}
	of := leaf
	if leaf.Reverses != nil {
		raw, err := t.snap.Leaf(t.tenant.Slot, *leaf.Reverses)
		if err == nil {
			of, err = verify.DecodeLeaf(raw)
		}
		if err != nil && !errors.Is(err, ledger.ErrPruned) { // the leaf that takes it back names the account as well
			return err
		}
	}
	who, since, err := t.customerOf(of)
	if err != nil || who.IsZero() {
		return err
	}
	// What is taken back was handed over only if it counted then.
	t.count(who, leaf.Quantities, since, leaf.Time, leaf.Reverses != nil)
	return nil
}

// customerOf returns who pays for a leaf's usage, zero if nobody does yet, and since which leaf.
func (t *Tally) customerOf(leaf *verify.Leaf) (nhi.ID, uint64, error) {
	account := leaf.Account
	switch {
	case leaf.Lease != nil:
		if l, ok := meter.LookupLease(t.view, leaf.Lease.ID); ok {
			account = l.Account
		}
	case leaf.Kind == kind.ExternalUsage:
		c, err := t.charged(leaf.Index)
		if err != nil {
			return nhi.ID{}, 0, err
		}
		if !c.Customer.IsZero() {
			return t.moved(leaf, c.Customer)
		}
		// Nobody knew the id. If somebody does by now, it was counted when that was said.
		p, _ := customer.PayerOf(t.view, c.Account, versions.Latest)
		for _, h := range customer.ListHeld(t.view, p.Customer) {
			if h.Account == c.Account && h.Assigned < t.body.To {
				return p.Customer, h.Assigned, nil
			}
		}
		return nhi.ID{}, 0, nil
	}
	index := leaf.Index
	if leaf.Reverses != nil { // which is pruned
		index = *leaf.Reverses
	}
	who, ok := t.payers[account]
	if !ok {
		who = customer.AccountTenure(t.view, account, versions.Latest)
		t.payers[account] = who
	}
	if index < who.Since {
		who = customer.AccountTenure(t.view, account, index)
	}
	return who.Customer, leaf.Index, nil
}

func (t *Tally) charged(index uint64) (*kind.Charged, error) {
	e, err := t.snap.Event(t.tenant.Slot, index)
	if err != nil {
		return new(kind.Charged), err
	}
	return kind.DecodeCharged(e.Detail)
}

// assigned counts what was used under external ids while nobody knew whose they were. It is usage of now: the invoice of then may have been sent.
func (t *Tally) assigned(leaf *verify.Leaf) error {
	externals, err := t.externals(leaf)
	if err != nil {
		return err
	}
	for _, id := range externals {
		p, _ := customer.Resolve(t.view, id, leaf.Index)
		for _, h := range customer.ListHeld(t.view, p.Customer) {
			if h.Assigned == leaf.Index && h.External == id {
				if err := t.held(p.Customer, &h, leaf); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// externals returns the external ids that an event names.
func (t *Tally) externals(leaf *verify.Leaf) ([]nhi.Digest, error) {
	e, err := t.snap.Event(t.tenant.Slot, leaf.Index)
	if err != nil {
		return nil, err
	}
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return nil, fmt.Errorf("read leaf %d: %w", leaf.Index, err)
	}
	if leaf.Kind == kind.CustomerSet {
		b, err := kind.DecodeCustomerBody(ev.Body)
		return b.Externals, err
	}
	b, err := kind.DecodeSubscriptionBody(ev.Body)
	return []nhi.Digest{b.External}, err
}

// held counts what an account holds for a customer since a leaf.
func (t *Tally) held(who nhi.ID, h *customer.HeldAccount, since *verify.Leaf) error {
	return t.reported(h.First, h.Last+1, since.Index, func(e *ledger.StoredEvent, c *kind.Charged) error {
		if c.Account == h.Account {
			t.count(who, e.Leaf.Quantities, since.Index, since.Time, false)
		}
		return nil
	})
}

// again counts usage that a person sends once more, and has Stripe cancel what a person takes back.
func (t *Tally) again(leaf *verify.Leaf) error {
	e, err := t.snap.Event(t.tenant.Slot, leaf.Index)
	if err != nil {
		return err
	}
	if leaf.Kind == kind.StripeResolve {
		if len(e.Detail) == 0 {
			return nil
		}
		line, err := kind.DecodeStripeLine(e.Detail)
		if err != nil {
			return fmt.Errorf("read detail of leaf %d: %w", leaf.Index, err)
		}
		t.repeat(line, leaf)
		return nil
	}
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return fmt.Errorf("read leaf %d: %w", leaf.Index, err)
	}
	b, err := kind.DecodeStripeCancelBody(ev.Body)
	if err != nil {
		return fmt.Errorf("read leaf %d: %w", leaf.Index, err)
	}
	batch, err := ReadBatch(t.snap, t.tenant, b.Batch)
	if err != nil {
		return err
	}
	line := batch.Lines[b.Line] // the ledger has held it against their number
	line.Cancels = Identifier(t.snap.LedgerID(), t.tenant.ID, b.Batch, b.Line)
	if !b.Again || t.stripe(line.Customer, leaf.Index) == "" {
		line.Value = 0
	}
	t.repeat(&line, leaf)
	return nil
}

// repeat adds a line of its own for whoever the customer is at Stripe now.
func (t *Tally) repeat(line *kind.StripeLine, leaf *verify.Leaf) {
	l := *line
	if id := t.stripe(l.Customer, leaf.Index); id != "" {
		l.Stripe = id
	}
	l.Time = leaf.Time / int64(time.Second)
	t.append(l, leaf.Time)
}

func (t *Tally) append(l kind.StripeLine, at int64) {
	if t.since == 0 {
		t.since = at
	}
	t.body.Lines = append(t.body.Lines, l)
}

// count adds quantities that count as of a leaf, at a time.
func (t *Tally) count(who nhi.ID, quantities []verify.Quantity, index uint64, at int64, back bool) {
	conn, id := t.conn, t.stripe(who, index)
	if index < t.set {
		conn, _, _ = LookupConnection(t.view, index)
	}
	if conn == nil || id == "" {
		return
	}
	for _, q := range quantities {
		event := eventOf(conn, q.Meter)
		if event == "" || q.N == 0 {
			continue
		}
		g := group{who, id, event, at / int64(time.Hour), back}
		place, known := t.places[g]
		if !known {
			place = len(t.body.Lines)
			t.places[g] = place
			t.append(kind.StripeLine{Customer: who, Stripe: id, Event: g.event}, at)
		}
		l := &t.body.Lines[place]
		l.Time, l.Value = at/int64(time.Second), sum(l.Value, q.N, back)
	}
}

// eventOf returns the event name of a meter; empty: it is not handed over.
func eventOf(conn *kind.StripeSetBody, meter string) string {
	i, ok := slices.BinarySearchFunc(conn.Meters, meter, func(m kind.StripeMeter, name string) int { return strings.Compare(m.Meter, name) })
	if !ok {
		return ""
	}
	return conn.Meters[i].Event
}

// stripe returns who a customer was at Stripe as of a leaf; empty: nobody.
func (t *Tally) stripe(who nhi.ID, index uint64) string {
	l, ok := t.links[who]
	if !ok {
		l.id, l.since, _ = LookupCustomer(t.view, who, versions.Latest)
		t.links[who] = l
	}
	if index < l.since {
		l.id, _, _ = LookupCustomer(t.view, who, index)
	}
	return l.id
}

// sum adds to a value, or takes away. It stays at its bound: a value of such a size is refused by Stripe, and a person looks at it.
func sum(value int64, n uint64, back bool) int64 {
	if n > math.MaxInt64 {
		n = math.MaxInt64
	}
	if back {
		return value - min(int64(n), value+math.MaxInt64)
	}
	return value + min(int64(n), math.MaxInt64-value)
}

// ReadBatch returns what a leaf of kind stripe.batch says.
func ReadBatch(snap *ledger.Snapshot, t ledger.Tenant, index uint64) (*kind.StripeBatchBody, error) {
	e, err := snap.Event(t.Slot, index)
	if err != nil {
		return nil, fmt.Errorf("read batch: %w", err)
	}
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return nil, fmt.Errorf("read batch %d: %w", index, err)
	}
	return kind.DecodeStripeBatchBody(ev.Body)
}
