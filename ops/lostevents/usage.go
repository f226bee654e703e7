package lostevents

import (
	"cmp"
	"errors"
	"maps"
	"math/big"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// Why usage cannot be recorded again. Each would risk a wrong amount.
const (
	whySender  = "its sender is newer than the backup"
	whyAccount = "its account is newer than the backup"
	whyPayer   = "another customer paid for it at the backup"
	whyScale   = "its meter had another scale at the backup"
	whyOpen    = "its model call was open at the backup"
	whyKind    = "a meter would count it differently as a usage event"
	whyLevel   = "the backup is below feature level 8, and no customer pays for this spend"
	whyTooMany = "the file is full"
)

// Usage is what a customer used of a meter after the backup, without what was reversed.
type Usage struct {
	Customer string `json:"customer,omitempty"` // empty if nobody is known to pay
	Name     string `json:"name,omitempty"`
	Meter    string `json:"meter"`
	Quantity string `json:"quantity"` // at the meter's scale
	Events   uint64 `json:"events"`
	// NotRecordable says why the tenant's file lacks this usage. It is empty if the file has it.
	NotRecordable string `json:"not_recordable,omitempty"`
}

// report is an accepted event with quantities.
type report struct {
	customer   nhi.ID
	quantities []verify.Quantity
	why        string
	billable   bool // a customer pays for it, or will once its external ID is assigned
	takenBack  bool
	unlisted   bool // another branch lists it
	place      int  // in usages.events, if why is empty; only a call has more than one, and none is reversed
}

// usages collects a tenant's lost usage.
type usages struct {
	view    ledger.View // of the backup
	names   *Names
	payers  *payers
	rewrite *rewriter

	scales   map[string]uint8             // of the meters that were defined after the backup
	reports  map[uint64]*report           // by index
	reserved map[uint64]*lost.Reservation // by index
	broken   map[uint64]string            // why the file lacks an event of a lease that was open at the backup
	events   []lost.FileUsage
}

func newUsages(view ledger.View, names *Names) *usages {
	return &usages{
		view: view, names: names, payers: newPayers(view), rewrite: newRewriter(view),
		scales: make(map[string]uint8), reports: make(map[uint64]*report),
		reserved: make(map[uint64]*lost.Reservation), broken: make(map[uint64]string),
	}
}

// inFile reports whether the file records the usage at an index again, or keeps it reversed.
func (u *usages) inFile(index uint64) bool {
	r := u.reports[index]
	return r != nil && r.why == ""
}

// unlist leaves the usage at an index out of the totals.
func (u *usages) unlist(index uint64) {
	if r := u.reports[index]; r != nil {
		r.unlisted = true
	}
}

// add notes an accepted event.
func (u *usages) add(e *segment.Event, body []byte) error {
	if index, ok := invoice.TakenBack(e.Leaf); ok {
		if r := u.reports[index]; r != nil {
			if r.takenBack = true; r.why == "" {
				u.events[r.place].Unbilled = true
			}
		}
		return nil
	}
	if e.Leaf.Kind == kind.MeterDefine {
		b, err := kind.DecodeMeterBody(body)
		if err == nil {
			u.scales[b.Name] = b.Scale
		}
		return err
	}
	if e.Leaf.Kind == kind.Reserve {
		ev, err := nhi.DecodeEvent(e.Payload)
		if err != nil {
			return err
		}
		u.reserved[e.Leaf.Index] = &lost.Reservation{ID: ev.ID, Intent: ev.Intent(e.Leaf.Payload)}
	}
	if err := errors.Join(u.payers.add(e.Leaf, body), u.rewrite.note(e.Leaf, body)); err != nil {
		return err
	}
	if leaf := aggregate.Billable(e.Leaf); len(leaf.Quantities) > 0 || u.rewrite.openLease(leaf) != 0 {
		return u.addReport(e, leaf, body)
	}
	return nil
}

// addRefused keeps the ID of reversed usage used up, if the lost log had done that after an earlier restore.
func (u *usages) addRefused(e *segment.Event) {
	if _, again := nhi.LostUsageIndex(e.Leaf.Token); !again || e.Leaf.Outcome.Code != verify.OutcomeClosed {
		return
	}
	if ev, err := nhi.DecodeEvent(e.Payload); err == nil && u.obstacle(ev, nil) == "" {
		u.events = append(u.events, lost.FileUsage{Usage: lost.Usage{Event: e.Payload, Committed: e.Leaf.Time, Unbilled: true}})
	}
}

func (u *usages) addReport(e *segment.Event, leaf *verify.Leaf, body []byte) error {
	r := &report{quantities: leaf.Quantities}
	account, lease := u.rewrite.userOf(leaf, body).account, u.rewrite.openLease(leaf)
	r.customer = u.payers.of(account)
	before, _ := customer.PayerOf(u.view, account, versions.Latest)
	if leaf.Kind == kind.ExternalUsage {
		charged, err := kind.DecodeCharged(e.Detail)
		if err != nil {
			return err
		}
		b, err := kind.DecodeExternalUsageBody(body)
		if err != nil {
			return err
		}
		before, _ = customer.Resolve(u.view, b.External, versions.Latest)
		r.customer, r.billable = charged.Customer, true
	}
	r.billable = r.billable || !r.customer.IsZero()
	events, why, err := u.rewrite.events(e, body, r.billable)
	if err != nil {
		return err
	}
	u.reports[leaf.Index] = r
	if r.why = cmp.Or(u.broken[lease], why); r.why == "" {
		r.why = u.obstacle(events[0], leaf.Quantities)
	}
	// The checklist's command for spend needs no new level, and is shown only for what the file lacks.
	rewritten := lease == 0 && (leaf.Kind != kind.Usage || leaf.Lease != nil)
	if r.why == "" && rewritten && !r.billable && u.view.Active() < level.LostUsage && len(costOf(e, 0)) > 0 {
		r.why = whyLevel
	}
	// Usage without a payer goes to the first later one, so a customer can be created again afterward.
	if r.why == "" && !before.Customer.IsZero() && before.Customer != r.customer {
		r.why = whyPayer
	}
	if r.why != "" {
		if lease != 0 { // a later settlement would leave a gap, and the close would include this one
			u.broken[lease] = r.why
		}
		return nil
	}
	var reservation *lost.Reservation
	if leaf.Lease != nil {
		reservation = u.reserved[u.rewrite.leaseIDs.Leaf(leaf.Lease.ID)]
	}
	if reservation != nil && events[0].ID == newID(leaf, 0) {
		events[0].ID = settlementID(reservation, leaf)
	}
	r.place = len(u.events)
	for i, ev := range events {
		payload, err := ev.Encode()
		if err != nil {
			return err
		}
		recorded := lost.FileUsage{Usage: lost.Usage{Event: payload, Committed: leaf.Time, Cost: costOf(e, i)}, Customer: before.Customer}
		recorded.Reservation = reservation
		u.events = append(u.events, recorded)
	}
	return nil
}

// costOf returns what one of the events that stand for a lost one charges to money budgets. The first
// has it all. The cost of a lease's usage is not in its leaf.
func costOf(e *segment.Event, position int) map[string]lost.Amount {
	cost := make(map[string]lost.Amount)
	for _, draw := range kind.ReadUsageDetail(e.Leaf.Kind, e.Detail).Draws {
		cost[draw.Meter] = lost.Amount(draw.Amount)
	}
	for _, q := range e.Leaf.Quantities {
		if _, money := kind.MoneyCurrency(q.Meter); money {
			cost[q.Meter] = lost.Amount(plus(uint64(cost[q.Meter]), q.N))
		}
	}
	for name := range cost {
		if position > 0 {
			cost[name] = 0
		}
	}
	return cost
}

// obstacle returns why the restored state cannot take an event, or "".
func (u *usages) obstacle(ev *nhi.Event, quantities []verify.Quantity) string {
	rescaled := func(q verify.Quantity) bool {
		before, _ := catalog.Lookup(u.view, q.Meter, versions.Latest)
		return u.scaleOf(q.Meter) != before.Scale
	}
	// A sender that is created again has another ID, so its replay would not be a duplicate.
	if _, ok := ledger.LostUsageSender(u.view, ev.Agent); !ok {
		return whySender
	}
	if _, ok := meter.LookupAccount(u.view, ev.Account); !ok {
		return whyAccount
	}
	if slices.ContainsFunc(quantities, rescaled) {
		return whyScale
	}
	if len(u.events)+kind.MaxCallItems > lost.MaxFileEvents {
		return whyTooMany
	}
	return ""
}

func (u *usages) scaleOf(name string) uint8 {
	if scale, ok := u.scales[name]; ok {
		return scale
	}
	definition, _ := catalog.Lookup(u.view, name, versions.Latest)
	return definition.Scale
}

// byCustomer returns the totals, and whether the file has all usage that customers pay for.
func (u *usages) byCustomer() (list []Usage, complete bool) {
	type key struct {
		customer   nhi.ID
		meter, why string
	}
	type total struct {
		sum    big.Int
		events uint64
	}
	totals, complete := make(map[key]*total), true
	for _, r := range u.reports {
		if r.takenBack || r.unlisted {
			continue
		}
		complete = complete && (r.why == "" || !r.billable)
		for _, q := range r.quantities {
			k := key{r.customer, q.Meter, r.why}
			if totals[k] == nil {
				totals[k] = new(total)
			}
			totals[k].sum.Add(&totals[k].sum, new(big.Int).SetUint64(q.N))
			totals[k].events++
		}
	}
	for _, k := range slices.SortedFunc(maps.Keys(totals), func(a, b key) int {
		return cmp.Or(compareIDs(a.customer, b.customer), cmp.Compare(a.meter, b.meter), cmp.Compare(a.why, b.why))
	}) {
		row := Usage{Meter: k.meter, Quantity: u.format(k.meter, &totals[k].sum), Events: totals[k].events, NotRecordable: k.why}
		if !k.customer.IsZero() {
			row.Customer, row.Name = k.customer.String(), u.names.Customer(k.customer)
		}
		list = append(list, row)
	}
	return list, complete
}

func (u *usages) format(name string, n *big.Int) string {
	scale := int(u.scaleOf(name))
	if _, money := kind.MoneyCurrency(name); money {
		scale = kind.MoneyScale
	}
	unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)
	text := new(big.Rat).SetFrac(n, unit).FloatString(scale)
	if short, err := price.Parse(text); err == nil {
		return short.String()
	}
	return text
}
