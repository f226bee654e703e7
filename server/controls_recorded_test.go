package server

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/evidence/controls"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// recordedTest makes events like those of evidence/testdata/controls-v2, which level 8 wrote.
type recordedTest struct{ *evidenceTest }

func (e recordedTest) newTeam(name, supervision string) nhi.ID {
	team := must(nhi.NewID(rand.Reader))
	e.send(e.authority(), meterkind.Account, &meterkind.AccountBody{ID: team, Type: "team"}, names.NewAddendum(name))
	e.byAuthority(kind.SetTeam, &kind.TeamBody{Account: team, Supervision: supervision, Groups: []string{"finance"}})
	return team
}

func (e recordedTest) renameTeam(team nhi.ID, name string) {
	e.send(e.authority(), meterkind.RenameAccount, &meterkind.RenameAccountBody{Account: team}, names.NewAddendum(name))
}

// newCoder returns the test as seen by a new supervised agent.
func (e recordedTest) newCoder(name string, owner *namedIdentity, account nhi.ID) recordedTest {
	agent := e.identity(registry.Agent, fmt.Sprintf(`{"name":%q}`, name))
	actions := []string{"approval.*", "tool.*", callerteam.SupervisedAction}
	link := e.registerLink(e.admin, owner.key, &registry.Link{
		Issuer: owner.id, Subject: agent.id, SubjectKey: agent.key.Public().ID(), Purpose: registry.Purpose{Label: "test"},
		Scopes: []registry.Scope{{Actions: actions, Resource: "account:" + account.String()}},
	})
	token := e.newToken(registry.TokenCreateBody{Agent: agent.id, Link: link, Account: account, Actions: actions})
	coder := *e.evidenceTest
	coder.agent = cretov1.NewApprovalServiceClient(e.dial(0, token, false))
	return recordedTest{&coder}
}

