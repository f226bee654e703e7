package domains

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/admin/changepreview"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
	approval "github.com/creto-systems/creto/oversight/kind"
)

// adminPair is a tenant with two admins. Its team enforces, and the account above it is in no team.
type adminPair struct {
	*rightsTenant
	first, second *passkeyHolder
	member        *passkeyHolder
}

func newAdminPair(t *testing.T) *adminPair {
	w := newRightsTenant(t, level.TwoAdmins, true)
	w.admin(ledger.KindTenantDelegate, ledger.TenantDelegateBody{Delegated: true})
	w.admin(request.KindSettings, &request.SettingsBody{Enabled: true})
	w.admin(approval.SetTeam, &approval.TeamBody{Account: w.team, Supervision: "enforce", Groups: []string{"a", "b"}})
	return &adminPair{w, w.holder("first", roles.TenantAdmin), w.holder("second", roles.TenantAdmin), w.holder("member", roles.Approver, roles.Member)}
}

func newTwoAdmins(t *testing.T) *adminPair {
	a := newAdminPair(t)
	a.Accepted(a.together(a.setRule(true)))
	return a
}

func (a *adminPair) setRule(on bool) change.Event {
	return a.step(ledger.KindTenantTwoAdmins, &ledger.TenantTwoAdminsBody{Enabled: on})
}

func (a *adminPair) ruleIsOn() (on bool) {
	a.WithView(a.Tenant, func(v ledger.View) { on = ledger.TwoAdmins(v) })
	return on
}

// alone confirms a request with the first admin's passkey, and returns the result of its last recorded step.
func (a *adminPair) alone(steps ...change.Event) (last ledger.EventResult) {
	id := a.Accepted(a.sendRequest(a.first.id, false)).Index
	accept := a.step(request.KindAccept, &request.AcceptBody{Request: id, Sender: a.first.id})
	for _, ev := range a.first.confirm(append([]change.Event{accept}, steps...)...) {
		if last = a.relay(ev); !last.Outcome.Accepted() {
			break
		}
	}
	return last
}

// halfConfirmed is a request that waits for its second admin.
type halfConfirmed struct {
	*adminPair
	id    uint64
	chain *change.Chain
}

func (a *adminPair) confirmFirst(steps ...change.Event) *halfConfirmed {
	id := a.Accepted(a.sendRequest(a.first.id, false)).Index
	bound := change.Bound{Ledger: a.LedgerID, Tenant: a.Tenant, Human: a.first.id, Seed: people.PasskeyDigest(fmt.Append(nil, id)), Events: steps}
	h := &halfConfirmed{a, id, change.NewChain(id, bound)}
	accept := a.step(request.KindAccept, &request.AcceptBody{Request: id, Sender: a.first.id})
	accept.Addenda = []nhi.Addendum{{Data: []byte("ticket 17")}}
	a.Accepted(a.relay(a.first.confirm(accept, h.chain.Head())[0]))
	return h
}

func (h *halfConfirmed) confirmSecond(by *passkeyHolder) ledger.EventResult {
	return h.relay(by.confirm(h.step(request.KindSecond, &request.SecondBody{Request: h.id, Head: h.chain.HeadDigest()}))[0])
}

func (h *halfConfirmed) row() (r *request.Request) {
	h.WithView(h.Tenant, func(v ledger.View) { r = request.Get(v, h.id) })
	return r
}

// commit does the leader's part, and returns the result of the last recorded step.
func (h *halfConfirmed) commit() (last ledger.EventResult) {
	events, _ := h.chain.Steps(0, change.MaxEvents, h.row().First.Confirmation)
	for _, ev := range events {
		ev.ClientTime = h.Now
		if last = h.relay(ev); last.State != ledger.Sequenced || !last.Outcome.Accepted() {
			break
		}
	}
	return last
}

func (a *adminPair) together(steps ...change.Event) ledger.EventResult {
	h := a.confirmFirst(steps...)
	a.Accepted(h.confirmSecond(a.second))
	return h.commit()
}

func needsTwoAdmins(r ledger.EventResult) bool {
	why := refusal.Decode(r.Kind, r.Outcome, r.Detail)
	return why != nil && strings.Contains(why.Message, "needs two admins")
}

func (a *adminPair) wait(d time.Duration) {
	a.Advance(d)
	a.Certify()
	a.Tick()
}

