package server

import (
	"crypto/rand"
	"slices"
	"strings"
	"testing"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/evidence/controls"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/control/counter"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

func TestACutNeverHidesTheDangerousPart(t *testing.T) {
	lane.Integration(t)
	e := newEvidenceTest(t)
	padded := func(n int) string { return "git status" + strings.Repeat(" ", n) + "; terraform destroy" }
	e.shell(padded(5000))
	e.shell(padded(40_000))

	r := e.controlRecord(controls.Request{})
	r.want(controls.EscapesFile, "arguments arguments_state", padded(5000)+"|included", "|in long-arguments.txt")
	for _, file := range []string{controls.ReportFile, controls.LongArgumentsFile} {
		if !strings.Contains(string(r.read(file)), "terraform destroy") {
			t.Errorf("%s lacks the end of the command", file)
		}
	}
	if lines := strings.Join(r.Lines(), "\n"); strings.Contains(lines, "git status") || !strings.Contains(lines, "it matches infrastructure-and-data") {
		t.Errorf("got\n%s\nwant the rule in place of the command's start", lines)
	}
}

// A verifier compares the page's bytes, so these texts are part of version 2.
func TestPageShowsArgumentsWithoutJSON(t *testing.T) {
	lane.Integration(t)
	e := newEvidenceTest(t)
	publish := func(annotations string) {
		e.byAuthority(kind.Publish, &kind.PublishBody{
			Hard: `@id("all") permit (principal, action, resource);`,
			Soft: annotations + `@id("ask") @oversight("bob") forbid (principal, action in [Action::"pay", Action::"quota.raise"], resource);`,
			Chains: must(kind.EncodeChains([]kind.Chain{
				{Name: "bob", Steps: []kind.Step{{Eligible: []nhi.ID{e.bob.id}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}}},
			})),
		})
	}
	bank := recordedTest{e}.newTeam("bank", callerteam.Enforce)
	e.byAuthority(meterkind.Set, access.Budget{Meter: "cost_usd", Period: meterkind.Day, Limit: 5}.Quota(bank))
	const declared = `@amount("amount: EUR, scale 2; fee.cents: {currency}, minor units") @summary("pay {amount} to {to}")`
	tests := []struct{ annotations, operation, parameters, want string }{
		{"", "pay", `{"amount":52000,"to":["a","b"]}`, "Run the operation pay on the account bank: amount: 52000, to 1: a, to 2: b"},
		{declared, "pay", `{"amount":152000,"to":"Hosting \"Ltd\""}`, `Pay 1,520.00 EUR to "Hosting \"Ltd\"", on the account bank`},
		{declared, "pay", `{"amount":5,"currency":"JPY","fee":{"cents":7},"to":"a"}`, `Pay 5 to "a", on the account bank: currency: JPY, fee / cents: 7 JPY`},
		{declared, "pay", `{"amount":100,"currency":"EUR","fee.cents":7}`, "Run the operation pay on the account bank: amount: 1.00 EUR, currency: EUR, fee.cents: 7"},
		{
			"", meterkind.Raise, `{"by":5000000000,"meter":"cost_usd","period":"day","reason":"a long night","seconds":172800}`,
			"Raise the budget of the account bank by 5.00 USD/day, for 2 days: reason: a long night",
		},
	}
	for _, test := range tests {
		publish(test.annotations)
		must(e.agent.RequestApproval(t.Context(), &cretov1.RequestApprovalRequest{
			Tenant: e.Tenant[:], IdempotencyKey: rand.Text(),
			Action: &cretov1.ApprovalAction{Operation: test.operation, Resource: registry.AccountResource(bank), Parameters: test.parameters},
		}))
	}
	r := e.controlRecord(controls.Request{})
	lines, page := strings.Join(r.Lines(), "\n"), string(r.read(controls.ReportFile))
	for _, test := range tests {
		if !strings.Contains(lines, ": "+test.want+"; for ada") {
			t.Errorf("got\n%s\nwant %s", lines, test.want)
		}
	}
	if !strings.Contains(page, "amount: <code>1.00 EUR</code>") || strings.Contains(page, "{&#34;") {
		t.Errorf("got a page with JSON, or without the amount:\n%s", page)
	}
}

func TestRulesBeforeTheFirstAgentAreNotFlagged(t *testing.T) {
	lane.Integration(t)
	e := recordedTest{newEvidenceTest(t)}
	team := e.newTeam("payments", callerteam.Enforce)
	if r := e.controlRecord(controls.Request{}); r.Page.WeakSpans != 0 {
		t.Errorf("got %d weak times of a team without agents, want 0", r.Page.WeakSpans)
	}
	e.newCoder("coder", e.ada, team)
	e.Clock.Advance(10 * time.Second)
	if r := e.controlRecord(controls.Request{}); r.Page.WeakSpans != 1 {
		t.Errorf("got %d weak times of a team without rules, want 1", r.Page.WeakSpans)
	}
}

func TestPeriodCanStartAfterTheLastStatement(t *testing.T) {
	lane.Integration(t)
	e := newEvidenceTest(t)
	e.controlRecord(controls.Request{})
	e.Clock.Advance(10 * time.Second)
	e.controlRecord(controls.Request{From: e.Clock.Now().Add(-time.Second).UnixNano()}).want(controls.ApprovalsFile, "request")
}

func TestRecordSaysThatLevel7CountedNoEscapes(t *testing.T) {
	lane.Integration(t)
	old := &oldRelease{level.V7}
	e := newEvidenceTestWith(t, old.config())
	e.shell("git push --force origin before")
	before := e.Clock.Now().UnixNano()
	old.upgradeAndFinalize(e.cluster)
	after := e.Clock.Now().UnixNano()
	e.shell("git push --force origin after")

	r := e.controlRecord(controls.Request{})
	r.want(controls.EscapesFile, "arguments", "git push --force origin after")
	if r.Complete || !strings.Contains(r.EscapeText(), "when the count began") {
		t.Errorf("got %q and the warnings %q, want both to name the time before level 8", r.EscapeText(), r.Warnings)
	}
	if text := e.controlRecord(controls.Request{To: before}).EscapeText(); !strings.HasPrefix(text, "not counted") {
		t.Errorf("got %q for a period before level 8, want no number", text)
	}
	r = e.controlRecord(controls.Request{From: after})
	r.want(controls.OutsideFile, "agent person reason event", "bot|ada|unsupervised|")
	if !r.Complete {
		t.Errorf("got the warnings %q for a period after the upgrade, want none", r.Warnings)
	}
}

// superviseAgent delegates to a new agent whose account is below a parent, and returns both IDs.
func (c *controlTest) superviseAgent(parent nhi.ID) (agent, account nhi.ID) {
	return c.addAgent(parent, callerteam.SupervisedAction)
}

func (c *controlTest) addAgent(parent nhi.ID, action string) (agent, account nhi.ID) {
	admin := c.dial(0, c.ReadToken, false)
	person, personKey := c.register(admin, registry.Human)
	agent, agentKey := c.register(admin, registry.Agent)
	account = agent
	account[0]++
	c.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: account, Parent: parent, Type: "agent"})
	c.registerLink(admin, personKey, &registry.Link{
		Issuer: person, Subject: agent, SubjectKey: agentKey.Public().ID(), Purpose: registry.Purpose{Label: "test"},
		Scopes: []registry.Scope{{Actions: []string{action}, Resource: registry.AccountResource(account)}},
	})
	return agent, account
}

