package domains

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
	approval "github.com/creto-systems/creto/oversight/kind"
)

// passkeyHolder is a person who confirms changes.
type passkeyHolder struct {
	*rightsTenant
	id      nhi.ID
	passkey *webauthntest.Passkey
}

// holder enrolls a passkey for a new person without a key.
func (w *rightsTenant) holder(name string, held ...roles.Role) *passkeyHolder {
	w.admin(registry.KindRegister, &registry.RegisterBody{ID: ledgertest.ID(name), Type: registry.Human})
	return w.enrolled(ledgertest.ID(name), held...)
}

func (w *rightsTenant) enrolled(id nhi.ID, held ...roles.Role) *passkeyHolder {
	p := &passkeyHolder{w, id, webauthntest.New(id.String(), "https://a.test")}
	w.admin(ledger.KindRoleSet, ledger.RoleSetBody{ID: id, Roles: held})
	secret := append(id[:], id[:]...)
	w.admin(approval.Invite, &approval.InviteBody{Human: id, Secret: people.PasskeyDigest(secret), Duration: int64(time.Hour)})
	w.Accepted(w.Submit(w.Event(w.Node, approval.Enroll, &approval.EnrollBody{Human: id, Invitation: secret, Passkey: p.passkey.Credential}))...)
	return p
}

func newConfirmingAdmin(t *testing.T) *passkeyHolder {
	w := newRightsTenant(t, level.Confirmations, true)
	w.admin(ledger.KindTenantDelegate, ledger.TenantDelegateBody{Delegated: true})
	return w.holder("root", roles.TenantAdmin)
}

func (w *rightsTenant) step(kind string, body any) change.Event {
	return change.Event{Kind: kind, Body: w.Encode(body)}
}

func (w *rightsTenant) newAgent(name string) change.Event {
	return w.step(registry.KindRegister, &registry.RegisterBody{ID: ledgertest.ID(name), Type: registry.Agent})
}

func (p *passkeyHolder) act(events []nhi.Digest) *approval.ConfirmBody {
	b := &approval.ConfirmBody{Events: events, By: approval.Actor{Human: p.id, Assurance: approval.AssurancePasskey, NotAfter: p.Now + int64(time.Minute)}}
	p.WithView(p.Tenant, func(v ledger.View) { b.By.Previous = people.Get(v, p.id).Previous })
	b.By.Assertion = p.passkey.Sign(approval.Challenge(p.LedgerID, p.Tenant, b))
	return b
}

// confirm commits the confirmation of a plan, and returns its events for the node to sign.
func (p *passkeyHolder) confirm(steps ...change.Event) (events []*nhi.Event) {
	p.t.Helper()
	plan := must((&change.Plan{Events: steps}).Bind(p.LedgerID, p.Tenant, p.id))
	r := p.Accepted(p.Submit(p.Event(p.Node, approval.Confirm, p.act(plan.Digests())))...)
	_ = plan.Commit(p.t.Context(), r.Index, 0, func(_ context.Context, ev *nhi.Event, _ []nhi.Addendum) error {
		ev.ClientTime, events = p.Now, append(events, ev)
		return nil
	})
	return events
}

func (w *rightsTenant) relay(ev *nhi.Event) ledger.EventResult {
	w.t.Helper()
	return w.send(ledgertest.Signed{By: w.Node, Event: ev})
}

func (w *rightsTenant) wantNoTrace(what string, r ledger.EventResult, want error) {
	w.t.Helper()
	if r.State != ledger.Invalid || !errors.Is(r.Err, want) {
		w.t.Errorf("%s: got %s, %v, want invalid, %v", what, r.State, r.Err, want)
	}
}