func TestTwoAdminsTurnTheRuleOnAndOff(t *testing.T) {
	a := newAdminPair(t)
	byAuthority := func(on bool) ledger.EventResult {
		return a.Submit(a.Event(a.Authority, ledger.KindTenantTwoAdmins, &ledger.TenantTwoAdminsBody{Enabled: on}))[0]
	}
	a.Want(verify.OutcomeUnauthorized, byAuthority(true))
	a.Want(verify.OutcomeDenied, a.alone(a.setRule(true)))
	a.Accepted(a.together(a.setRule(true)))
	a.Want(verify.OutcomeDenied, a.alone(a.setRule(false)))
	if !a.ruleIsOn() {
		t.Fatal("one admin turned the rule off")
	}
	a.Accepted(a.together(a.setRule(false)))
	if a.ruleIsOn() {
		t.Fatal("two admins did not turn the rule off")
	}
	a.Accepted(a.together(a.setRule(true)))
	a.Accepted(byAuthority(false))
	if a.ruleIsOn() {
		t.Error("the authority did not turn the rule off")
	}
}

// delegation returns the steps that create an agent of the member below an account, and its link.
func (a *adminPair) delegation(name string, parent nhi.ID, actions []string) ([]change.Event, nhi.LinkID) {
	id := ledgertest.ID(name)
	link := a.Encode(&registry.Link{
		V: 1, Ledger: a.LedgerID, Tenant: a.Tenant, Issuer: a.member.id, Subject: id,
		NotBefore: ledgertest.Start.UnixMilli(), Expires: ledgertest.Start.AddDate(0, 1, 0).UnixMilli(),
		Scopes: []registry.Scope{{Actions: actions, Resource: registry.AccountResource(id)}},
		Origin: &registry.Origin{Method: registry.OriginAssigned, By: a.first.id},
	})
	return []change.Event{
		a.newAgent(name), a.step(meterkind.Account, meterkind.AccountBody{ID: id, Parent: parent, Type: "agent"}),
		a.step(registry.KindAssignLink, &registry.AssignLinkBody{Body: link}),
	}, registry.LinkIDOf(link)
}

func (a *adminPair) credentials(name string, link nhi.LinkID) []change.Event {
	id, actions := ledgertest.ID(name), []string{approval.Request}
	return []change.Event{
		a.step(registry.KindTokenCreate, &registry.TokenCreateBody{Token: nhi.Digest(link), Agent: id, Link: link, Actions: actions, Expires: a.Now + int64(time.Hour)}),
		a.step(workload.KindBind, &workload.BindBody{
			Name: name, Selector: workload.Selector{Issuer: "https://ci.example.com", Audience: "creto", Subject: name}, Agent: id, Link: link, Actions: actions,
		}),
	}
}

func (a *adminPair) agentWithCredentials(parent nhi.ID, actions []string) []change.Event {
	steps, link := a.delegation("job", parent, actions)
	return append(steps, a.credentials("job", link)...)
}

// unsupervisedCredential returns one of the credentials of an unsupervised agent that two admins have made.
func (a *adminPair) unsupervisedCredential(i int) []change.Event {
	steps, link := a.delegation("job", a.team, []string{approval.Request})
	a.Accepted(a.together(steps...))
	return a.credentials("job", link)[i : i+1]
}

func (a *adminPair) passkeyOf(p *passkeyHolder) (b *approval.RevokePasskeyBody) {
	a.WithView(a.Tenant, func(v ledger.View) {
		b = &approval.RevokePasskeyBody{Human: p.id, Passkey: people.Get(v, p.id).Passkeys[0].Index}
	})
	return b
}

