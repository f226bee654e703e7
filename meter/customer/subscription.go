package customer

import (
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// Standing says whether a subscription's fees are charged. The numbers stand in rows.
type Standing uint8

// The standings. Canceled is final.
const (
	Active   Standing = 1
	Paused   Standing = 2
	Canceled Standing = 3
)

var standingNames = [...]string{Active: "active", Paused: "paused", Canceled: "canceled"}

// String returns the name used in APIs.
func (s Standing) String() string {
	if s >= Active && s <= Canceled {
		return standingNames[s]
	}
	return "unknown"
}

// Subscription is one version of a subscription's terms.
type Subscription struct {
	Customer nhi.ID      `cbor:"1,keyasint"`
	Account  nhi.ID      `cbor:"2,keyasint"` // where its usage is charged
	Plan     string      `cbor:"3,keyasint"`
	PlanLeaf uint64      `cbor:"4,keyasint"` // index of the plan's version
	External nhi.Digest  `cbor:"5,keyasint,omitzero"`
	Anchor   uint8       `cbor:"6,keyasint"` // day of the month on which periods begin
	Start    int64       `cbor:"7,keyasint"` // ns
	TrialEnd int64       `cbor:"8,keyasint"` // ns; 0 = no trial
	Standing Standing    `cbor:"9,keyasint"`
	From     int64       `cbor:"10,keyasint"` // ns: since when this version counts
	Change   kind.Change `cbor:"11,keyasint"` // what became of the period in which it began to
	// Counted is since when periods are counted, if not from the start: a plan began whose periods have another length.
	Counted int64 `cbor:"12,keyasint,omitzero"` // ns
	// Restarts says that Counted ended the period before it early.
	Restarts bool `cbor:"13,keyasint,omitzero"`
	// Deferred says that no fee is due before the trial ends. A trial that is extended after its end loses that.
	Deferred bool `cbor:"14,keyasint,omitzero"`
}

// PeriodAt returns the billing period that a time lies in, by the months of the plan that the terms name, or by parts of them.
func (s *Subscription) PeriodAt(loc *time.Location, months uint8, at int64) meter.Instance {
	return PeriodAt(loc, s.Anchor, months, max(s.Start, s.Counted), at)
}

// InForce returns the terms of a subscription at a time, as the log had them at an index: of the versions that count by then the last
// one. since is the index of its leaf.
func InForce(v ledger.View, id nhi.ID, index uint64, at int64) (s *Subscription, since uint64, ok bool) {
	subscriptions.Back(v, id[:], index, func(r *Subscription, i uint64) bool {
		if r.From <= at {
			s, since, ok = r, i, true
		}
		return !ok
	})
	return s, since, ok
}

func (c *Customers) setSubscription(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeSubscriptionBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	last, _, known := subscriptions.At(v, b.ID[:], versions.Latest)
	if known && b.Customer.IsZero() {
		b.Customer = last.Customer
	}
	payer, _, ok := customers.At(v, b.Customer[:], versions.Latest)
	if !ok {
		return meter.Refuse(verify.OutcomeNotFound, "the customer does not exist")
	}
	plan, planLeaf, ok := plans.At(v, []byte(b.Plan), versions.Latest)
	switch {
	case !ok:
		return meter.Refuse(verify.OutcomeNotFound, "the plan does not exist")
	case plan.Currency != payer.Currency:
		return meter.Refuse(verify.OutcomeConflict, "the plan is in another currency than the customer's")
	}
	loc, ok := c.meter.Location(v, zoneOf(v, payer))
	if !ok {
		return meter.Refuse(verify.OutcomeNotFound, "the system log has no rules for the customer's time zone")
	}
	w := writer{v: v, index: v.NextIndex()}
	next := Subscription{Plan: b.Plan, PlanLeaf: planLeaf, Change: b.Change, Standing: Active}
	if known {
		if r := c.change(v, &next, last, b, at, loc); r != nil {
			return *r
		}
	} else if r := w.begin(&next, b, payer, at, loc); r != nil {
		return *r
	}
	if next.External != b.External && b.External != (nhi.Digest{}) {
		if r := w.rename(&next, b, at); r != nil {
			return *r
		}
	}
	w.add(subscriptions.Put(b.ID[:], w.index, &next))
	return ledger.Decision{Writes: w.done(), Bump: w.bump}
}

func refused(code verify.OutcomeCode, hint string) *ledger.Decision {
	d := meter.Refuse(code, hint)
	return &d
}

// begin fills in what stays for a subscription's life, and takes its account.
func (w *writer) begin(next *Subscription, b *kind.SubscriptionBody, payer *kind.CustomerBody, at ledger.Stamp, loc *time.Location) *ledger.Decision {
	next.Customer, next.Account, next.Start, next.TrialEnd, next.Anchor = b.Customer, b.Account, b.Start, b.TrialEnd, b.Anchor
	if next.Account.IsZero() {
		next.Account = payer.Account
	}
	if next.Start == 0 {
		next.Start = at.Time
	}
	if next.Anchor == 0 {
		next.Anchor = uint8(time.Unix(0, next.Start).In(loc).Day())
	}
	next.From, next.Deferred = next.Start, next.TrialEnd != 0 && w.v.Active() >= level.TrialEnds
	if next.Account != payer.Account && !(meter.Tree{View: w.v}).IsDescendant(next.Account, payer.Account) {
		return refused(verify.OutcomeNotFound, "the account does not exist below the customer's")
	}
	if p, _, ok := payers.At(w.v, next.Account[:], versions.Latest); ok {
		if p.Customer != b.Customer {
			return refused(verify.OutcomeConflict, "another customer pays for this account")
		}
		if !p.Subscription.IsZero() && !ended(w.v, p.Subscription, at.Time) {
			return refused(verify.OutcomeConflict, "another subscription is charged at this account: give this one an account of its own below the customer's")
		}
	}
	w.add(payers.Put(next.Account[:], w.index, &Payer{Customer: b.Customer, Subscription: b.ID, Account: next.Account}))
	return nil
}

// rename lets another external id stand for a subscription. An id can pass from a subscription that has ended to the next.
func (w *writer) rename(next *Subscription, b *kind.SubscriptionBody, at ledger.Stamp) *ledger.Decision {
	p, _, ok := externals.At(w.v, b.External[:], versions.Latest)
	if ok && !p.Customer.IsZero() && p.Subscription != b.ID && !ended(w.v, p.Subscription, at.Time) {
		return refused(verify.OutcomeConflict, "the external id names another subscription")
	}
	if next.External != (nhi.Digest{}) {
		w.name(next.External, Payer{})
	}
	next.External = b.External
	w.bind(b.External, Payer{Customer: next.Customer, Subscription: b.ID, Account: next.Account})
	return nil
}

func ended(v ledger.View, id nhi.ID, at int64) bool {
	s, _, ok := InForce(v, id, versions.Latest, at)
	return ok && s.Standing == Canceled
}

// change fills in the next version of a subscription that there is.
func (c *Customers) change(v ledger.View, next, last *Subscription, b *kind.SubscriptionBody, at ledger.Stamp, loc *time.Location) *ledger.Decision {
	switch {
	case last.From > at.Time:
		return refused(verify.OutcomeConflict, "a change is to come already: resume the subscription, which drops it, or cancel it")
	case last.Standing == Canceled:
		return refused(verify.OutcomeClosed, "the subscription is canceled")
	case b.Customer != last.Customer || !b.Account.IsZero() && b.Account != last.Account ||
		b.Anchor != 0 && b.Anchor != last.Anchor || b.Start != 0 && b.Start != last.Start:
		return refused(verify.OutcomeConflict, "customer, account, anchor and start of a subscription cannot change: make another one")
	}
	next.Customer, next.Account, next.External, next.Anchor, next.Start = last.Customer, last.Account, last.External, last.Anchor, last.Start
	next.Standing, next.TrialEnd = last.Standing, last.TrialEnd
	if b.TrialEnd != 0 {
		next.TrialEnd = b.TrialEnd
	}
	next.From, next.Counted, next.Restarts = from(v, last, b.Change, at, loc), last.Counted, last.Restarts
	next.Deferred = last.Deferred && (next.From < last.TrialEnd || next.TrialEnd == last.TrialEnd)
	switch {
	case monthsOf(v, last) == monthsOf(v, next):
	case b.Change == kind.ChangeNext && !inTrial(v, last, at):
		next.Counted, next.Restarts = next.From, false
	case v.Active() < level.TrialEnds:
		return refused(verify.OutcomeConflict, "the plan's periods have another length: it can begin when the running period ends (next)")
	default:
		next.restart(at, loc)
	}
	return nil
}

// restart begins a new period with the day of the change. If that has begun, it belongs to the old plan.
func (s *Subscription) restart(at ledger.Stamp, loc *time.Location) {
	t := time.Unix(0, s.From).In(loc)
	day := time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, loc)
	if day.UnixNano() <= at.Time {
		day = time.Date(t.Year(), t.Month(), t.Day()+1, 0, 0, 0, 0, loc)
	}
	s.From, s.Counted, s.Anchor, s.Restarts, s.Change = day.UnixNano(), day.UnixNano(), uint8(day.Day()), true, kind.ChangeProrated
}

