package domains

import (
	"crypto/sha256"
	"slices"
	"testing"

	"github.com/creto-systems/creto/access/agents"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	approval "github.com/creto-systems/creto/oversight/kind"
)

// service is a workload whose account is makers.team. Its delegation covers the whole tenant, so that
// only its token limits the accounts.
type service struct {
	*makers
	credential
	root *registry.Link
}

func newService(t *testing.T, active uint32, actions ...string) *service {
	s := &service{makers: newMakers(t, active, roles.Registrar)}
	s.agent = s.add(registry.Agent)
	s.Accepted(s.edit(s.owner, nhi.ID{}, actions...))
	return s
}

// edit binds the workload to a new delegation, in an event on an account, and gets a token.
func (s *service) edit(owner, account nhi.ID, actions ...string) ledger.EventResult {
	actions = slices.Sorted(slices.Values(append(actions, approval.Claim, approval.Request, meter.Usage)))
	s.root = s.office.link(owner, s.agent, "pay")
	s.root.Scopes = []registry.Scope{{Actions: actions, Resource: "*", Caps: map[string]uint64{subaccount.CapName: 2}}}
	s.root.Origin = &registry.Origin{Method: registry.OriginAssigned, By: s.Authority.ID}
	s.root.Redelegate = true
	s.root.MaxDepth = 2
	copy(s.root.Nonce[:], s.name())
	link := s.assign(s.Authority, &registry.AssignLinkBody{Body: s.Encode(s.root)})
	e := s.Event(s.Authority, workload.KindBind, &workload.BindBody{
		Name: "ci", Selector: workload.Selector{Issuer: "https://id.example.com", Audience: "a", Subject: s.name()},
		Agent: s.agent.ID, Link: link, Account: s.team, Actions: actions,
	})
	e.Event.Account = account
	r := s.Submit(e)[0]
	if r.Outcome.Accepted() {
		s.credential = credential{s.agent, link, s.exchange(r.Index)}
	}
	return r
}

func (s *service) charge(c credential, account nhi.ID) ledger.EventResult {
	e := s.Event(s.Node, meter.Usage, meter.UsageBody{Quantities: []verify.Quantity{{Meter: "refunds", N: 1}}})
	e.Event.Agent = c.agent.ID
	e.Event.Link = c.link
	e.Event.Account = account
	e.Event.Gateway = &nhi.Gateway{Token: c.token, Intent: someDigest}
	return s.Submit(e)[0]
}

func TestTokenChargesOnlyAccountsBelowItsOwn(t *testing.T) {
	for _, tt := range []struct {
		name   string
		active uint32
		action string
		below  verify.OutcomeCode
	}{
		{"with the action", level.CustomerAccounts, registry.ActionSubaccounts, verify.OutcomeAccepted},
		{"with a wildcard", level.CustomerAccounts, "subaccount.*", verify.OutcomeUnauthorized},
		{"at level 6", level.V6, registry.ActionSubaccounts, verify.OutcomeUnauthorized},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newService(t, tt.active, tt.action)
			child := s.account(s.team, "org")
			s.Accepted(s.charge(s.credential, s.team))
			s.Want(tt.below, s.charge(s.credential, child))
			s.Want(tt.below, s.charge(s.credential, s.account(child, "org")))
			s.Want(verify.OutcomeUnauthorized, s.charge(s.credential, s.Tenant))
			s.Want(verify.OutcomeUnauthorized, s.charge(s.credential, s.account(s.Tenant, "team")))
		})
	}
}

func TestTokenCreatesALimitedNumberOfAccounts(t *testing.T) {
	s := newService(t, level.CustomerAccounts, registry.ActionSubaccounts, subaccount.ActionCreate)
	create := func(id string, parent nhi.ID, typ string) ledger.EventResult {
		return s.relay(s.credential, subaccount.KindCreate, meter.AccountBody{ID: subaccount.ID(parent, id), Parent: parent, Type: typ})
	}
	s.Want(verify.OutcomeUnauthorized, create("a", s.Tenant, subaccount.AccountType))
	s.Want(verify.OutcomeUnauthorized, create("a", s.team, "team"))
	s.Accepted(create("a", s.team, subaccount.AccountType))
	s.Want(verify.OutcomeExists, create("a", s.team, subaccount.AccountType))
	s.Accepted(create("b", s.team, subaccount.AccountType))
	s.Want(verify.OutcomeLimit, create("c", s.team, subaccount.AccountType))

	s.Accepted(s.edit(s.owner, s.team, registry.ActionSubaccounts, subaccount.ActionCreate))
	s.Want(verify.OutcomeLimit, create("c", s.team, subaccount.AccountType)) // the count outlasts a delegation
}

