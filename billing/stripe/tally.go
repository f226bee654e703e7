package stripe

import (
	"cmp"
	"crypto/sha256"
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
	// Span is the longest time that one line covers. Stripe bills a line in the period of its last
	// leaf, so this bounds how far usage moves across a renewal. Zero means one minute.
	Span time.Duration

	tenant  ledger.Tenant
	body    kind.StripeBatchBody
	places  map[group]place // of lines that can still grow
	since   int64           // ns: of the first leaf that counts for something
	pending []entry         // what the leaf being read adds
	notices []*kind.StripeNoticeBody
	noticed map[string]bool // causes of the notices so far

	// Of one call of Read.
	snap     *ledger.Snapshot
	view     ledger.View
	payers   map[nhi.ID]customer.Tenure // by account, the latest
	links    map[nhi.ID]linked
	mappings []mapping // as of the leaf being read; nil if not loaded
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
	back          bool   // taken back
	minute        int64  // in which reversed usage was billed
	reassigned    uint64 // leaf that takes usage back by reassigning it
}

// place is where a group's line is in the batch.
type place struct {
	line  int
	first int64 // ns: time of its first leaf
}

// entry is what one leaf adds to a group.
type entry struct {
	group
	n  uint64
	at int64 // ns: the time that Stripe bills it at
}

// errFull ends a reading: the batch has no room for what another leaf may bring.
var errFull = errors.New("the batch is full")

// NewTally returns an empty one that begins with a leaf.
func NewTally(t ledger.Tenant, from uint64) *Tally {
	return &Tally{tenant: t, body: kind.StripeBatchBody{From: from, To: from}, places: make(map[group]place), noticed: make(map[string]bool)}
}

// Batch returns what was read so far.
func (t *Tally) Batch() *kind.StripeBatchBody { return &t.body }

// Since is the time of the first leaf that counts for something, 0 without one.
func (t *Tally) Since() int64 { return t.since }

// TakeNotices returns and forgets the problems that Read has found: usage that is in no line
// because Stripe would bill it wrongly. The caller must commit them before the batch. Their IDs
// depend only on the log, so each is recorded once.
func (t *Tally) TakeNotices() []*kind.StripeNoticeBody {
	notices := t.notices
	t.notices = nil
	return notices
}

// report adds a notice unless one with the same cause was added before.
func (t *Tally) report(cause string, p kind.StripeProblem) {
	if !t.noticed[cause] {
		t.noticed[cause] = true
		p.Reason = p.Reason[:min(len(p.Reason), kind.MaxStripeReason)]
		t.notices = append(t.notices, &kind.StripeNoticeBody{ID: NoticeID(cause), Problems: []kind.StripeProblem{p}})
	}
}

// NoticeID returns the ID of a notice that Creto raises itself.
func NoticeID(cause string) string {
	sum := sha256.Sum256([]byte(cause))
	return fmt.Sprintf("evt_creto_%x", sum[:16])
}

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
	defer func() { t.snap, t.view, t.payers, t.links, t.mappings = nil, nil, nil, nil, nil }()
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
	t.body.To, t.mappings = end, nil
	if len(page.Events) > 0 {
		t.body.To = page.Events[0].Index
	}
	return nil
}

// add counts one leaf, or returns errFull and counts nothing of it.
func (t *Tally) add(leaf *verify.Leaf) (err error) {
	if !leaf.Outcome.Code.Accepted() {
		return nil
	}
	if len(t.body.Lines) == kind.MaxStripeLines {
		return errFull
	}
	// The cluster that first accepted a lost event has sent what it causes, under an identifier that is lost too.
	if _, lost := nhi.LostUsageIndex(leaf.Token); lost {
		if leaf.Kind == kind.MeterDefine || leaf.Kind == kind.MeterRetire {
			t.mappings = nil
		}
		return nil
	}
	t.pending = t.pending[:0]
	switch leaf.Kind {
	case kind.StripeResolve, kind.StripeCancel:
		return t.again(leaf)
	case kind.StripeSet:
		t.mappings = nil
	case kind.MeterDefine, kind.MeterRetire:
		t.mappings = nil
		t.redefined(leaf)
	case kind.CustomerAssign:
		err = t.given(leaf)
	case kind.CustomerSet, kind.SubscriptionSet:
		err = t.assigned(leaf)
	default:
		err = t.takenBack(leaf)
	}
	if err == nil {
		err = t.used(leaf)
	}
	if err != nil {
		return err
	}
	return t.flush(leaf)
}

// used counts a leaf for the meters that are made of it.
func (t *Tally) used(leaf *verify.Leaf) error {
	amounts, err := t.measure(leaf, leaf.Index)
	if err != nil || len(amounts) == 0 {
		return err
	}
	who, _, err := t.customerOf(leaf)
	if err == nil {
		t.count(entry{group: group{customer: who}, at: leaf.Time}, amounts, leaf.Index)
	}
	return err
}

