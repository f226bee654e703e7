package domains

import (
	"context"
	"runtime"
	"slices"

	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/access/consent"
	"github.com/creto-systems/creto/access/provision"
	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/admin/erasure"
	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/cost"
	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/billing/priced"
	"github.com/creto-systems/creto/billing/signup"
	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/update"
	"github.com/creto-systems/creto/messaging"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/customer"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/scan"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/notify"
	"github.com/creto-systems/creto/notify/expiry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/control/counter"
	"github.com/creto-systems/creto/oversight/escape"
	"github.com/creto-systems/creto/oversight/gap"
	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/oversight/restorereview"
	"github.com/creto-systems/creto/oversight/toolcatalog"
	"github.com/creto-systems/creto/oversight/toolinput"
	"github.com/creto-systems/creto/oversight/twoadmins"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/sandboxtoken"
)

// Domains are the rooms whose handlers the ledger calls, wired to one another: what one uses of another is a function of the
// same view, so one event changes both in one step.
type Domains struct {
	Meter      *meter.Meter
	Catalog    catalog.Catalog
	Sources    *catalog.Cache // which meters events over HTTP feed
	Dimensions *Dimensions    // which dimensions of usage are declared
	Scans      *scan.Queue    // of long queries, on all listeners
	Reads      *scan.Queue    // of reads of large addenda, by caller
	Books      *cost.Books    // parsed price books
	Rollups    *cost.Rollups  // for cost queries; nil without a data directory
	Customers  *customer.Customers
	Billing    billing.Billing
	Stripe     *stripe.Stripe
	Calls      calls.Calls
	Oversight  *oversight.Oversight
	Escapes    *escape.Finder
	Sandbox    *sandbox.Sandbox
	Outbox     *outbox.Outbox
	Messaging  *messaging.Messaging
}

// New makes the rooms and wires them.
func New() *Domains {
	m, escapes := meter.New(), new(escape.Finder)
	o := oversight.New(oversight.Config{
		PeriodEnd: periodEnd(m), Reserver: reserver{m}, Performer: performer{m}, Tree: Tree, Ancestors: Ancestors, Notifier: notify.Notifier{},
		ParseTool: toolinput.Parse, ParseToolWithout: toolinput.ParseWithout, RaiseBudget: performer{m}.raiseBudget,
		InRun: inRun, Reassigned: signin.Reassigned, NamesClient: origin.NamesClient, GroupRoles: signin.ChainRoles{},
		FindEscape: escapes.Find,
	})
	return &Domains{
		Meter:      m,
		Catalog:    catalog.New(),
		Sources:    new(catalog.Cache),
		Dimensions: newDimensions(),
		Scans:      scan.NewQueue(runtime.GOMAXPROCS(0) / 4),
		Reads:      scan.NewQueue(4),
		Books:      new(cost.Books),
		Customers:  customer.New(m),
		Billing:    billing.New(m),
		Stripe:     stripe.New(m),
		Calls:      calls.New(m).WithTeams(ownLoginTeams{}),
		Oversight:  o,
		Escapes:    escapes,
		Messaging:  messaging.New(messaging.Config{Meter: m, Stopped: killSwitched}),
		Outbox:     notify.NewOutbox(o),
		Sandbox:    sandbox.New(charger{m}).WithSessions(sandbox.SessionConfig{Spend: charger{m}.spend, Stopped: killSwitched, Shortfall: describeShortfall}),
	}
}

func killSwitched(v ledger.View, members []nhi.ID) bool {
	_, stopped := oversight.Stopped(v, members)
	return stopped
}

// Kinds returns every kind of event that a server knows beside the ledger's own.
func (d *Domains) Kinds() []ledger.Kind {
	metering := slices.Concat(d.endingRequests(d.Meter.Kinds()), withScaleCheck(stripe.GuardMeters(d.Catalog.Kinds())), d.Customers.Kinds())
	invoicing := slices.Concat(d.Billing.Kinds(), d.Stripe.Kinds())
	approvals := withKillSwitch(notify.MailInvitations(counter.KeepEscapes(d.Oversight.Kinds())))
	products := slices.Concat(metering, invoicing, d.Calls.Kinds(), approvals, d.Sandbox.Kinds(), d.Messaging.Kinds())
	people := d.endingRequests(slices.Concat(signin.Kinds(d.Meter), provision.Kinds(d.Meter)))
	controlRecord := notify.AnnounceWaiting(notify.AnnounceChanges(counter.Kinds()))
	changeRequests := withTwoAdmins(request.Kinds(notify.AnnounceRequest))
	return withBillingLogins(slices.Concat(
		d.Outbox.Wrap(withRuns(withTopics(signup.Allow(products)))),
		d.Outbox.Wrap(expiry.EventKinds()),
		d.Outbox.Wrap(notify.CheckpointKinds()),
		d.Outbox.Kinds(),
		update.Kinds(),
		d.Outbox.Wrap(people),
		consent.Kinds(),
		withLeavers(workload.Kinds()),
		withErasure(subaccount.Kinds()),
		counter.KeepEscapes(gap.Kinds()),
		toolcatalog.Kinds(upstream.ServesSeparately),
		twoadmins.Kinds(),
		d.Outbox.Wrap(controlRecord),
		counter.ReadKinds(),
		setuprun.Kinds(),
		upstream.Kinds(),
		d.Outbox.Wrap(changeRequests),
		sandboxtoken.Kinds(d.Sandbox),
		lost.Kinds(),
		restorereview.Kinds(),
	))
}