func TestBindingIsReplacedOnlyOnRequest(t *testing.T) {
	s := newService(t, level.WorkloadEdits)
	running := s.credential
	s.Want(verify.OutcomeExists, s.edit(s.owner, nhi.ID{}))
	s.Accepted(s.edit(s.owner, s.team))
	s.Accepted(s.charge(running, s.team))
	s.must(workload.KindUnbind, &workload.UnbindBody{Name: "ci"})
	s.Want(verify.OutcomeRevoked, s.charge(running, s.team))

	released := newService(t, level.V6)
	released.Want(verify.OutcomeExists, released.edit(released.owner, released.team))
}

func TestClaimAfterAnEdit(t *testing.T) {
	s := newService(t, level.WorkloadEdits, "pay")
	first := s.credential
	request := s.get(s.Accepted(s.ask(first)).Index)
	s.Accepted(s.do(s.colleague, approval.Vote, &approval.VoteBody{
		Request: request.ID, Choice: approval.Approve, ActionDigest: request.ActionDigest, RequestDigest: request.RequestDigest,
	}))
	claimAfter := func(owner nhi.ID, action string) ledger.EventResult {
		s.Accepted(s.edit(owner, s.team, action))
		later := credential{s.agent, first.link, s.credential.token}
		s.Want(verify.OutcomeUnauthorized, s.charge(later, s.team)) // only a claim can name the earlier delegation
		return s.relay(later, approval.Claim, &approval.ClaimBody{Request: request.ID, ActionDigest: request.ActionDigest})
	}
	s.Want(verify.OutcomeUnauthorized, claimAfter(s.owner, "look"))
	successor, _ := s.keyless(s.Authority)
	s.Want(verify.OutcomeUnauthorized, claimAfter(successor, "pay"))
	s.Accepted(claimAfter(s.owner, "pay"))
}

func TestSubAgentHasOnlyAPartOfItsParentsRights(t *testing.T) {
	s := newService(t, level.SubAgents, agents.ActionSubAgent, registry.ActionSubaccounts)
	describe := func(id nhi.ID, action string) access.SubAgentBody {
		link := registry.Child(s.root, s.credential.link, id, nhi.KeyID{}, [16]byte{})
		link.IssuerKey = nhi.KeyID{}
		link.Suite = nhi.SuiteMLDSA65Ed25519
		link.Scopes[0].Actions = []string{action}
		return access.SubAgentBody{Name: "ci", Agent: id, Link: s.Encode(link)}
	}
	id := ledgertest.ID("checker")
	s.Want(verify.OutcomeUnauthorized, s.relay(s.credential, access.SubAgent, describe(id, "pay")))
	s.Want(verify.OutcomeExists, s.relay(s.credential, access.SubAgent, describe(s.add(registry.Agent).ID, meter.Usage)))

	body := describe(id, meter.Usage)
	s.Accepted(s.relay(s.credential, access.SubAgent, body))
	body.Token = sha256.Sum256([]byte("checker"))
	s.Accepted(s.relay(s.credential, access.SubAgent, body))
	child := credential{&party{ID: id}, registry.LinkIDOf(body.Link), body.Token}
	s.Accepted(s.charge(child, s.team))
	s.Want(verify.OutcomeUnauthorized, s.charge(child, s.account(s.team, "org")))
	s.Want(verify.OutcomeUnauthorized, s.relay(child, access.SubAgent, body))
	s.WithView(s.Tenant, func(v ledger.View) {
		if _, err := registry.VerifyChain(ledger.RegistryView(v), child.link, v.NextIndex(), nhi.NewKeyCache(1)); err != nil {
			t.Errorf("the sub-agent's chain does not verify: %v", err)
		}
	})

	s.Accepted(s.edit(s.owner, s.team, "subagent.*"))
	s.Want(verify.OutcomeUnauthorized, s.relay(s.credential, access.SubAgent, describe(id, meter.Usage)))
}
