package domains

import (
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

var billingCustomer = ledgertest.ID("customer")

// newClerk returns a person with a passkey and some roles, in a tenant that has a customer.
func newClerk(t *testing.T, active uint32, held ...roles.Role) *passkeyHolder {
	w := newRightsTenant(t, active, true)
	w.admin(ledger.KindTenantDelegate, ledger.TenantDelegateBody{Delegated: true})
	w.admin(request.KindSettings, &request.SettingsBody{Enabled: true})
	w.admin(meter.CustomerSet, &meter.CustomerBody{ID: billingCustomer, Account: w.team, Currency: "USD"})
	return w.holder("clerk", held...)
}

func (p *passkeyHolder) sendBillingRequest() ledger.EventResult {
	body := &request.Body{Sender: p.id, Plan: someDigest, Billing: true, Expires: p.Now + int64(time.Hour)}
	return p.Submit(p.Event(p.Node, request.KindRequest, body))[0]
}

// confirmBilling sends a billing request and confirms it. The first event is its acceptance.
func (p *passkeyHolder) confirmBilling(steps ...change.Event) (id uint64, events []*nhi.Event) {
	id = p.Accepted(p.sendBillingRequest()).Index
	accept := p.step(request.KindAccept, &request.AcceptBody{Request: id, Sender: p.id})
	return id, p.confirm(append([]change.Event{accept}, steps...)...)
}

func (w *rightsTenant) linkPayer() change.Event {
	return w.step(meter.StripePayer, &meter.StripeCustomerBody{Customer: billingCustomer, Stripe: "cus_1"})
}

func TestBillingKinds(t *testing.T) {
	var got []string
	for _, k := range ledgertest.New(t, New().Kinds()...).Log.Kinds() {
		if !request.IsBillingKind(k, level.Supported) {
			continue
		}
		got = append(got, k.Name)
		if row, _ := adminkinds.Of(k.Name); !ledger.ConfirmableOnRequest(k.Name) || row.Exempt != adminkinds.Always {
			t.Errorf("%s is for billing logins, so its row in adminkinds must be confirmable and always exempt", k.Name)
		}
	}
	want := []string{
		"customer.terms", "fund.close", "fund.open", "fund.topup", "inference.resolve", "invoice.collect", "invoice.credit",
		"invoice.dispute", "invoice.issue", "invoice.pay", "invoice.void", "stripe.payer",
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q, which docs/reference/change-requests.md lists", got, want)
	}
}

func TestBillingRequestChangesNoRule(t *testing.T) {
	for _, held := range [][]roles.Role{{roles.Billing}, {roles.TenantAdmin, roles.Billing}} {
		p := newClerk(t, level.BillingLogins, held...)
		for _, rule := range []change.Event{
			p.defineMeter(),
			p.newAgent("bot2"),
			p.step(ledger.KindRoleSet, ledger.RoleSetBody{ID: p.id, Roles: []roles.Role{roles.TenantAdmin, roles.Billing, roles.Auditor}}),
			p.step(meter.Set, meter.QuotaBody{Account: p.team, Meter: "calls", Period: meter.Day, Limit: 1, Mode: meter.Block}),
			p.step(meter.BookPropose, meter.BookBody{SHA256: someDigest, ID: "list", Currency: "USD", Effective: p.Now + int64(time.Hour)}),
		} {
			_, events := p.confirmBilling(p.linkPayer(), rule, p.linkPayer())
			p.Accepted(p.relay(events[0]), p.relay(events[1]))
			p.Want(verify.OutcomeUnauthorized, p.relay(events[2]))
			p.wantNoTrace("an event after "+rule.Kind, p.relay(events[3]), ledger.ErrNotConfirmed)
		}
	}
}

func TestClosedBillingRequestChangesNoPrice(t *testing.T) {
	p := newClerk(t, level.BillingLogins, roles.Billing)
	id, events := p.confirmBilling(p.step(meter.BookPropose, meter.BookBody{SHA256: someDigest, ID: "list", Currency: "USD", Effective: p.Now + int64(time.Hour)}))
	p.Accepted(p.relay(events[0]))
	p.Accepted(p.Submit(p.Event(p.Node, request.KindClose, &request.CloseBody{Request: id, State: request.Done}))...)
	p.Want(verify.OutcomeUnauthorized, p.relay(events[1]))
}

func TestBillingRoleIsNoAdmin(t *testing.T) {
	p := newClerk(t, level.BillingLogins, roles.Billing)
	admin, other := p.holder("root", roles.TenantAdmin), p.holder("other", roles.Billing)
	p.Want(verify.OutcomeUnauthorized, p.sendRequest(p.id, false))
	p.Want(verify.OutcomeUnauthorized, admin.sendBillingRequest())

	admins := p.Accepted(p.sendRequest(admin.id, false)).Index
	p.Want(verify.OutcomeUnauthorized, p.relay(p.acceptRequest(admins, admin.id)[0]))
	p.Want(verify.OutcomeUnauthorized, p.relay(p.confirm(p.step(request.KindSecond, &request.SecondBody{Request: admins}))[0]))

	own := p.Accepted(p.sendBillingRequest()).Index
	p.Want(verify.OutcomeUnauthorized, p.relay(other.acceptRequest(own, p.id)[0]))
	p.Want(verify.OutcomeConflict, p.relay(admin.acceptRequest(own, p.id)[0]))
	asFirst := p.step(request.KindAccept, &request.AcceptBody{Request: own, Sender: p.id})
	asFirst.Addenda = []nhi.Addendum{{Data: []byte("reason")}}
	first := p.confirm(asFirst, p.linkPayer())[0]
	p.WithView(p.Tenant, func(v ledger.View) {
		k, _ := p.Log.Kind(request.KindAccept)
		signer := must(registry.ResolveIdentity(ledger.RegistryView(v), p.id, v.NextIndex()))
		d := k.Handler.Decide(v, &ledger.Event{Event: first, Signer: signer, Confirmed: true}, ledger.Stamp{Time: p.Now})
		if d.Outcome != verify.OutcomeUnauthorized {
			t.Errorf("as the first of two admins: got %s, want unauthorized", d.Outcome)
		}
	})
}

func TestBillingRequestEndsWithTheRole(t *testing.T) {
	for name, end := range map[string]func(*passkeyHolder){
		"another role": func(p *passkeyHolder) {
			p.admin(ledger.KindRoleSet, ledger.RoleSetBody{ID: p.id, Roles: []roles.Role{roles.Finance}})
		},
		"suspended": func(p *passkeyHolder) { p.admin(registry.KindSuspend, &registry.StatusBody{ID: p.id, Reason: "left"}) },
	} {
		p := newClerk(t, level.BillingLogins, roles.Billing)
		_, waiting := p.confirmBilling(p.linkPayer())
		_, running := p.confirmBilling(p.linkPayer())
		p.Accepted(p.relay(running[0]))
		end(p)
		for _, ev := range []*nhi.Event{waiting[0], running[1]} {
			if r := p.relay(ev); r.State == ledger.Sequenced && r.Outcome.Accepted() {
				t.Errorf("%s: %s was accepted", name, ev.Kind)
			}
		}
		p.Want(verify.OutcomeUnauthorized, p.sendBillingRequest())
	}
}

func TestBillingLoginsNeedTheirLevel(t *testing.T) {
	p := newClerk(t, level.BillingLogins-1, roles.Billing)
	p.Want(verify.OutcomeInvalid, p.sendBillingRequest())
	p.Want(verify.OutcomeInvalid, p.Submit(p.Event(p.Node, access.SenderToken, &access.SenderTokenBody{Human: p.id, Token: someDigest, Role: roles.Billing}))...)

	r := p.relay(p.confirm(p.step(meter.CallResolve, meter.CallSettleBody{Call: 1}))[0])
	var why ledger.RoleRefusal
	if err := canon.Unmarshal(r.Detail, &why); err != nil || !slices.Equal(why.Roles, []roles.Role{roles.TenantAdmin}) {
		t.Errorf("a resolution: got %s with the roles %v and %v, want a refusal that names only tenant-admin", r.Outcome, why.Roles, err)
	}
}