func TestOneAdminCanMakeOnlyUnprotectedChanges(t *testing.T) {
	one := func(kind string, body func(*adminPair) any) func(*adminPair) []change.Event {
		return func(a *adminPair) []change.Event { return []change.Event{a.step(kind, body(a))} }
	}
	team := func(supervision string, ownLogin bool, groups ...string) func(*adminPair) []change.Event {
		return one(approval.SetTeam, func(a *adminPair) any {
			return &approval.TeamBody{Account: a.team, Supervision: supervision, Groups: groups, OwnLogin: ownLogin}
		})
	}
	setRoles := func(held ...roles.Role) func(*adminPair) []change.Event {
		return one(ledger.KindRoleSet, func(a *adminPair) any { return ledger.RoleSetBody{ID: a.member.id, Roles: held} })
	}
	rules := func(a *adminPair, limit uint64) *access.RulesBody {
		a.admin(meterkind.Set, access.Budget{Meter: "cost_usd", Period: meterkind.Total, Limit: 100}.Quota(a.team))
		return &access.RulesBody{
			Rules:   []access.Rule{signinrule.New("g", a.team, nil, true)},
			Budgets: []access.Budget{{Group: "g", Meter: "cost_usd", Period: meterkind.Total, Limit: limit}},
		}
	}
	stopped := func(resume bool) func(*adminPair) []change.Event {
		return one(approval.Stop, func(a *adminPair) any {
			a.Accepted(a.relay(a.second.confirm(a.step(approval.Stop, &approval.StopBody{Agent: a.bot.ID}))[0]))
			return &approval.StopBody{Agent: a.bot.ID, Resume: resume}
		})
	}
	groupRoles := func(group string, held ...roles.Role) func(*adminPair) []change.Event {
		return one(access.GroupRoles, func(a *adminPair) any {
			a.admin(access.GroupRoles, &access.GroupRolesBody{Groups: []access.GroupRole{{Group: "audit", Roles: []roles.Role{roles.Auditor, roles.Finance}}}})
			return &access.GroupRolesBody{Groups: []access.GroupRole{{Group: group, Roles: held}}}
		})
	}
	noProposers := func(enabled bool) func(*adminPair) []change.Event {
		return one(request.KindSettings, func(a *adminPair) any {
			a.admin(request.KindSettings, &request.SettingsBody{Enabled: true, Proposers: []nhi.ID{a.bot.ID}})
			return &request.SettingsBody{Enabled: enabled}
		})
	}
	hold := &ledger.HoldBody{ID: ledgertest.ID("case")}
	supervised := agents.SupervisedActions()

	exempt := map[string]func(*adminPair) []change.Event{
		"a limit":            one(meterkind.Set, func(a *adminPair) any { return limitOf(a.team, 10) }),
		"a suspension":       one(registry.KindSuspend, func(a *adminPair) any { return &registry.StatusBody{ID: a.member.id} }),
		"a legal hold":       one(ledger.KindHoldSet, func(*adminPair) any { return hold }),
		"fewer roles":        setRoles(roles.Member),
		"fewer group roles":  groupRoles("audit", roles.Auditor),
		"fewer proposers":    noProposers(true),
		"fewer approvers":    team("enforce", false, "a"),
		"a member's passkey": one(approval.RevokePasskey, func(a *adminPair) any { return a.passkeyOf(a.member) }),
		"a supervised agent": func(a *adminPair) []change.Event { return a.agentWithCredentials(a.team, supervised) },
		"an own substitute": one(approval.Away, func(a *adminPair) any {
			return &approval.AwayBody{Human: a.first.id, Substitute: a.member.id, Until: a.Now + int64(time.Hour)}
		}),
		"an own kill switch": func(a *adminPair) []change.Event {
			return []change.Event{a.step(approval.Stop, &approval.StopBody{}), a.step(approval.Stop, &approval.StopBody{Resume: true})}
		},
		"a personal budget": one(access.Rules, func(a *adminPair) any {
			a.admin(access.Rules, rules(a, 5))
			return rules(a, 9)
		}),
	}
	protected := map[string]func(*adminPair) []change.Event{
		"less supervision":   team("record", false, "a", "b"),
		"another approver":   team("enforce", false, "a", "c"),
		"own logins":         team("enforce", true, "a", "b"),
		"a new admin":        setRoles(roles.TenantAdmin),
		"a group's new role": groupRoles("audit", roles.Investigator),
		"another group":      groupRoles("all", roles.Auditor),
		"no more requests":   noProposers(false),
		"a sign-in rule":     one(access.Rules, func(a *adminPair) any { return rules(a, 5) }),
		"a new team":         one(approval.SetTeam, func(a *adminPair) any { return &approval.TeamBody{Account: a.org, Supervision: "enforce"} }),
		"a move":             one(meterkind.MoveAccount, func(a *adminPair) any { return meterkind.MoveAccountBody{Account: a.team, Parent: a.Tenant} }),
		"a policy":           one(approval.Publish, func(a *adminPair) any { return a.policy(`@id("all") permit (principal, action, resource);`) }),
		"a new person":       one(registry.KindRegister, func(*adminPair) any { return &registry.RegisterBody{ID: ledgertest.ID("new"), Type: registry.Human} }),
		"an invitation":      one(approval.Invite, func(a *adminPair) any { return invitation(a.member.id, "secret") }),
		"an admin's passkey": one(approval.RevokePasskey, func(a *adminPair) any { return a.passkeyOf(a.second) }),
		"an erasure":         one(ledger.KindEraseSubject, func(a *adminPair) any { return &ledger.EraseSubjectBody{Subject: a.member.id} }),
		"an event's erasure": one(registry.KindErase, func(*adminPair) any { return &registry.EraseBody{Index: 1} }),
		"the proposers":      one(request.KindSettings, func(a *adminPair) any { return &request.SettingsBody{Enabled: true, Proposers: []nhi.ID{a.bot.ID}} }),
		"retention": one(ledger.KindRetentionSet, func(*adminPair) any {
			return &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: 400}}}
		}),
		"lifting a hold": one(ledger.KindHoldRelease, func(a *adminPair) any {
			a.admin(ledger.KindHoldSet, hold)
			return hold
		}),
		"resuming": one(registry.KindResume, func(a *adminPair) any {
			a.admin(registry.KindSuspend, &registry.StatusBody{ID: a.member.id})
			return &registry.StatusBody{ID: a.member.id}
		}),
		"another's substitute": one(approval.Away, func(a *adminPair) any {
			return &approval.AwayBody{Human: a.member.id, Substitute: a.first.id, Until: a.Now + int64(time.Hour)}
		}),
		"clearing another's switch":       stopped(true),
		"taking over another's switch":    stopped(false),
		"an agent without a team":         func(a *adminPair) []change.Event { return a.agentWithCredentials(a.org, supervised) },
		"an unsupervised agent":           func(a *adminPair) []change.Event { return a.agentWithCredentials(a.team, []string{approval.Request}) },
		"an unsupervised agent's key":     func(a *adminPair) []change.Event { return a.unsupervisedCredential(0) },
		"an unsupervised agent's binding": func(a *adminPair) []change.Event { return a.unsupervisedCredential(1) },
	}
	predicted := func(a *adminPair, steps []change.Event) (protected bool) {
		a.WithView(a.Tenant, func(v ledger.View) {
			protected = must(changepreview.Protected(context.Background(), changepreview.Config{View: v, Kind: a.Log.Kind, Admin: a.first.id, Now: a.Now}, steps))
		})
		return protected
	}
	for name, build := range exempt {
		t.Run(name, func(t *testing.T) {
			a := newTwoAdmins(t)
			steps := build(a)
			if predicted(a, steps) {
				t.Error("the console would ask for a second admin")
			}
			a.Accepted(a.alone(steps...))
		})
	}
	for name, build := range protected {
		t.Run(name, func(t *testing.T) {
			a := newTwoAdmins(t)
			steps := build(a)
			if !predicted(a, steps) {
				t.Error("the console would not ask for a second admin")
			}
			if r := a.alone(steps...); !needsTwoAdmins(r) {
				t.Errorf("one admin got %s, %s for %s", r.State, r.Outcome, r.Kind)
			}
			a = newTwoAdmins(t)
			a.Accepted(a.together(build(a)...))
		})
	}
}

