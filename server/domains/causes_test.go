package domains

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	approval "github.com/creto-systems/creto/oversight/kind"
)

// makers is a tenant in which a deputy or a colleague approves the payments of the owner's agent.
type makers struct {
	*office
	deputy, colleague *party
	owner, team       nhi.ID
}

func newMakers(t *testing.T, active uint32, role roles.Role) *makers {
	m := &makers{office: newOffice(t, active)}
	m.must(ledger.KindTenantDelegate, &ledger.TenantDelegateBody{Delegated: true})
	m.owner, _ = m.keyless(m.Authority)
	m.deputy = m.add(registry.Human, slices.Sorted(slices.Values([]roles.Role{role, roles.Approver}))...)
	m.colleague = m.add(registry.Human, roles.Approver)
	m.team = m.account(m.Tenant, "team")
	m.must(approval.Publish, new(rightsTenant).policy(authz.DefaultHard, m.deputy.ID, m.colleague.ID))
	return m
}

var paying = []string{approval.Claim, approval.Request, "pay"}

// A credential is what an agent needs to make requests.
type credential struct {
	agent *party
	link  nhi.LinkID
	token nhi.Digest
}

// create has each of three signers do one step: the agent, its delegation and its token.
func (m *makers) create(signers ...*party) (c credential) {
	m.T.Helper()
	agent, registered := m.register(signers[0], registry.Agent)
	m.Accepted(registered)
	c.agent = agent
	link := m.link(m.owner, agent, "pay")
	link.Scopes[0].Actions = paying
	link.Origin = &registry.Origin{Method: registry.OriginAssigned, By: signers[1].ID}
	c.link = m.assign(signers[1], &registry.AssignLinkBody{Body: m.Encode(link)})
	c.token = m.issue(signers[2], c)
	return c
}

func (m *makers) assign(by *party, b *registry.AssignLinkBody) nhi.LinkID {
	m.T.Helper()
	var assigned registry.RegisteredLink
	must(0, canon.Unmarshal(m.Accepted(m.do(by, registry.KindAssignLink, b)).Detail, &assigned))
	return assigned.Link
}

func (m *makers) issue(by *party, c credential) nhi.Digest {
	m.T.Helper()
	token := m.token(c.agent.ID, c.link, "pay")
	token.Actions = paying
	m.Accepted(m.do(by, registry.KindTokenCreate, token))
	return token.Token
}

func (m *makers) bind(by *party, c credential) uint64 {
	m.T.Helper()
	return m.Accepted(m.do(by, workload.KindBind, &workload.BindBody{
		Name: "ci", Selector: workload.Selector{Issuer: "https://id.example.com", Audience: "a", Subject: "s"},
		Agent: c.agent.ID, Link: c.link, Actions: paying,
	})).Index
}

func (m *makers) exchange(binding uint64) nhi.Digest {
	m.T.Helper()
	token := sha256.Sum256([]byte(m.name()))
	m.Accepted(m.do(m.Node, workload.KindExchange, &workload.ExchangeBody{Name: "ci", Index: binding, Token: token}))
	return token
}

func (m *makers) recordJob(c credential, starters ...nhi.ID) ledger.EventResult {
	e := m.Event(m.Node, access.Job, &access.JobBody{Name: "ci", Agent: c.agent.ID, Token: c.token, Claims: someDigest, Starters: starters})
	e.Event.Addenda = []nhi.Digest{someDigest}
	return m.Submit(e)[0]
}

func (m *makers) ask(c credential) ledger.EventResult {
	action := approval.Action{Operation: "pay", Resource: strings.ReplaceAll(m.name(), " ", ":"), Parameters: []byte("{}"), Agent: c.agent.ID}
	m.Verdict = ledger.Verdict{Outcome: ledger.VerdictNeedsOversight, Chains: []string{"c"}, Policies: []string{"pay"}}
	defer func() { m.Verdict = ledger.Verdict{Outcome: ledger.VerdictAllow} }()
	return m.relay(c, approval.Request, &approval.RequestBody{Action: action, Rendered: someDigest})
}

// relay submits an event as a node does for the holder of a token.
func (m *makers) relay(c credential, kind string, body any) ledger.EventResult {
	e := m.Event(m.Node, kind, body)
	e.Event.Agent = c.agent.ID
	e.Event.Link = c.link
	e.Event.Account = m.team
	e.Event.Gateway = &nhi.Gateway{Token: c.token, Intent: someDigest}
	return m.Submit(e)[0]
}

func (m *makers) get(id uint64) (request *oversight.Approval) {
	m.WithView(m.Tenant, func(v ledger.View) { request, _ = oversight.GetApproval(v, id) })
	return request
}

// wantCauses checks the roles of a new request's causes, and that the deputy can approve it exactly if
// none of them ends with an exclamation mark.
func (m *makers) wantCauses(c credential, want ...string) {
	m.T.Helper()
	id := m.Accepted(m.ask(c)).Index
	request := m.get(id)
	var got []string
	for _, cause := range request.Causes {
		got = append(got, cause.Role+map[bool]string{true: "!"}[cause.Barred])
	}
	if !slices.Equal(got, want) {
		m.T.Errorf("got the causes %q, want %q", got, want)
	}
	vote := &approval.VoteBody{Request: id, Choice: approval.Approve, ActionDigest: request.ActionDigest, RequestDigest: request.RequestDigest}
	if !strings.Contains(fmt.Sprint(want), "!") {
		m.Accepted(m.do(m.deputy, approval.Vote, vote))
		return
	}
	if r := m.do(m.deputy, approval.Vote, vote); r.Outcome != verify.OutcomeSelfApproval {
		m.T.Errorf("the deputy's vote: got %s, want a refusal", describe(r))
	}
	m.Accepted(m.do(m.colleague, approval.Vote, vote))
}

