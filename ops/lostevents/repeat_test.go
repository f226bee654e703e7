package lostevents

import (
	"slices"
	"testing"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/restorereview"
)

func (w *world) administer(kind string, body any) {
	w.t.Helper()
	w.Advance(time.Second)
	w.Accepted(w.Submit(w.Event(w.Authority, kind, body))...)
}

func TestRevokedCredentialsStayRevokedOnce(t *testing.T) {
	w := newWorld(t)
	bot := w.Register("bot", registry.Agent)
	link := w.Delegate(nil, w.ada, bot, nil)
	token := nhi.Digest{7}
	w.administer(registry.KindTokenCreate, &registry.TokenCreateBody{Token: token, Agent: bot.ID, Link: link.ID, Actions: []string{"usage"}, Expires: w.Now + int64(time.Hour)})
	backup := w.Backup()
	w.administer(registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: token})
	w.administer(registry.KindRevokeLink, &registry.RevokeLinkBody{Link: link.ID})
	var later []*ledger.Snapshot
	for range 2 { // the second restore also reads the log of the first
		later = append(later, w.snapshot()...)
		items := w.restore(backup, Config{Later: later}).Items
		if needsAdmin := func(i restorereview.Item) bool { return !i.InForce || i.Repeat != nil }; len(items) != 2 || slices.ContainsFunc(items, needsAdmin) {
			t.Errorf("got %+v, want two revocations that are in force", items)
		}
		w.WithView(w.Tenant, func(v ledger.View) {
			if must(registry.ResolveToken(ledger.RegistryView(v), token, v.NextIndex())).EndedBy == 0 {
				t.Error("the token works before the review")
			}
		})
	}
}

func TestRemovedRolesStayRemoved(t *testing.T) {
	w := newWorldAt(t, level.RestoreReviews)
	set := func(list ...roles.Role) {
		w.administer(ledger.KindRoleSet, &ledger.RoleSetBody{ID: w.ada.ID, Roles: roles.SetOf(list...).Roles()})
	}
	want := func(when string, list ...roles.Role) {
		w.WithView(w.Tenant, func(v ledger.View) {
			who := must(registry.ResolveIdentity(ledger.RegistryView(v), w.ada.ID, v.NextIndex()))
			if got := ledger.RolesOf(v, who); got != roles.SetOf(list...) {
				t.Errorf("%s: got the roles %s, want %v", when, got, list)
			}
		})
	}
	set(roles.TenantAdmin, roles.Member)
	backup := w.Backup()
	set(roles.Member)
	set(roles.Member, roles.Auditor)
	item := w.restore(backup, Config{Later: w.snapshot()}).Items[0]
	if want("before the review", roles.Member); item.Class != restorereview.Stop {
		t.Errorf("got %+v, want an item that is selected", item)
	}
	w.administer(item.Repeat.Kind, rawBody(item.Repeat.Body))
	want("if it is kept", roles.Member, roles.Auditor)
	w.administer(item.Undo.Kind, rawBody(item.Undo.Body))
	want("if it is undone", roles.Member, roles.TenantAdmin)
}

// newPerson returns a world in which a person first signs in after a backup.
func newPerson(t *testing.T) (w *world, backup []byte, person *access.PersonBody) {
	w = newWorldAt(t, level.RestoreReviews)
	team, budget := ledgertest.ID("team"), access.Budget{Group: "staff", Meter: "cost_usd", Period: meter.Total, Limit: 10}
	w.administer(meter.Account, meter.AccountBody{ID: team, Type: "team"})
	w.administer(meter.Set, budget.Quota(team))
	w.administer(access.Rules, &access.RulesBody{
		Budgets: []access.Budget{budget}, Rules: []access.Rule{{Group: "staff", Account: team, Actions: []string{"usage"}, Roles: []roles.Role{roles.Member}}},
	})
	backup = w.Backup()
	person = &access.PersonBody{Human: ledgertest.ID("newer"), Subject: nhi.Digest{1}, Rule: "staff"}
	w.Accepted(w.Submit(w.Event(w.Node, access.Person, person))...)
	return w, backup, person
}