func TestConfirmedEventsAreExactlyThoseListed(t *testing.T) {
	p := newConfirmingAdmin(t)
	other := p.holder("other", roles.TenantAdmin)
	events := p.confirm(p.newAgent("one"), p.newAgent("two"))
	for what, alter := range map[string]func(*nhi.Event){
		"body":         func(e *nhi.Event) { e.Body = p.newAgent("three").Body },
		"kind":         func(e *nhi.Event) { e.Kind = registry.KindRevoke },
		"ID":           func(e *nhi.Event) { e.ID[0]++ },
		"account":      func(e *nhi.Event) { e.Account = p.team },
		"addenda":      func(e *nhi.Event) { e.Addenda = []nhi.Digest{someDigest} },
		"delegation":   func(e *nhi.Event) { e.Link = p.link.ID },
		"person":       func(e *nhi.Event) { e.Agent = other.id },
		"confirmation": func(e *nhi.Event) { e.Gateway.Token = nhi.ConfirmationToken(1) },
	} {
		e, gateway := *events[0], *events[0].Gateway
		e.Gateway = &gateway
		alter(&e)
		p.wantNoTrace("another "+what, p.relay(&e), ledger.ErrNotConfirmed)
		gateway.Intent = e.ConfirmationDigest()
		p.wantNoTrace("another "+what+" with its own digest", p.relay(&e), ledger.ErrNotConfirmed)
	}
	elsewhere := *events[0]
	elsewhere.Tenant = ledgertest.ID("second tenant")
	p.CreateTenant(elsewhere.Tenant, "second authority", "second token")
	p.wantNoTrace("another tenant", p.SubmitSigned(elsewhere.Tenant, 1, p.Sign(ledgertest.Signed{By: p.Node, Event: &elsewhere}))[0], ledger.ErrNotConfirmed)
	gateway := p.identity("gateway", registry.Service, roles.Inference)
	p.wantNoTrace("signed by a service", p.Submit(ledgertest.Signed{By: gateway, Event: events[0]})[0], ledger.ErrWrongSigner)
	p.wantNoTrace("out of order", p.relay(events[1]), ledger.ErrNotConfirmed)

	first := p.Accepted(p.relay(events[0]))
	p.Accepted(p.relay(events[1]))
	events[0].Nonce[0]++ // as if another node signed it
	if r := p.relay(events[0]); r.State != ledger.Duplicate || r.Index != first.Index {
		t.Errorf("got %s at %d, want a duplicate of %d", r.State, r.Index, first.Index)
	}
	p.wantNoTrace("a kind that a passkey cannot confirm", p.relay(p.confirm(p.step(ledger.KindTenantStrict, ledger.TenantStrictBody{}))[0]), ledger.ErrNotConfirmed)
}

func TestConfirmationNeedsAFreshAssertion(t *testing.T) {
	p := newConfirmingAdmin(t)
	refused := func(by *ledgertest.Identity, b *approval.ConfirmBody) {
		t.Helper()
		p.Want(verify.OutcomeUnauthorized, p.Submit(p.Event(by, approval.Confirm, b))...)
	}
	events := []nhi.Digest{someDigest}
	refused(p.Node, &approval.ConfirmBody{Events: events, By: approval.Actor{Human: p.id, Assurance: approval.AssuranceSession}})
	refused(p.ada, p.act(events))
	widened := p.act(events)
	widened.Events = []nhi.Digest{someDigest, {1}}
	refused(p.Node, widened)
	act := p.act(events)
	p.Accepted(p.Submit(p.Event(p.Node, approval.Confirm, act))...)
	refused(p.Node, act)
	p.admin(ledger.KindTenantDelegate, ledger.TenantDelegateBody{})
	refused(p.Node, p.act(events))
}

func TestConfirmationEnds(t *testing.T) {
	for name, c := range map[string]struct {
		between func(*passkeyHolder)
		want    verify.OutcomeCode
	}{
		"expired":   {func(p *passkeyHolder) { p.Advance(approval.ConfirmationLife + time.Second); p.Certify() }, verify.OutcomeExpired},
		"suspended": {func(p *passkeyHolder) { p.admin(registry.KindSuspend, &registry.StatusBody{ID: p.id}) }, verify.OutcomeFrozen},
		"demoted": {func(p *passkeyHolder) {
			p.admin(ledger.KindRoleSet, ledger.RoleSetBody{ID: p.id, Roles: []roles.Role{roles.Member}})
		}, verify.OutcomeUnauthorized},
		"not delegated": {func(p *passkeyHolder) { p.admin(ledger.KindTenantDelegate, ledger.TenantDelegateBody{}) }, verify.OutcomeUnauthorized},
	} {
		t.Run(name, func(t *testing.T) {
			p := newConfirmingAdmin(t)
			events := p.confirm(p.newAgent("one"), p.newAgent("two"), p.newAgent("three"))
			p.Accepted(p.relay(events[0]))
			c.between(p)
			p.Want(c.want, p.relay(events[1]))
			p.wantNoTrace("after a refusal", p.relay(events[2]), ledger.ErrNotConfirmed)
			p.Advance(time.Hour)
			p.Certify()
			p.Tick()
			p.WithView(p.Tenant, func(v ledger.View) {
				v.Scan(ledger.TableConfirmation, nil, nil, false, func(key, _ []byte) bool {
					t.Errorf("confirmation %x was not deleted", key)
					return true
				})
			})
		})
	}
}

// assigned returns the event that makes a person the owner of an agent without a key, and the link.
func (p *passkeyHolder) assigned(owner nhi.ID, agent string) (change.Event, nhi.LinkID) {
	link := p.Encode(&registry.Link{
		V: 1, Ledger: p.LedgerID, Tenant: p.Tenant, Issuer: owner, Subject: ledgertest.ID(agent),
		NotBefore: ledgertest.Start.UnixMilli(), Expires: ledgertest.Start.AddDate(0, 1, 0).UnixMilli(),
		Scopes: []registry.Scope{{Actions: []string{"usage"}, Resource: "*"}}, Origin: &registry.Origin{Method: registry.OriginAssigned, By: p.id},
	})
	return p.step(registry.KindAssignLink, &registry.AssignLinkBody{Body: link}), registry.LinkIDOf(link)
}