func TestLeavingTheRuleIsMailed(t *testing.T) {
	lane.Integration(t)
	c := newControlTest(t, DevConfig{})
	agent, account := c.superviseAgent(controlTeam)
	name := "the agent " + agent.String()
	c.closeBatch()
	c.wantMails(c.relay, "")

	t.Log("A short move is told.")
	c.byAuthority(meterkind.MoveAccount, &meterkind.MoveAccountBody{Account: account, Parent: c.Tenant})
	c.byAuthority(meterkind.MoveAccount, &meterkind.MoveAccountBody{Account: account, Parent: controlTeam})
	c.closeBatch()
	c.wantMails(c.relay, "a0 a1", "Control weakened: ", "to the top level; … (and 1 more)\n", "took "+name+" out of the rule (no team)",
		"brought "+name+" under the rule")

	t.Log("So is an unsupervised agent of that team.")
	service, _ := c.addAgent(controlTeam, "inference.*")
	c.closeBatch()
	c.wantMails(c.relay, "a0 a1", "Control changed: ", "added the agent "+service.String()+" without supervision to the team")

	t.Log("A team's change names its agents, in the same line.")
	c.supervise("record")
	c.closeBatch()
	c.wantMails(c.relay, "a0 a1", "from enforce to record; took "+name+" out of the rule")

	t.Log("A new agent of that team is no news, but one without a team is.")
	c.superviseAgent(controlTeam)
	c.closeBatch()
	c.wantMails(c.relay, "")
	agent, _ = c.superviseAgent(c.Tenant)
	c.closeBatch()
	c.wantMails(c.relay, "a0 a1", "Control weakened: ", "added the agent "+agent.String()+" without a team")

	t.Log("So are a team's own login, and a shorter retention.")
	c.byAuthority(kind.SetTeam, &kind.TeamBody{Account: controlTeam, Supervision: "record", OwnLogin: true})
	c.byAuthority(ledger.KindRetentionSet, &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainApprovals, Days: 400}}})
	c.closeBatch()
	c.wantMails(c.relay, "a0 a1", "Control weakened: ", "use its own login", "set the retention of approvals to 400 days")
}