func TestNewerPersonalAgentStaysStopped(t *testing.T) {
	w, backup, person := newPerson(t)
	agent := &access.AgentBody{Human: person.Human, Agent: ledgertest.ID("agent"), Account: ledgertest.ID("account")}
	w.Accepted(w.Submit(w.Event(w.Node, access.Agent, agent))...)
	w.administer(oversightkind.Stop, &oversightkind.StopBody{Agent: agent.Agent})

	item := w.restore(backup, Config{Later: w.snapshot()}).Items[0]
	w.WithView(w.Tenant, func(v ledger.View) {
		if !item.InForce || signin.GetPerson(v, person.Human).Agent != agent.Agent || oversight.StopOf(v, agent.Agent) == nil {
			t.Errorf("got %+v, want the person's agent with its kill switch", item)
		}
	})
}

func TestNewerPersonWhoWasRevokedCannotSignIn(t *testing.T) {
	w, backup, person := newPerson(t)
	w.administer(registry.KindRevoke, &registry.StatusBody{ID: person.Human, Reason: "left"})

	item := w.restore(backup, Config{Later: w.snapshot()}).Items[0]
	if !item.InForce || item.Repeat == nil || item.Undo == nil {
		t.Errorf("got %+v, want a stop that is in force, and can be kept or undone", item)
	}
	w.WithView(w.Tenant, func(v ledger.View) {
		if id, _ := people.Find(v, people.BySubject, person.Subject); id != person.Human {
			t.Errorf("the person's account at the provider belongs to %s", id)
		}
	})
	w.Want(verify.OutcomeUnauthorized, w.Submit(w.Event(w.Node, access.Person, person))...)
}

func TestChangeOfANewerPersonsBudgetCanBeRepeated(t *testing.T) {
	w, backup, person := newPerson(t)
	agent := &access.AgentBody{Human: person.Human, Agent: ledgertest.ID("agent"), Account: ledgertest.ID("account")}
	w.Accepted(w.Submit(w.Event(w.Node, access.Agent, agent))...)
	w.administer(meter.Set, meter.QuotaBody{Account: agent.Account, Meter: "cost_usd", Period: meter.Total, Limit: 1, Mode: meter.Block})

	item := w.restore(backup, Config{Later: w.snapshot()}).Items[0]
	if item.Repeat == nil {
		t.Fatalf("got %+v, want a change that the review can repeat", item)
	}
	w.administer(item.Repeat.Kind, rawBody(item.Repeat.Body))
}

func TestEndedTokenStaysEnded(t *testing.T) {
	w, _, person := newPerson(t)
	agent := &access.AgentBody{Human: person.Human, Agent: ledgertest.ID("agent"), Account: ledgertest.ID("account")}
	token := &access.TokenBody{Human: person.Human, Agent: agent.Agent, Token: nhi.Digest{7}, Provider: "https://id.example.com"}
	w.Accepted(w.Submit(w.Event(w.Node, access.Agent, agent))...)
	w.Accepted(w.Submit(w.Event(w.Node, access.Token, token))...)
	backup := w.Backup()
	w.Accepted(w.Submit(w.Event(w.Node, access.SignOut, &access.SignOutBody{Token: token.Token}))...)

	if items := w.restore(backup, Config{Later: w.snapshot()}).Items; len(items) > 0 {
		t.Errorf("got %+v, want nothing to review", items)
	}
	w.WithView(w.Tenant, func(v ledger.View) {
		if stored, err := registry.ResolveToken(ledger.RegistryView(v), token.Token, v.NextIndex()); err == nil && stored.EndedBy == 0 {
			t.Error("the token works again")
		}
	})
}