func TestPasskeyCreatesAnAgentWithoutAKey(t *testing.T) {
	p := newConfirmingAdmin(t)
	keyed := p.enrolled(p.Register("keyed", registry.Human).ID, roles.TenantAdmin)
	for agent, by := range map[string]*passkeyHolder{"of an admin without a key": p, "of an admin with a key": keyed} {
		id := ledgertest.ID(agent)
		assign, link := by.assigned(by.id, agent)
		for _, ev := range by.confirm(
			p.newAgent(agent), p.step(meterkind.Account, meterkind.AccountBody{ID: id, Parent: p.team, Type: "agent"}),
			p.step(meterkind.Set, limitOf(id, 10)), assign,
			p.step(registry.KindTokenCreate, &registry.TokenCreateBody{
				Token: nhi.Digest(link), Agent: id, Link: link, Actions: []string{"usage"}, Expires: p.Now + int64(time.Hour),
			}),
			p.step(approval.Stop, &approval.StopBody{Agent: id}),
		) {
			p.Accepted(p.relay(ev))
		}
	}
	// Nobody else can speak for an owner who has a key.
	assign, _ := p.assigned(keyed.id, "of an admin without a key")
	p.Want(verify.OutcomeUnauthorized, p.relay(p.confirm(assign)[0]))
}

func TestRolesAlwaysLimitAPasskey(t *testing.T) {
	for _, strict := range []bool{false, true} {
		w := newRightsTenant(t, level.Confirmations, strict)
		w.admin(ledger.KindTenantDelegate, ledger.TenantDelegateBody{Delegated: true})
		for _, role := range []roles.Role{roles.Member, roles.Approver, roles.Developer, roles.TenantAdmin} {
			p := w.holder(role.String(), role)
			policy := w.policy(`@id("all") permit (principal, action, resource);`)
			w.admin(approval.Publish, policy)
			for _, step := range []change.Event{
				w.step(approval.Publish, policy), w.step(meterkind.Set, limitOf(w.team, 10)), w.newAgent("new"),
				w.step(ledger.KindRoleSet, ledger.RoleSetBody{ID: w.ada.ID, Roles: []roles.Role{roles.Auditor}}),
			} {
				if r := w.relay(p.confirm(step)[0]); r.State != ledger.Sequenced || r.Outcome.Accepted() != (role == roles.TenantAdmin) {
					t.Errorf("strict %t, %s, %s: got %s, %s", strict, role, step.Kind, r.State, r.Outcome)
				}
			}
		}
	}
}

func TestPolicyJudgesConfirmedEvents(t *testing.T) {
	p := newConfirmingAdmin(t)
	p.admin(approval.Publish, p.policy(strings.ReplaceAll(`@id("all") permit (principal, action, resource);
@id("not-root") forbid (principal == Human::"ID", action == Action::"quota.set", resource);`, "ID", p.id.String())))
	p.Want(verify.OutcomeDenied, p.relay(p.confirm(p.step(meterkind.Set, limitOf(p.team, 10)))[0]))
}

func TestLevel3HasNoConfirmations(t *testing.T) {
	w := newRightsTenant(t, level.V3, true)
	p := w.enrolled(w.ada.ID, roles.TenantAdmin)
	w.wantNoTrace("the confirmation", w.Submit(w.Event(w.Node, approval.Confirm, p.act([]nhi.Digest{someDigest})))[0], ledger.ErrUnknownKind)
	ev := w.Event(w.ada, ledger.KindRoleSet, ledger.RoleSetBody{ID: w.bot.ID, Roles: []roles.Role{roles.Agent}}).Event
	ev.Gateway = &nhi.Gateway{Token: nhi.ConfirmationToken(1), Intent: ev.ConfirmationDigest()}
	w.wantNoTrace("an event that names one", w.relay(ev), ledger.ErrUnknownToken)
	w.Want(verify.OutcomeInvalid, w.Submit(w.Event(w.Authority, registry.KindRegister, &registry.RegisterBody{ID: ledgertest.ID("new"), Type: registry.Agent}))...)
}

func TestConfirmableKindsAreAdministrative(t *testing.T) {
	n := 0
	for _, k := range newOffice(t, level.Confirmations).Log.Kinds() {
		if row, _ := adminkinds.Of(k.Name); row.Confirmed != adminkinds.Directly || k.Name == request.KindAccept || k.Name == request.KindSecond {
			continue
		}
		acceptsNoDelegation := k.Name == approval.SetManagers || k.Name == approval.SetTeam || k.Name == "quota.account.rename" || k.Name == "quota.release" ||
			k.Name == "restore.review" || k.Name == "book.reject" || k.Name == "customer.terms"
		if n++; !registry.Administrative(k.Name) && !acceptsNoDelegation || k.System || k.Class != ledger.Ask {
			t.Errorf("%s is not an administrative request of a tenant", k.Name)
		}
	}
	if n != 39 {
		t.Errorf("got %d confirmable kinds, want 39; is a name misspelled?", n)
	}
}
