package customer

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/eventbody"
)

// Customers decides about customers, plans and subscriptions, and about usage that names them. It holds nothing of its own.
type Customers struct{ meter *meter.Meter }

var _ ledger.Handler = (*Customers)(nil)

// New returns Customers that charge what they find an account for through m.
func New(m *meter.Meter) *Customers {
	m.SamePayer = samePayer
	return &Customers{meter: m}
}

// Kinds returns the kinds it decides, for the ledger's table.
func (c *Customers) Kinds() []ledger.Kind {
	admin := func(name string, check func(*nhi.Event) error) ledger.Kind {
		return ledger.Kind{Name: name, Right: ledger.AdminRight(), Since: level.Customers, Class: ledger.Ask, Handler: c, Cedar: true, InApply: true, Check: check}
	}
	standing := eventbody.Check(kind.DecodeStandingBody)
	set := admin(kind.CustomerSet, eventbody.Check(kind.DecodeCustomerBody))
	set.About = aboutCustomer
	plan := admin(kind.PlanSet, eventbody.Check(kind.DecodePlanBody))
	plan.Hold = checkPlanLevel
	return []ledger.Kind{
		set,
		admin(kind.CustomerAssign, eventbody.Check(kind.DecodeAssignBody)),
		plan,
		admin(kind.SubscriptionSet, eventbody.Check(kind.DecodeSubscriptionBody)),
		admin(kind.SubscriptionPause, standing), admin(kind.SubscriptionResume, standing), admin(kind.SubscriptionCancel, standing),
		{
			Name: kind.ExternalUsage, Right: ledger.WorkRight(roles.Billing), Since: level.Customers, Class: ledger.Ask, Handler: c, Cedar: true, Tokens: true, Open: unassigned,
			Check: eventbody.Check(kind.DecodeExternalUsageBody),
		},
	}
}

// aboutCustomer finds the leaves beside which a customer's names stand, by its id or by that of its own account.
func aboutCustomer(v ledger.View, subject nhi.ID, from uint64, fn func(uint64) bool) {
	if p, _, ok := payers.At(v, subject[:], versions.Latest); ok {
		if c, _, ok := LookupCustomer(v, p.Customer, versions.Latest); ok && c.Account == subject {
			subject = c.ID
		}
	}
	customers.Leaves(v, subject[:], from, fn)
}

// Name is the handler's.
func (c *Customers) Name() string { return "customer" }

// Tables are those its decisions write: its own, and the meter's, where usage is charged.
func (c *Customers) Tables() []ledger.Table {
	return append(c.meter.Tables(), TableUnassigned, TableHeld, TablePayer, TableCustomer, TablePlan, TableSubscription, TableExternal)
}

// Expire is never called: what comes to pass at a time stands in rows with that time.
func (c *Customers) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

// Decide decides about an event of one of its kinds.
func (c *Customers) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	if ev.Kind == kind.ExternalUsage {
		return c.decideUsage(v, ev, at)
	}
	if !meter.MayAdminister(v, ev, ev.Kind, v.Tenant().ID) {
		return meter.Refuse(verify.OutcomeUnauthorized, "only the authority, or a link that names "+ev.Kind+" on the tenant's root account, may do this")
	}
	at = meter.OriginalStamp(ev, at)
	switch ev.Kind {
	case kind.CustomerSet:
		return c.setCustomer(v, ev)
	case kind.CustomerAssign:
		return assign(v, ev, at)
	case kind.PlanSet:
		return setPlan(v, ev)
	case kind.SubscriptionSet:
		return c.setSubscription(v, ev, at)
	case kind.SubscriptionPause, kind.SubscriptionResume, kind.SubscriptionCancel:
		return c.setStanding(v, ev, at)
	}
	return meter.Refuse(verify.OutcomeUnsupported, "customers know nothing of this kind")
}

func (c *Customers) setCustomer(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeCustomerBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if _, ok := meter.LookupAccount(v, b.Account); !ok {
		return meter.Refuse(verify.OutcomeNotFound, "the account does not exist")
	}
	if _, ok := c.meter.Location(v, b.Zone); !ok {
		return meter.Refuse(verify.OutcomeNotFound, "the system log has no rules for the time zone: an admin sets them with admin.tz")
	}
	w := writer{v: v, index: v.NextIndex()}
	old, _, known := customers.At(v, b.ID[:], versions.Latest)
	if known {
		if old.Account != b.Account || old.Currency != b.Currency {
			return meter.Refuse(verify.OutcomeConflict, "account and currency of a customer cannot change: make another customer")
		}
		for _, e := range old.Externals {
			if !slices.Contains(b.Externals, e) {
				w.name(e, Payer{})
			}
		}
	} else {
		if p, _, ok := payers.At(v, b.Account[:], versions.Latest); ok && !p.Customer.IsZero() {
			return meter.Refuse(verify.OutcomeConflict, "another customer pays for this account")
		}
		w.add(payers.Put(b.Account[:], w.index, &Payer{Customer: b.ID, Account: b.Account}))
	}
	for _, e := range b.Externals {
		if known && slices.Contains(old.Externals, e) {
			continue
		}
		if p, _, ok := externals.At(v, e[:], versions.Latest); ok && !p.Customer.IsZero() {
			return meter.Refuse(verify.OutcomeConflict, "an external id names another customer, or was assigned")
		}
		w.bind(e, Payer{Customer: b.ID, Account: b.Account})
	}
	w.add(customers.Put(b.ID[:], w.index, b))
	return ledger.Decision{Writes: w.done(), Bump: w.bump}
}