// askAboutPushes makes each push in an enforcing team wait for a chain: bob's, or the owner's.
func (e recordedTest) askAboutPushes(chain string) {
	bob := kind.Chain{
		Name: "bob", MinAssurance: kind.AssuranceSession,
		Steps: []kind.Step{{Eligible: []nhi.ID{e.bob.id}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
	}
	const rule = `@id("push") @oversight(%q)
forbid (principal, action == Action::"tool.Bash", resource)
when { context.command like "*git push*" }
%s;`
	e.byAuthority(kind.Publish, &kind.PublishBody{
		Hard:   `@id("all") permit (principal, action, resource);`,
		Soft:   fmt.Sprintf(rule, chain, callerteam.EnforceCondition),
		Chains: must(kind.EncodeChains([]kind.Chain{bob})),
	})
}

func (e recordedTest) promptOwner(id uint64) {
	_, err := e.agent.ClaimApproval(e.t.Context(), &cretov1.ClaimApprovalRequest{
		Tenant: e.Tenant[:], RequestId: id, Action: e.detail(id).GetAction(), ExecutionId: rand.Text(), Prompted: true,
	})
	e.check(err)
}

// With -update, this test writes the record of version 2 that the three verifiers' tests read.
func TestRecordedControlsV2(t *testing.T) {
	lane.Integration(t)
	e := recordedTest{newEvidenceTest(t)}
	e.askAboutPushes("bob")
	payments := e.newTeam("payments", callerteam.Enforce)
	labs := e.newTeam("labs", callerteam.Record)
	budget := access.Budget{Meter: "cost_usd", Period: meterkind.Total, Limit: 5}
	e.byAuthority(meterkind.Set, budget.Quota(labs))
	rules := &access.RulesBody{Rules: []access.Rule{signinrule.New("labs", labs, nil, true)}}
	e.byAuthority(access.Rules, encodeFunc(func() ([]byte, error) { return access.Encode(rules) }))
	enforced := e.newCoder("ada-coder", e.ada, payments)
	recorded := e.newCoder("cy-coder", e.cy, labs)
	recorded.shell("git push --force origin long-before")
	recorded.shell("git push --force origin before")
	from := e.Clock.Now().UnixNano()

	longCommand := "git status" + strings.Repeat(" ", 32_000) + "; git push --force origin 'long\né'"
	mediumCommand := "git push origin " + strings.Repeat("é", 5000) // version 1 cuts it
	enforced.approvedPush()
	enforced.shell("ls")
	voided := enforced.shell(longCommand)
	e.decide(e.bob, kind.AssuranceSession, kind.Deny, enforced.shell(mediumCommand))
	recorded.shell(pushCommand)
	recorded.shell(longCommand)
	e.newCoder("dee-coder", e.dee, e.Tenant).shell("git push --force origin main")
	enforced.shell("terraform destroy -auto-approve")
	e.renameTeam(payments, "billing")
	e.byAuthority(kind.SetTeam, &kind.TeamBody{Account: labs, Supervision: callerteam.Off, Groups: []string{"finance"}})
	recorded.shell("git push origin release")
	e.askAboutPushes(kind.OwnerChain)
	eventually(t, "the new policy to cancel the waiting request", func() bool { return e.detail(voided).GetOutcome() == "cancelled" })
	enforced.promptOwner(enforced.shell("git push --force origin prompted"))
	admins := e.withAdmins()
	admins.together("the board asked", twoAdminsStep(true))
	admins.inEmergency("lee lost a passkey", ledger.KindRoleSet, &ledger.RoleSetBody{ID: e.cy.id, Roles: []roles.Role{roles.TenantAdmin}})
	e.byAuthority(ledger.KindTenantTwoAdmins, &ledger.TenantTwoAdminsBody{})
	to := e.Clock.Now().UnixNano()

	enforced.shell("terraform destroy -target after")
	e.byAuthority(kind.SetTeam, &kind.TeamBody{Account: labs, Supervision: callerteam.Enforce, Groups: []string{"finance"}})
	e.renameTeam(labs, "research")
	e.signed(e.authority(), &kind.JoinBody{Human: e.ada.id, Other: e.bob.id})

	r := e.controlRecord(controls.Request{From: from, To: to})
	r.want(controls.EscapesFile, "cause team person agent arguments arguments_state",
		`team-records|research|cy|cy-coder|'=git push --force\n"origin";' -main \u202e|included`,
		`team-records|research|cy|cy-coder||in long-arguments.txt`,
		`no-team||dee|dee-coder|git push --force origin main|included`,
		`policy-allows|billing|ada|ada-coder|terraform destroy -auto-approve|included`,
		`team-off|research|cy|cy-coder|git push origin release|included`,
		`owner-prompted|billing|ada|ada-coder|git push --force origin prompted|included`)
	r.want(controls.ApprovalsFile, "team team_id arguments_state outcome",
		fmt.Sprintf("billing|%s|included|executed", payments),
		fmt.Sprintf("billing|%s|in long-arguments.txt|voided", payments),
		fmt.Sprintf("billing|%s|included|denied", payments))
	r.want(controls.ExceptionsFile, "type person reason", "joined-identities|bob|", "key|kim|lee lost a passkey", "key||no reason given")
	r.want(controls.OutsideFile, "agent reason", "bot|unsupervised", "cy-coder|team-records", "dee-coder|no-team", "cy-coder|team-off")
	if got := strings.Count(string(r.read(controls.LongArgumentsFile)), `git push --force origin 'long\né'`); got != 2 {
		t.Errorf("got the end of %d long commands, want 2", got)
	}
	if got := string(r.read(controls.ChangesFile)); !strings.Contains(got, "payments to billing") || strings.Contains(got, "labs to research") {
		t.Errorf("got these changes, want only the period's rename:\n%s", got)
	}
	if got := string(r.read(controls.ReportFile)); !strings.Contains(got, "Renamed after the period: labs to research.") {
		t.Errorf("got this page, want the later rename:\n%s", got)
	}
	if r.Page.WeakSpans != 2 {
		t.Errorf("got %d weak times of enforcing teams, want one for each of billing's policies", r.Page.WeakSpans)
	}
	if !r.Complete {
		t.Errorf("got %q, want a complete record", r.Warnings)
	}
}