func TestMakerOfACredentialCannotApprove(t *testing.T) {
	for _, role := range []roles.Role{roles.Registrar, roles.TenantAdmin} {
		m := newMakers(t, level.Causes, role)
		deputy, authority := m.deputy, m.Authority
		m.wantCauses(m.create(deputy, deputy, deputy), "agent!", "delegation!", "token!")
		m.wantCauses(m.create(deputy, authority, authority), "agent!")
		m.wantCauses(m.create(authority, deputy, authority), "delegation!")
		m.wantCauses(m.create(authority, authority, deputy), "token!")

		c := m.create(authority, authority, authority)
		m.wantCauses(c)
		c.token = m.exchange(m.bind(deputy, c))
		m.wantCauses(c, "binding!")
	}
}

func TestRenewalChangesNobodysPart(t *testing.T) {
	m := newMakers(t, level.Causes, roles.TenantAdmin)
	renew := func(by *party, c credential) credential {
		c.link = m.assign(by, m.extension(by.ID, c.link, func(*registry.Link) {}))
		c.token = m.issue(m.Authority, c)
		return c
	}
	m.wantCauses(renew(m.deputy, m.create(m.Authority, m.Authority, m.Authority)))
	m.wantCauses(renew(m.Authority, m.create(m.Authority, m.deputy, m.Authority)), "delegation!")
}

func TestMakersAreNotRecordedAtLevel6(t *testing.T) {
	m := newMakers(t, level.V6, roles.TenantAdmin)
	m.wantCauses(m.create(m.deputy, m.deputy, m.deputy))
}

func TestStarterCannotApprove(t *testing.T) {
	m := newMakers(t, level.JobStarters, roles.Registrar)
	c := m.create(m.Authority, m.Authority, m.Authority)
	binding := m.bind(m.Authority, c)
	start := func(starters ...nhi.ID) credential {
		c.token = m.exchange(binding)
		m.Accepted(m.recordJob(c, starters...))
		return c
	}
	m.wantCauses(start(m.deputy.ID), "starter!")
	if r := m.recordJob(c, m.colleague.ID); r.Outcome.Accepted() {
		t.Error("a job got another starter")
	}
	m.wantCauses(start(), "starter")

	m.must(workload.KindStarters, &workload.StartersBody{Name: "ci", Required: true})
	if got := describe(m.ask(start())); !strings.Contains(got, "map their CI user") {
		t.Errorf("got %q, want a refusal that says how to identify the starter", got)
	}
	m.wantCauses(start(m.deputy.ID), "starter!")
}

func TestUnknownStarterIsRefusedByDefault(t *testing.T) {
	m := newMakers(t, level.KnownStarters, roles.Registrar)
	c := m.create(m.Authority, m.Authority, m.Authority)
	binding := m.bind(m.Authority, c)
	job := func(starters ...nhi.ID) credential {
		job := credential{c.agent, c.link, m.exchange(binding)}
		m.Accepted(m.recordJob(job, starters...))
		return job
	}
	if got := describe(m.ask(job())); !strings.Contains(got, "map their CI user") {
		t.Errorf("got %q, want a refusal that says how to identify the starter", got)
	}
	m.wantCauses(job(m.deputy.ID), "starter!")
	m.must(workload.KindStarters, &workload.StartersBody{Name: "ci"})
	m.wantCauses(job(), "starter")
}

func TestApproversOwnTokenCannotClaim(t *testing.T) {
	m := newMakers(t, level.Causes, roles.Registrar)
	c := m.create(m.Authority, m.Authority, m.Authority)
	binding := m.bind(m.Authority, c)
	job := func(starters ...nhi.ID) credential {
		job := credential{c.agent, c.link, m.exchange(binding)}
		m.Accepted(m.recordJob(job, starters...))
		return job
	}
	request := m.get(m.Accepted(m.ask(job(m.colleague.ID))).Index)
	m.Accepted(m.do(m.deputy, approval.Vote, &approval.VoteBody{
		Request: request.ID, Choice: approval.Approve, ActionDigest: request.ActionDigest, RequestDigest: request.RequestDigest,
	}))
	claim := &approval.ClaimBody{Request: request.ID, ActionDigest: request.ActionDigest}
	for name, other := range map[string]credential{
		"the approver's job":  job(m.deputy.ID),
		"an unidentified job": job(),
		"the approver's key":  {c.agent, c.link, m.issue(m.deputy, c)},
	} {
		if got := describe(m.relay(other, approval.Claim, claim)); !strings.Contains(got, "request the action again") {
			t.Errorf("%s: got %q, want a refusal", name, got)
		}
	}
	m.Accepted(m.relay(job(m.colleague.ID), approval.Claim, claim))
}