// inTrial reports whether the end of a subscription's trial is what comes next for it.
func inTrial(v ledger.View, s *Subscription, at ledger.Stamp) bool {
	return v.Active() >= level.TrialEnds && at.Time < s.TrialEnd
}

// setStanding pauses, resumes or cancels. A cancellation at once stands above whatever is to come; to resume drops it.
func (c *Customers) setStanding(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeStandingBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	last, _, ok := subscriptions.At(v, b.Subscription[:], versions.Latest)
	if !ok {
		return meter.Refuse(verify.OutcomeNotFound, "the subscription does not exist")
	}
	pending := last.From > at.Time
	now, _, begun := InForce(v, b.Subscription, versions.Latest, at.Time)
	if !begun {
		now = last
	}
	next := *now
	next.Change, next.External = b.Change, last.External // which has changed at once
	switch {
	case begun && now.Standing == Canceled:
		return meter.Refuse(verify.OutcomeClosed, "the subscription is canceled")
	case ev.Kind == kind.SubscriptionCancel && (!pending || b.Change != kind.ChangeNext):
		next.Standing = Canceled
	case ev.Kind == kind.SubscriptionResume && begun && (pending || now.Standing == Paused):
		next.Standing = Active
	case ev.Kind == kind.SubscriptionPause && !pending && now.Standing == Active:
		next.Standing = Paused
	default:
		return meter.Refuse(verify.OutcomeConflict, "the subscription is "+now.Standing.String()+", or a change is to come already")
	}
	payer, _, ok := customers.At(v, now.Customer[:], versions.Latest)
	if !ok {
		return meter.Refuse(verify.OutcomeNotFound, "the customer does not exist")
	}
	loc, ok := c.meter.Location(v, zoneOf(v, payer))
	if !ok {
		return meter.Refuse(verify.OutcomeNotFound, "the system log has no rules for the customer's time zone")
	}
	if ev.Kind != kind.SubscriptionCancel && b.Change == kind.ChangeNow && v.Active() >= level.TrialEnds {
		next.Change = kind.ChangeProrated // a paused day is never charged
	}
	next.From = from(v, now, b.Change, at, loc)
	return ledger.Decision{Writes: []ledger.Write{subscriptions.Put(b.Subscription[:], v.NextIndex(), &next)}}
}

