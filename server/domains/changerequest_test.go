package domains

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/admin/changereview"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

func newRequestingAdmin(t *testing.T) *passkeyHolder {
	w := newRightsTenant(t, level.ChangeRequests, true)
	w.admin(ledger.KindTenantDelegate, ledger.TenantDelegateBody{Delegated: true})
	return w.holder("root", roles.TenantAdmin)
}

func (w *rightsTenant) sendRequest(sender nhi.ID, proposed bool) ledger.EventResult {
	body := &request.Body{Sender: sender, Plan: someDigest, Proposed: proposed, Expires: w.Now + int64(time.Hour)}
	return w.Submit(w.Event(w.Node, request.KindRequest, body))[0]
}

// acceptRequest confirms a request whose one event defines a meter, and returns both events.
func (p *passkeyHolder) acceptRequest(id uint64, sender nhi.ID) []*nhi.Event {
	return p.confirm(p.step(request.KindAccept, &request.AcceptBody{Request: id, Sender: sender}), p.defineMeter())
}

func (w *rightsTenant) defineMeter() change.Event {
	return w.step(meter.MeterDefine, meter.MeterBody{Name: "pages", Version: 1, Unit: "page", Aggregation: 1})
}

func TestRequestsNeedTheAuthoritysConsent(t *testing.T) {
	p := newRequestingAdmin(t)
	p.Want(verify.OutcomeUnauthorized, p.sendRequest(p.id, false))
	p.admin(request.KindSettings, &request.SettingsBody{Enabled: true})
	p.wantNoTrace("a new kind outside a request", p.relay(p.confirm(p.defineMeter())[0]), ledger.ErrNotConfirmed)

	id := p.Accepted(p.sendRequest(p.id, false)).Index
	p.admin(request.KindSettings, &request.SettingsBody{})
	events := p.acceptRequest(id, p.id)
	p.Want(verify.OutcomeConflict, p.relay(events[0]))
	p.wantNoTrace("an event after a refused acceptance", p.relay(events[1]), ledger.ErrNotConfirmed)
}

func TestARequestIsCommittedOnce(t *testing.T) {
	p := newRequestingAdmin(t)
	other, ci := p.holder("other", roles.TenantAdmin), p.identity("ci", registry.Service)
	p.admin(request.KindSettings, &request.SettingsBody{Enabled: true, Proposers: []nhi.ID{ci.ID}})
	p.Want(verify.OutcomeUnauthorized, p.sendRequest(ci.ID, false))
	p.Want(verify.OutcomeUnauthorized, p.sendRequest(other.id, true))
	own := p.Accepted(p.sendRequest(p.id, false)).Index
	p.Want(verify.OutcomeConflict, p.relay(other.acceptRequest(own, p.id)[0]))

	id := p.Accepted(p.sendRequest(ci.ID, true)).Index
	p.Want(verify.OutcomeUnauthorized, p.relay(p.holder("clerk", roles.Billing).acceptRequest(id, ci.ID)[0]))
	first, second := p.acceptRequest(id, ci.ID), other.acceptRequest(id, ci.ID)
	p.Accepted(p.relay(first[0]))
	p.Want(verify.OutcomeConflict, p.relay(second[0]))
	p.wantNoTrace("the second admin's event", p.relay(second[1]), ledger.ErrNotConfirmed)
	p.Accepted(p.relay(first[1]))
}

func TestRequestsAreLimitedAndExpire(t *testing.T) {
	p := newRequestingAdmin(t)
	p.admin(request.KindSettings, &request.SettingsBody{Enabled: true})
	var id uint64
	for range request.MaxWaiting {
		id = p.Accepted(p.sendRequest(p.id, false)).Index
	}
	p.Want(verify.OutcomeLimit, p.sendRequest(p.id, false))

	p.Advance(2 * time.Hour)
	p.Tick()
	p.WithView(p.Tenant, func(v ledger.View) {
		if r := request.Get(v, id); r.State != request.Expired || len(request.AllWaiting(v)) > 0 {
			t.Errorf("got a request that is %s and %d that wait, want all expired", r.State, len(request.AllWaiting(v)))
		}
	})
	p.Want(verify.OutcomeConflict, p.relay(p.acceptRequest(id, p.id)[0]))
	p.Advance(31 * 24 * time.Hour)
	p.Tick()
	p.WithView(p.Tenant, func(v ledger.View) {
		if kept := request.Recent(v, 1); len(kept) > 0 {
			t.Errorf("request %d is still stored", kept[0].ID)
		}
	})
}

// TestAnAdminsLoginSendsWhatTheirKeySigns keeps the exceptions short. The reference lists them.
func TestAnAdminsLoginSendsWhatTheirKeySigns(t *testing.T) {
	want := []string{
		"admin.tenant.member_default", "admin.tenant.strict", // setup decides these
		"approver.invite",     // its sender would learn the secret
		"delegation.register", // its issuer signs it
		"sandbox.kill", "setup.run",
	}
	var got []string
	for kind, row := range rightsTable {
		administrative := row.who == admins || strings.Contains(row.who, optedIn) || row.who == billers
		if administrative && changereview.CheckKind(kind, false) != nil {
			got = append(got, kind)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
