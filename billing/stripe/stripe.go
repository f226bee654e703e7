package stripe

import (
	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/eventbody"
	"github.com/creto-systems/creto/nhi/registry"
)

// Stripe decides about what is between a tenant and Stripe. It holds nothing of its own.
type Stripe struct{ meter *meter.Meter }

var _ ledger.Handler = (*Stripe)(nil)

// New returns a Stripe that sets the limits of entitlements through m.
func New(m *meter.Meter) *Stripe { return &Stripe{meter: m} }

// Kinds returns the kinds it decides, for the ledger's table.
func (s *Stripe) Kinds() []ledger.Kind {
	admin := func(name string, check func(*nhi.Event) error) ledger.Kind {
		return ledger.Kind{Name: name, Right: ledger.AdminRight(), Since: level.Stripe, Class: ledger.Ask, Handler: s, Cedar: true, InApply: true, Check: check}
	}
	node := func(name string, check func(*nhi.Event) error) ledger.Kind {
		return ledger.Kind{Name: name, Since: level.Stripe, Class: ledger.Ask, Handler: s, Nodes: true, InApply: true, Check: check}
	}
	payments := func(k ledger.Kind) ledger.Kind {
		if k.Since = level.Payments; !k.Nodes {
			k.Right = ledger.AdminRight(roles.Billing)
		}
		return k
	}
	batch := node(kind.StripeBatch, eventbody.Check(kind.DecodeStripeBatchBody))
	batch.Open = needed
	return []ledger.Kind{
		admin(kind.StripeSet, eventbody.Check(kind.DecodeStripeSetBody)),
		admin(kind.StripeCustomer, eventbody.Check(kind.DecodeStripeCustomerBody)),
		admin(kind.StripeResolve, eventbody.Check(kind.DecodeStripeResolveBody)),
		admin(kind.StripeCancel, eventbody.Check(kind.DecodeStripeCancelBody)),
		batch,
		node(kind.StripeSent, eventbody.Check(kind.DecodeStripeSentBody)),
		node(kind.StripeNotice, eventbody.Check(kind.DecodeStripeNoticeBody)),
		node(kind.StripeEntitled, eventbody.Check(kind.DecodeStripeEntitledBody)),
		payments(admin(kind.StripePayer, eventbody.Check(kind.DecodeStripeCustomerBody))),
		payments(admin(kind.InvoiceCollect, eventbody.Check(kind.DecodeCollectBody))),
		payments(node(kind.StripePayment, eventbody.Check(kind.DecodeStripePaymentBody))),
		payments(node(kind.StripeRefresh, eventbody.Check(kind.DecodeStripeRefreshBody))),
	}
}

// Name is the handler's.
func (s *Stripe) Name() string { return "stripe" }

// Tables are those its decisions write: its own, the meter's for limits, and billing's for payments.
func (s *Stripe) Tables() []ledger.Table {
	return append(s.meter.Tables(),
		TableOutbox, TableConnection, TableLink, TableName, TableEntitlement, TableNotice, TableProblem, TableBatch,
		tablePayer, billing.TableInvoice, billing.TablePaymentQueue)
}

// Expire is never called.
func (s *Stripe) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

// Decide decides about an event of one of its kinds.
func (s *Stripe) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	at = meter.OriginalStamp(ev, at)
	switch ev.Kind {
	case kind.StripePayer, kind.InvoiceCollect:
		if d := billing.Authorize(v, ev); !d.Outcome.Accepted() {
			return d
		}
		if ev.Kind == kind.StripePayer {
			return setPayer(v, ev)
		}
		return collect(v, ev, at)
	case kind.StripeSet, kind.StripeCustomer, kind.StripeResolve, kind.StripeCancel:
		if !meter.MayAdminister(v, ev, ev.Kind, v.Tenant().ID) {
			return meter.Refuse(verify.OutcomeUnauthorized, "only the authority, or a link that names "+ev.Kind+" on the tenant's root account, may do this")
		}
	default:
		if !byVoter(ev) {
			return meter.Refuse(verify.OutcomeUnauthorized, "voters of the cluster say what became of events for Stripe")
		}
	}
	out, connected := LookupOutbox(v)
	if !connected {
		if ev.Kind != kind.StripeSet {
			return meter.Refuse(verify.OutcomeNotFound, "the tenant is not connected to Stripe: begin with stripe.set")
		}
		out = &Outbox{Next: v.NextIndex()}
	}
	switch ev.Kind {
	case kind.StripeSet:
		return s.connect(v, ev, out)
	case kind.StripeCustomer:
		return link(v, ev, out)
	case kind.StripeResolve:
		return resolve(v, ev, out)
	case kind.StripeCancel:
		return cancel(v, ev, at)
	case kind.StripeBatch:
		return begin(v, ev, at, out)
	case kind.StripeSent:
		return sent(v, ev, out)
	case kind.StripeNotice:
		return notice(v, ev, out)
	case kind.StripeEntitled:
		return s.entitle(v, ev, at)
	case kind.StripePayment:
		return recordPayment(v, ev, at, out)
	case kind.StripeRefresh:
		return refresh(v, ev)
	}
	return meter.Refuse(verify.OutcomeUnsupported, "nothing is known of this kind")
}

func byVoter(ev *ledger.Event) bool {
	return ev.Signer != nil && ev.SignerSystem && ev.Signer.Type == registry.Node && ev.Signer.Role == registry.RoleVoter
}

func (s *Stripe) connect(v ledger.View, ev *ledger.Event, out *Outbox) ledger.Decision {
	b, err := kind.DecodeStripeSetBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if v.Active() >= level.StripeMappings {
		if why := checkMappings(v, b.Meters); why != "" {
			return meter.Refuse(verify.OutcomeInvalid, why)
		}
	}
	for _, f := range b.Features {
		if _, ok := s.meter.Location(v, v.Tenant().Zone); f.Period != kind.Total && !ok {
			return meter.Refuse(verify.OutcomeNotFound, "the system log has no rules for the tenant's time zone: an admin sets them with admin.tz")
		}
	}
	index := v.NextIndex()
	out.Wanted = index // other features may be worth something now
	return ledger.Decision{Writes: []ledger.Write{connections.Put(connectionKey, index, b), rows.Put(TableOutbox, outboxKey, out)}}
}