// withBillingLogins keeps events of all other kinds out of the requests of billing logins.
func withBillingLogins(kinds []ledger.Kind) []ledger.Kind {
	kinds[slices.IndexFunc(kinds, func(k ledger.Kind) bool { return k.Name == request.KindAccept })].Gate = request.BillingGate(kinds)
	return kinds
}

// withTwoAdmins makes the rule of two admins apply to events of every kind.
func withTwoAdmins(kinds []ledger.Kind) []ledger.Kind {
	kinds[slices.IndexFunc(kinds, func(k ledger.Kind) bool { return k.Name == request.KindSecond })].Gate = twoadmins.Gate
	return kinds
}

// withScaleCheck keeps a meter's definition from changing what its prices mean.
func withScaleCheck(kinds []ledger.Kind) []ledger.Kind {
	define := &kinds[slices.IndexFunc(kinds, func(k ledger.Kind) bool { return k.Name == meterkind.MeterDefine })]
	checkLevel := define.Hold
	define.Hold = func(ctx context.Context, v ledger.View, ev *nhi.Event, pk *nhi.PublicKey) error {
		if err := checkLevel(ctx, v, ev, pk); err != nil {
			return err
		}
		return priced.CheckScale(v, ev)
	}
	return kinds
}

// withErasure makes an erasure follow the subjects of addenda, for events of every kind.
func withErasure(kinds []ledger.Kind) []ledger.Kind {
	kinds[0].Select = erasure.Select
	return kinds
}

// Authorizer returns what asks a tenant's published policy about an event.
func (d *Domains) Authorizer() edge.Authorizer { return newAuthorizer(bundle, d.Oversight.Evaluate) }

// AuthorizerWith is Authorizer for a node that can find its state rolled back. While rolledBack
// returns true, agents and services can start nothing, and claim no approval.
func (d *Domains) AuthorizerWith(rolledBack func() bool) edge.Authorizer {
	a := newAuthorizer(bundle, d.Oversight.Evaluate)
	a.rolledBack = rolledBack
	return a
}

// Tree gives the identity registry a tenant's accounts.
func Tree(v ledger.View) registry.Tree { return meter.Tree{View: v} }

// Stopped gives the ledger a tenant's kill switches.
func Stopped(v ledger.View, members []nhi.ID) *ledger.Decision {
	return oversight.StopRefusal(v, members)
}

// Ancestors are the accounts above one, the parent first; none of an account that does not exist.
func Ancestors(v ledger.View, account nhi.ID) []nhi.ID {
	return meter.Ancestors(v, account)
}

// Policy returns the tenant's policy in force.
func Policy(v ledger.View) authz.Bundle {
	if b, ok := bundle(v); ok {
		return b
	}
	return authz.DefaultBundle()
}

// bundle returns the tenant's published policy; false = none.
func bundle(v ledger.View) (authz.Bundle, bool) {
	p := oversight.CurrentPolicy(v)
	return p.Bundle, p.Epoch != 0
}

// reserver lets claims of approvals reserve quota.
type reserver struct{ meter *meter.Meter }

func (r reserver) Tables() []ledger.Table { return r.meter.Tables() }

func (r reserver) ReserveAll(v ledger.View, at ledger.Stamp, chain *registry.Chain, holder nhi.ID, want []oversight.Reservation) ([]uint64, []ledger.Write, []ledger.Timer, *oversight.QuotaRefusal) {
	rs := make([]meter.Reservation, len(want))
	for i, w := range want {
		// All of it or nothing: what was approved is one amount.
		rs[i] = meter.Reservation{Account: w.Account, Meter: w.Meter, Want: w.Amount, Min: w.Amount, TTL: w.TTL, Quotes: w.Quotes, ByToken: w.ByToken}
	}
	grants, writes, timers, refused := r.meter.ReserveAll(v, at, chain, holder, rs)
	if refused != nil {
		d := refused.Decision()
		return nil, nil, nil, &oversight.QuotaRefusal{Outcome: d.Outcome, Detail: d.Detail}
	}
	leases := make([]uint64, len(grants))
	for i, g := range grants {
		leases[i] = g.Lease
	}
	return leases, writes, timers, nil
}