func TestOneReorderDoesNotMailEachSignIn(t *testing.T) {
	lane.Integration(t)
	c := newControlTest(t, DevConfig{})
	encoded := func(body access.Body) encodeFunc {
		return func() ([]byte, error) { return access.Encode(body) }
	}
	general := nhi.ID{9}
	c.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: general, Type: "team"})
	c.byAuthority(kind.SetTeam, &kind.TeamBody{Account: general, Supervision: "record"})
	rules := &access.RulesBody{Rules: []access.Rule{signinrule.New("eng", controlTeam, nil, true), signinrule.New("all", general, nil, true)}}
	for _, rule := range rules.Rules {
		budget := access.Budget{Meter: "cost_usd", Period: meterkind.Total, Limit: 5, Group: rule.Group}
		c.byAuthority(meterkind.Set, budget.Quota(rule.Account))
		rules.Budgets = append(rules.Budgets, budget)
	}
	c.byAuthority(access.Rules, encoded(rules))
	byNode := func(body access.Body) {
		if err := c.Servers()[0].actIn(t.Context(), c.Tenant, body.Kind(), encoded(body)); err != nil {
			t.Fatal(err)
		}
	}
	signIn := func(person byte, first bool) (agent nhi.ID) {
		human, agent := nhi.ID{20, person}, nhi.ID{21, person}
		byNode(&access.PersonBody{Human: human, Subject: nhi.Digest{person}, Rule: rules.Rules[0].Group, Groups: []string{"all", "eng"}})
		if first {
			byNode(&access.AgentBody{Human: human, Agent: agent, Account: nhi.ID{22, person}})
		}
		byNode(&access.TokenBody{Human: human, Agent: agent, Token: digestOf(rand.Text()), Provider: "https://id.example.com"})
		c.closeBatch()
		return agent
	}
	c.closeBatch()
	c.wantMails(c.relay, "a0 a1", "sent the group eng to")
	for person := range byte(5) {
		signIn(person+1, true)
	}
	c.wantMails(c.relay, "")

	slices.Reverse(rules.Rules)
	c.byAuthority(access.Rules, encoded(rules))
	c.closeBatch()
	c.wantMails(c.relay, "a0 a1", "Control weakened: ", "put the group all before eng")
	for person := range byte(3) {
		c.wantMails(c.relay, "a0 a1", "a sign-in took the agent "+signIn(person+1, false).String()+" out of the rule")
	}
	fourth, fifth := signIn(4, false), signIn(5, false)
	c.wantMails(c.relay, "")
	c.Clock.Advance(time.Hour)
	c.wantMails(c.relay, "a0 a1", fourth.String(), fifth.String())

	t.Log("A return is told too.")
	slices.Reverse(rules.Rules)
	c.byAuthority(access.Rules, encoded(rules))
	c.closeBatch()
	c.wantMails(c.relay, "a0 a1", "put the group eng before all")
	c.wantMails(c.relay, "a0 a1", "Control changed: a sign-in brought the agent "+signIn(2, false).String()+" under the rule")
}

func TestRecordFollowsARevocationByATimer(t *testing.T) {
	lane.Integration(t)
	c := newControlTest(t, DevConfig{})
	encoded := func(body access.Body) encodeFunc {
		return func() ([]byte, error) { return access.Encode(body) }
	}
	budget := access.Budget{Meter: "cost_usd", Period: meterkind.Total, Limit: 5, Group: "eng"}
	c.byAuthority(meterkind.Set, budget.Quota(controlTeam))
	c.byAuthority(access.Rules, encoded(&access.RulesBody{Rules: []access.Rule{signinrule.New("eng", controlTeam, nil, true)}, Budgets: []access.Budget{budget}}))
	human, agent := nhi.ID{20}, nhi.ID{21}
	token := func(login byte) access.Body {
		return &access.TokenBody{Human: human, Agent: agent, Token: digestOf(rand.Text()), Provider: "https://id.example.com", Login: nhi.Digest{login}}
	}
	for _, body := range []access.Body{
		&access.PersonBody{Human: human, Subject: nhi.Digest{1}, Rule: "eng", Groups: []string{"eng"}},
		&access.AgentBody{Human: human, Agent: agent, Account: nhi.ID{22}},
		token(1), token(2), &access.EndLoginBody{Human: human, Login: nhi.Digest{1}, Refused: true},
	} {
		if err := c.Servers()[0].actIn(t.Context(), c.Tenant, body.Kind(), encoded(body)); err != nil {
			t.Fatal(err)
		}
	}
	c.Clock.Advance(time.Hour + time.Minute)
	eventually(t, "the record to show the agent without a delegation", func() (ended bool) {
		_ = c.Servers()[0].newApprovalService().Current(t.Context(), c.Tenant, func(s *approvalapi.State) error {
			counter.States(s.View, s.NextIndex(), func(l *control.Link, state *control.State) {
				ended = ended || l.Kind == access.Unconfirmed && state.Subject == agent && len(state.Delegations) == 0
			})
			return nil
		})
		return ended
	})
	admin := c.dial(0, c.ReadToken, false)
	record := &evidenceTest{cluster: c.cluster, admin: admin}
	record.auditor = record.withRole(roles.Auditor)
	record.controlRecord(controls.Request{})
}