// takenBack subtracts the usage that a leaf reverses or voids. The negative line is dated when the
// usage was billed, because Stripe gives nothing back for a period whose total is below zero.
func (t *Tally) takenBack(leaf *verify.Leaf) error {
	var index uint64
	switch {
	case leaf.Reverses != nil:
		index = *leaf.Reverses
	case leaf.Kind == ledger.KindVoid && leaf.Cause != nil: // a count includes events without quantities
		index = leaf.Cause.Index
		by, err := t.snap.TakenBack(t.tenant.Slot, index, index+1)
		if err != nil || by[index] != leaf.Index {
			return err
		}
	default:
		return nil
	}
	use, err := t.leafAt(index)
	if errors.Is(err, ledger.ErrPruned) {
		if len(leaf.Quantities) > 0 && len(t.mappingsAt(index)) > 0 {
			t.report(fmt.Sprint("pruned ", leaf.Index), kind.StripeProblem{
				Reason: fmt.Sprintf("leaf %d reverses usage that has been pruned: issue a credit note if Stripe billed it", leaf.Index),
			})
		}
		return nil
	}
	if err != nil || !use.Outcome.Code.Accepted() {
		return err
	}
	who, since, err := t.customerOf(use)
	if err != nil || who.IsZero() {
		return err
	}
	at, err := t.billedAt(use, since)
	if err != nil {
		return err
	}
	return t.countUse(entry{group: group{customer: who, back: true, minute: at / int64(time.Minute)}, at: at}, use, since)
}

func (t *Tally) leafAt(index uint64) (*verify.Leaf, error) {
	raw, err := t.snap.Leaf(t.tenant.Slot, index)
	if err != nil {
		return nil, err
	}
	return verify.DecodeLeaf(raw)
}

// billedAt returns the time at which usage was billed: that of the leaf at which it was counted.
func (t *Tally) billedAt(use *verify.Leaf, counted uint64) (int64, error) {
	if counted == use.Index {
		return use.Time, nil
	}
	leaf, err := t.leafAt(counted)
	switch {
	case errors.Is(err, ledger.ErrPruned):
		return use.Time, nil
	case err != nil:
		return 0, err
	}
	return leaf.Time, nil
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
		if c.Account != h.Account {
			return nil
		}
		return t.countUse(entry{group: group{customer: who}, at: since.Time}, e.Leaf, since.Index)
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

// countUse is count for a leaf that has not been measured yet.
func (t *Tally) countUse(e entry, use *verify.Leaf, index uint64) error {
	amounts, err := t.measure(use, index)
	if err == nil {
		t.count(e, amounts, index)
	}
	return err
}

// count adds amounts to the pending entries if e's customer was linked as of an index. e gives the
// customer, sign and time. Entries of one group merge and keep the earliest time.
func (t *Tally) count(e entry, amounts []amount, index uint64) {
	if e.customer.IsZero() || len(amounts) == 0 {
		return
	}
	if e.stripe = t.stripe(e.customer, index); e.stripe == "" {
		return
	}
	for _, a := range amounts {
		if a.fault != "" {
			t.withhold(a.mapping, e.at)
			continue
		}
		e.event, e.n = a.Event, min(a.n, math.MaxInt64)
		i := slices.IndexFunc(t.pending, func(p entry) bool { return p.group == e.group })
		if i < 0 {
			t.pending = append(t.pending, e)
			continue
		}
		p := &t.pending[i]
		p.n, p.at = min(p.n+e.n, math.MaxInt64), min(p.at, e.at)
	}
}

// flush moves the pending entries of a leaf into lines.
func (t *Tally) flush(leaf *verify.Leaf) error {
	if n := len(t.body.Lines); n > 0 && n+len(t.pending) > kind.MaxStripeLines {
		return errFull
	}
	span := int64(cmp.Or(t.Span, time.Minute))
	for i, e := range t.pending {
		seconds := e.at / int64(time.Second)
		if p, open := t.places[e.group]; open && e.at-p.first < span && e.at/int64(time.Hour) == p.first/int64(time.Hour) {
			l := &t.body.Lines[p.line]
			if l.Value = sum(l.Value, e.n, e.back); e.back {
				l.Time = min(l.Time, seconds)
			} else {
				l.Time = seconds
			}
			continue
		}
		line := kind.StripeLine{Customer: e.customer, Stripe: e.stripe, Event: e.event, Time: seconds, Value: sum(0, e.n, e.back)}
		if len(t.body.Lines) == kind.MaxStripeLines {
			t.report(fmt.Sprint("overflow ", leaf.Index, i), kind.StripeProblem{
				Reason: fmt.Sprintf("not sent: leaf %d makes more lines than a batch holds", leaf.Index), Line: &line,
			})
			continue
		}
		t.places[e.group] = place{len(t.body.Lines), e.at}
		t.append(line, leaf.Time)
	}
	return nil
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