// zoneOf is the zone that a customer's periods follow.
func zoneOf(v ledger.View, b *kind.CustomerBody) string {
	if b.Zone != "" {
		return b.Zone
	}
	return v.Tenant().Zone
}

// from is when a change begins to count.
func from(v ledger.View, s *Subscription, c kind.Change, at ledger.Stamp, loc *time.Location) int64 {
	if c != kind.ChangeNext {
		return at.Time
	}
	if inTrial(v, s, at) {
		return s.TrialEnd
	}
	return s.PeriodAt(loc, monthsOf(v, s), at.Time).End
}

// monthsOf is how long a period of a subscription's plan is.
func monthsOf(v ledger.View, s *Subscription) uint8 {
	if plan, _, ok := plans.At(v, []byte(s.Plan), s.PlanLeaf); ok {
		return plan.Months
	}
	return 1
}

// PeriodAt returns the billing period that a time lies in: some months, counted from the one that a subscription started in, each
// beginning on the anchor day.
func PeriodAt(loc *time.Location, anchor, months uint8, start, at int64) meter.Instance {
	first := meter.InstanceAt(kind.Month, int(anchor), loc, start)
	p := meter.InstanceAt(kind.Month, int(anchor), loc, max(at, start))
	into := (month(loc, p.Start) - month(loc, first.Start)) % int(months)
	for range into {
		p.Start = meter.InstanceAt(kind.Month, int(anchor), loc, p.Start-1).Start
	}
	for range int(months) - into - 1 {
		p.End = meter.InstanceAt(kind.Month, int(anchor), loc, p.End).End
	}
	return p
}

// month counts months.
func month(loc *time.Location, at int64) int {
	t := time.Unix(0, at).In(loc)
	return t.Year()*12 + int(t.Month())
}