func TestOneAdminsNewWorkloadNeedsAKnownStarter(t *testing.T) {
	for _, on := range []bool{false, true} {
		a := newAdminPair(t)
		if on {
			a.Accepted(a.together(a.setRule(true)))
		}
		a.Accepted(a.alone(a.agentWithCredentials(a.team, agents.SupervisedActions())...))
		a.WithView(a.Tenant, func(v ledger.View) {
			if got := workload.GetStarters(v, "job").Body.Required; got != on {
				t.Errorf("with the rule on=%t: got required=%t", on, got)
			}
		})
	}
}

func TestAdminsKeyIsNotEnough(t *testing.T) {
	a := newTwoAdmins(t)
	lower := &approval.TeamBody{Account: a.team, Supervision: "off"}
	if r := a.send(a.Event(a.identity("keyed", registry.Human, roles.TenantAdmin), approval.SetTeam, lower)); !needsTwoAdmins(r) {
		t.Errorf("got %s, %s", r.State, r.Outcome)
	}
	a.admin(approval.SetTeam, lower)
}

func TestAdminsManageDataOnlyUnderTheRule(t *testing.T) {
	a := newAdminPair(t)
	a.wantNoTrace("a hold", a.alone(a.step(ledger.KindHoldSet, &ledger.HoldBody{ID: a.team})), ledger.ErrNotConfirmed)
	a.wantNoTrace("an erasure", a.together(a.step(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: a.team})), ledger.ErrNotConfirmed)
	a.Accepted(a.together(a.setRule(true)))
	a.wantNoTrace("the tenant's erasure", a.together(a.step(ledger.KindEraseTenant, &ledger.EraseTenantBody{Tenant: a.Tenant})), ledger.ErrNotConfirmed)
}

