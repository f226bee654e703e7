package domains

import (
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	approval "github.com/creto-systems/creto/oversight/kind"
)

func (w *rightsTenant) record(supervision string) *approval.TeamBody {
	return &approval.TeamBody{Account: w.team, Supervision: supervision, Groups: []string{"eng"}}
}

func TestRulesFollowTheCallersTeam(t *testing.T) {
	w := newRightsTenant(t, level.Teams, true)
	policy := w.policy(authz.DefaultHard, w.identity("bob", registry.Human, roles.Approver).ID)
	policy.Soft = strings.TrimSuffix(policy.Soft, ";") + " " + callerteam.EnforceCondition + ";"
	w.admin(approval.Publish, policy)
	for _, supervision := range []string{"", callerteam.Enforce, callerteam.Record, callerteam.Enforce, callerteam.Off} {
		if supervision != "" {
			w.admin(approval.SetTeam, w.record(supervision))
		}
		for _, resource := range []string{"repo", registry.AccountResource(w.team), registry.AccountResource(w.org)} {
			want := "no policy wants this action approved"
			if supervision == callerteam.Enforce {
				want = accepted
			}
			if r, _ := w.request(resource); !strings.Contains(describe(r), want) {
				t.Errorf("supervision %q, resource %s: got %q, want %q", supervision, resource, describe(r), want)
			}
		}
	}
}

func TestTeamRecordEndsCachedDecisions(t *testing.T) {
	w := newRightsTenant(t, level.Teams, true)
	rule := fmt.Sprintf(`@id("x") forbid (principal in Group::"team/%s", action == Action::"quota.reserve", resource);`, w.team)
	w.admin(approval.Publish, w.policy(authz.DefaultHard+rule))
	reserve := meterkind.ReserveBody{Meter: "tokens", Want: 1, TTL: 60e9}
	w.want(accepted, w.sign(w.bot, w.link, meterkind.Reserve, reserve))
	w.admin(approval.SetTeam, w.record(callerteam.Off))
	w.want("denied", w.sign(w.bot, w.link, meterkind.Reserve, reserve))
}

func TestTeamRecordNeedsWhatAPublicationNeeds(t *testing.T) {
	w := newRightsTenant(t, level.Teams, true)
	admin, eve := w.identity("lead", registry.Human, roles.TenantAdmin), w.Register("eve", registry.Human)
	set := func(by *ledgertest.Identity, b *approval.TeamBody) ledger.EventResult {
		return w.send(w.Event(by, approval.SetTeam, b))
	}
	record := w.record(callerteam.Enforce)
	w.want(accepted, set(admin, record))
	w.want("requires the tenant-admin role", set(eve, record))
	agent := w.Register("lead's agent", registry.Agent)
	delegated := w.Event(agent, approval.SetTeam, record)
	delegated.Event.Link = w.Delegate(nil, admin, agent, nil).ID
	w.want("unauthorized", w.send(delegated))
	w.want("not_found", set(admin, &approval.TeamBody{Account: w.Tenant, Supervision: callerteam.Off}))
	w.want("not_found", set(admin, &approval.TeamBody{Account: w.team, Supervision: callerteam.Off, People: []nhi.ID{w.bot.ID}}))

	w.admin(approval.Publish, w.policy(authz.DefaultHard+fmt.Sprintf(`
		@id("eve") permit (principal == Human::"%s", action == Action::"policy.publish", resource);
		@id("admin") forbid (principal == Human::"%s", action == Action::"policy.publish", resource);`, eve.ID, admin.ID)))
	w.want(accepted, set(eve, record))
	w.want("denied", set(admin, record))
}

func TestLevel5HasNoTeamRecords(t *testing.T) {
	w := newRightsTenant(t, level.V5, true)
	if r := w.Submit(w.Event(w.Authority, approval.SetTeam, w.record(callerteam.Enforce)))[0]; r.Err == nil && r.Outcome.Accepted() {
		t.Error("level 5 accepted team.set")
	}
}

func TestRecordIsNoManager(t *testing.T) {
	w := newRightsTenant(t, level.Teams, true)
	w.admin(approval.SetTeam, w.record(callerteam.Off))
	w.admin(approval.SetManagers, &approval.ManagersBody{Account: w.team, Managers: []nhi.ID{w.ada.ID}})
	w.WithView(w.Tenant, func(v ledger.View) {
		if managed, teams := oversight.ManagedBy(v, w.ada.ID), oversight.TeamAccounts(v); len(managed) != 1 || len(teams) != 1 {
			t.Errorf("got %d managed accounts and %d teams, want one of each", len(managed), len(teams))
		}
	})
}

func TestWithoutTeams(t *testing.T) {
	w := newRightsTenant(t, level.Teams, true)
	w.admin(approval.SetTeam, w.record(callerteam.Enforce))
	rule := `forbid (principal, action, resource) ` + callerteam.EnforceCondition + ";"
	w.WithView(w.Tenant, func(v ledger.View) {
		if got, want := WithoutTeams(v, rule), fmt.Sprintf("resource in [Account::%q]", w.team); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
		if got := WithoutTeams(v, rule+strings.Repeat(" ", approval.MaxPolicyBytes-len(rule))); strings.Contains(got, "when") {
			t.Errorf("got %s from a full policy, want a rule for every account", strings.TrimSpace(got))
		}
	})
}