func TestSecondAdminHasAWeek(t *testing.T) {
	a := newTwoAdmins(t)
	late, inTime := a.confirmFirst(a.setRule(false)), a.confirmFirst(a.setRule(false))
	a.wait(request.MaxLifetime - time.Minute)
	a.Accepted(inTime.confirmSecond(a.second))
	a.Accepted(inTime.commit())
	a.wait(2 * time.Hour)
	a.Want(verify.OutcomeConflict, late.confirmSecond(a.second))
	a.wait(time.Hour)
	a.WithView(a.Tenant, func(v ledger.View) {
		v.Scan(ledger.TableConfirmation, nil, nil, false, func(key, _ []byte) bool {
			t.Errorf("confirmation %x was not deleted", key)
			return true
		})
	})
}

func TestNothingRunsWithoutAnotherAdmin(t *testing.T) {
	a := newTwoAdmins(t)
	h := a.confirmFirst(a.setRule(false))
	a.Want(verify.OutcomeUnauthorized, h.confirmSecond(a.first))
	a.Want(verify.OutcomeUnauthorized, h.confirmSecond(a.member))
	a.Want(verify.OutcomeConflict, a.relay(a.second.confirm(a.step(request.KindSecond, &request.SecondBody{Request: h.id, Head: someDigest}))[0]))
	a.Want(verify.OutcomeConflict, h.commit())

	twin := a.holder("twin", roles.TenantAdmin)
	a.admin(approval.Join, &approval.JoinBody{Human: twin.id, Other: a.first.id})
	h = a.confirmFirst(a.setRule(false))
	a.Want(verify.OutcomeUnauthorized, h.confirmSecond(twin))
	a.admin(registry.KindSuspend, &registry.StatusBody{ID: a.first.id})
	a.Want(verify.OutcomeConflict, h.confirmSecond(a.second))
	if !a.ruleIsOn() {
		t.Error("the rule is off")
	}
}

func invitation(human nhi.ID, secret string) *approval.InviteBody {
	return &approval.InviteBody{Human: human, Secret: people.PasskeyDigest([]byte(strings.Repeat(secret, 4))), Duration: int64(time.Hour)}
}

func TestWhoSawAnInvitationHoldsItsCredential(t *testing.T) {
	own, other := nhi.Digest{1}, nhi.Digest{2}
	for name, c := range map[string]struct {
		addenda []nhi.Addendum
		account nhi.Digest
		holds   bool
	}{
		"without a provider":       {holds: true},
		"through another account":  {account: other, holds: true},
		"through the same account": {account: own},
		"by mail":                  {addenda: []nhi.Addendum{people.MailedInvitation()}},
	} {
		t.Run(name, func(t *testing.T) {
			a := newTwoAdmins(t)
			enroll := func(secret string, account nhi.Digest) {
				a.second.passkey = webauthntest.New(secret, "https://a.test")
				body := &approval.EnrollBody{Human: a.second.id, Invitation: []byte(strings.Repeat(secret, 4)), Subject: account, Passkey: a.second.passkey.Credential}
				a.Accepted(a.Submit(a.Event(a.Node, approval.Enroll, body))...)
			}
			a.admin(approval.Invite, invitation(a.second.id, "from setup"))
			enroll("from setup", own)
			invite := a.step(approval.Invite, invitation(a.second.id, "from an admin"))
			invite.Addenda = c.addenda
			a.Accepted(a.together(invite))
			enroll("from an admin", c.account)
			if r := a.confirmFirst(a.setRule(false)).confirmSecond(a.second); r.Outcome.Accepted() == c.holds {
				t.Errorf("got %s for the invited admin's confirmation", r.Outcome)
			}
			a.WithView(a.Tenant, func(v ledger.View) {
				if people.SameHuman(v, a.first.id, a.second.id) != c.holds || people.SameHuman(v, a.member.id, a.second.id) {
					t.Errorf("got the holders %v", people.Get(v, a.second.id).Holders)
				}
			})
		})
	}
}
