package signin

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

const provider = "https://id.example.com"

var (
	engineering, research = ledgertest.ID("engineering"), ledgertest.ID("research")
	ada, agent, account   = ledgertest.ID("ada"), ledgertest.ID("agent"), ledgertest.ID("account")
)

type world struct {
	*ledgertest.Fixture
	meter  *meter.Meter
	tokens int
}

func newFixture(t *testing.T, active uint32) *world {
	m := meter.New()
	return &world{meter: m, Fixture: ledgertest.NewWith(t, ledgertest.Options{
		Level: active, Kinds: slices.Concat(m.Kinds(), Kinds(m), []ledger.Kind{{Name: kindOpenSandbox, Since: 1, Handler: sandboxOpener{}, InApply: true}}),
		Config: func(c *ledger.Config) { c.Tree = func(v ledger.View) registry.Tree { return meter.Tree{View: v} } },
	})}
}

// newWorld has two teams with rules, and a person in the first with a personal agent.
func newWorld(t *testing.T) *world { return newWorldAt(t, level.Access) }

func newWorldAt(t *testing.T, active uint32) *world {
	w := newFixture(t, active)
	for _, team := range []nhi.ID{engineering, research} {
		w.administer(meterkind.Account, meterkind.AccountBody{ID: team, Type: "team"})
		w.administer(meterkind.Set, budget(1000).Quota(team))
	}
	w.administer(kind.Rules, rules(50))
	w.Accepted(w.person("engineering"), w.byNode(&kind.AgentBody{Human: ada, Agent: agent, Account: account}))
	return w
}

func budget(limit uint64) kind.Budget {
	return kind.Budget{Meter: "cost_usd", Period: meterkind.Total, Limit: limit}
}

func rules(limit uint64) *kind.RulesBody {
	first, second := budget(limit), budget(200)
	first.Group, second.Group = "engineering", "research"
	return &kind.RulesBody{Budgets: []kind.Budget{first, second}, Rules: []kind.Rule{
		{Group: "engineering", Account: engineering, Actions: []string{"inference.*"}, Roles: []roles.Role{roles.Member}},
		{Group: "research", Account: research, Actions: []string{"usage"}, Roles: []roles.Role{roles.Auditor}},
	}}
}

func (w *world) administer(name string, body any) {
	w.T.Helper()
	w.Accepted(w.Submit(w.Event(w.Authority, name, body))...)
}

func (w *world) byNode(b kind.Body) ledger.EventResult {
	return w.Submit(w.Event(w.Node, b.Kind(), b))[0]
}

func (w *world) person(rule string, groups ...string) ledger.EventResult {
	return w.byNode(&kind.PersonBody{Human: ada, Subject: nhi.Digest{1}, Rule: rule, Groups: groups})
}

func (w *world) tokenBody() *kind.TokenBody {
	w.tokens++
	return &kind.TokenBody{Human: ada, Agent: agent, Token: sha256.Sum256(fmt.Append(nil, w.tokens)), Provider: provider}
}

func (w *world) issue(change func(*kind.TokenBody)) (token *registry.Token, chain *registry.Chain) {
	w.T.Helper()
	b := w.tokenBody()
	if change != nil {
		change(b)
	}
	var issued kind.Issued
	if err := canon.Unmarshal(w.Accepted(w.byNode(b)).Detail, &issued); err != nil {
		w.T.Fatal(err)
	}
	w.WithView(w.Tenant, func(v ledger.View) {
		var err error
		if token, err = registry.ResolveToken(ledger.RegistryView(v), b.Token, v.NextIndex()); err == nil {
			chain, err = registry.VerifyChain(ledger.RegistryView(v), issued.Link, v.NextIndex(), nhi.NewKeyCache(1))
		}
		if err != nil {
			w.T.Fatal(err)
		}
	})
	return token, chain
}

// want checks the person's roles, and the parent and the own budget of their account.
func (w *world) want(role roles.Set, parent nhi.ID, limit uint64) {
	w.T.Helper()
	w.WithView(w.Tenant, func(v ledger.View) {
		who, _ := registry.ResolveIdentity(ledger.RegistryView(v), ada, v.NextIndex())
		a, _ := meter.LookupAccount(v, account)
		counters, err := w.meter.QueryQuota(v, account, "cost_usd", nhi.LinkID{}, w.Now)
		if err != nil {
			w.T.Fatal(err)
		}
		if got := ledger.RolesOf(v, who); got != role || a.Parent != parent || counters[0].Limit != limit {
			w.T.Errorf("got roles %s, parent %s and limit %d, want %s, %s and %d", got, a.Parent, counters[0].Limit, role, parent, limit)
		}
	})
}

func TestTokenHasWhatTheRuleGrants(t *testing.T) {
	w := newWorld(t)
	token, chain := w.issue(nil)
	w.want(roles.SetOf(roles.Member), engineering, 50)
	if left := time.Duration(token.Until - w.Now); token.Account != account || token.Link != chain.ID() ||
		!slices.Equal(token.Actions, []string{"inference.*"}) || left.Round(time.Second) != time.Hour {
		t.Errorf("got token %+v, valid for %s", token, left)
	}
	l := chain.Links[0]
	want := registry.Origin{Method: registry.OriginBrowser, Provider: provider, By: w.Node.ID}
	if chain.Root != ada || chain.Holder != agent || *l.Origin != want || l.Redelegate || l.Scopes[0].Resource != registry.AccountResource(account) {
		t.Errorf("got link %+v with origin %+v", l, l.Origin)
	}
}

func TestRefreshesDoNotGrowTheStore(t *testing.T) {
	w := newWorld(t)
	links := map[nhi.LinkID]string{}
	for hour := range 31 * 24 {
		token, chain := w.issue(func(b *kind.TokenBody) { b.Device, b.Refresh = hour%2 == 1, true })
		if chain.Exp <= token.Until {
			t.Fatalf("hour %d: the delegation ends before its token", hour)
		}
		links[chain.ID()] = chain.Links[0].Origin.Method
		w.Accepted(w.byNode(&kind.SignOutBody{Token: token.ID}))
		w.Advance(time.Hour)
		w.Tick()
	}
	if len(links) != 4 {
		t.Errorf("got delegations %v, want two for each method", links)
	}
	w.WithView(w.Tenant, func(v ledger.View) {
		for _, table := range []byte{registry.TableShortToken, registry.TableTokenEnd} {
			rows := 0
			v.Scan(ledger.Table(table), nil, nil, false, func(_, _ []byte) bool { rows++; return true })
			if rows < 7*24 || rows > 7*24+1 {
				t.Errorf("table %#x has %d rows, want those of a week", table, rows)
			}
		}
		if listed := registry.ListTokens(ledger.RegistryView(v), nhi.Digest{}, 10, v.NextIndex()); len(listed) != 0 {
			t.Errorf("got %d listed tokens, want none", len(listed))
		}
	})
}

func TestChangesOfGroupsAndRules(t *testing.T) {
	w := newWorld(t)
	w.administer(kind.Rules, rules(70))
	w.issue(nil)
	w.want(roles.SetOf(roles.Member), engineering, 70)

	w.Accepted(w.person("research", "research", "reviewers"))
	if token, chain := w.issue(nil); !slices.Equal(token.Actions, []string{"usage"}) || !slices.Equal(chain.Links[0].Scopes[0].Actions, token.Actions) {
		t.Errorf("got actions %v under %v, want the new rule's", token.Actions, chain.Links[0].Scopes)
	}
	w.want(roles.SetOf(roles.Auditor), research, 200)
	w.WithView(w.Tenant, func(v ledger.View) {
		if got := people.Members(v, "reviewers", 2); !slices.Equal(got, []nhi.ID{ada}) {
			t.Errorf("got reviewers %v, want the person", got)
		}
	})

	w.Accepted(w.person(""))
	w.want(0, research, 200)
	w.Want(verify.OutcomeUnauthorized, w.byNode(w.tokenBody()))
}

func TestNewMemberBudgetKeepsARaise(t *testing.T) {
	for active, want := range map[uint32]uint64{level.KeptRaises - 1: 70, level.KeptRaises: 570} {
		w := newWorldAt(t, active)
		w.administer(meterkind.Raise, meterkind.RaiseBody{
			Account: account, Meter: "cost_usd", Period: meterkind.Total, By: 500, Until: w.Now + int64(time.Hour), Reason: "launch",
		})
		w.administer(kind.Rules, rules(70))
		w.issue(nil)
		w.want(roles.SetOf(roles.Member), engineering, want)

		w.Accepted(w.person("research"))
		w.issue(nil)
		w.want(roles.SetOf(roles.Auditor), research, 200)
	}
}

func TestAdministratorsChangesStay(t *testing.T) {
	w := newWorld(t)
	w.administer(meterkind.Set, budget(500).Quota(account))
	w.administer(ledger.KindRoleSet, &ledger.RoleSetBody{ID: ada, Roles: []roles.Role{roles.Billing}})
	w.Accepted(w.person("research"))
	w.issue(nil)
	w.want(roles.SetOf(roles.Billing), research, 500)

	removal := budget(0).Quota(account)
	removal.Mode = meterkind.Remove
	w.administer(meterkind.Set, removal)
	w.issue(nil)
	w.want(roles.SetOf(roles.Billing), research, 200)
}

func TestTokenIsRefused(t *testing.T) {
	status := func(name string, id nhi.ID) func(*world) {
		return func(w *world) { w.administer(name, &registry.StatusBody{ID: id}) }
	}
	for name, c := range map[string]struct {
		before func(*world)
		want   verify.OutcomeCode
	}{
		"suspended person": {status(registry.KindSuspend, ada), verify.OutcomeUnauthorized},
		"revoked person":   {status(registry.KindRevoke, ada), verify.OutcomeUnauthorized},
		"suspended agent":  {status(registry.KindSuspend, agent), verify.OutcomeUnauthorized},
		"revoked agent":    {status(registry.KindRevoke, agent), verify.OutcomeRevoked},
		"removed rule":     {func(w *world) { w.administer(kind.Rules, &kind.RulesBody{}) }, verify.OutcomeUnauthorized},
		"revoked delegation": {func(w *world) {
			_, chain := w.issue(nil)
			w.administer(registry.KindRevokeLink, &registry.RevokeLinkBody{Link: chain.ID()})
		}, verify.OutcomeRevoked},
		"team budget only observes": {func(w *world) {
			q := budget(1000).Quota(engineering)
			q.Mode = meterkind.Observe
			w.administer(meterkind.Set, q)
		}, verify.OutcomeUnauthorized},
		"move out of a closed account": {func(w *world) {
			w.administer(meterkind.CloseAccount, meterkind.CloseAccountBody{Account: engineering})
			w.Accepted(w.person("research"))
		}, verify.OutcomeClosed},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			c.before(w)
			b := w.tokenBody()
			b.Refresh = true
			w.Want(c.want, w.byNode(b))
		})
	}
}

func TestSuccessorKeepsTheAccount(t *testing.T) {
	w := newWorld(t)
	next := &kind.AgentBody{Human: ada, Agent: ledgertest.ID("next"), Account: account}
	w.Want(verify.OutcomeConflict, w.byNode(next))
	w.administer(registry.KindRevoke, &registry.StatusBody{ID: agent})
	w.Want(verify.OutcomeConflict, w.byNode(&kind.AgentBody{Human: ada, Agent: next.Agent, Account: ledgertest.ID("fresh budget")}))
	w.Accepted(w.byNode(next))
	w.Want(verify.OutcomeRevoked, w.byNode(w.tokenBody()))
	if token, _ := w.issue(func(b *kind.TokenBody) { b.Agent = next.Agent }); token.Account != account {
		t.Errorf("got account %s, want %s", token.Account, account)
	}
}

func TestNodeCannotExceedTheRules(t *testing.T) {
	w := newWorld(t)
	admin := w.Register("tenant admin", registry.Human)
	w.Want(verify.OutcomeUnauthorized,
		w.byNode(rules(1<<40)),
		w.byNode(&kind.PersonBody{Human: ledgertest.ID("new"), Subject: nhi.Digest{2}}),
		w.byNode(&kind.PersonBody{Human: ledgertest.ID("new"), Subject: nhi.Digest{2}, Rule: "admins"}),
		w.byNode(&kind.AgentBody{Human: admin.ID, Agent: ledgertest.ID("new"), Account: ledgertest.ID("new")}))
	// It cannot link an existing person to an account at the provider.
	w.Want(verify.OutcomeExists, w.byNode(&kind.PersonBody{Human: admin.ID, Subject: nhi.Digest{2}, Rule: "research"}))
	w.Want(verify.OutcomeConflict, w.byNode(&kind.PersonBody{Human: admin.ID, Subject: nhi.Digest{1}, Rule: "research"}))
}

func TestOthersCannotStateASignIn(t *testing.T) {
	w := newWorld(t)
	_, chain := w.issue(nil)
	w.Want(verify.OutcomeUnauthorized, w.Submit(
		w.Event(w.Authority, kind.Token, w.tokenBody()),
		w.Event(w.Register("engineer", registry.Human), kind.Rules, rules(1)),
		w.Event(w.Authority, registry.KindTokenCreate, &registry.TokenCreateBody{
			Token: nhi.Digest{9}, Agent: agent, Link: chain.ID(), Actions: []string{"inference.*"}, Expires: w.Now + int64(24*time.Hour),
		}))...)

	link := *chain.Links[0]
	link.Nonce[15]++
	body, err := link.Encode()
	if err != nil {
		t.Fatal(err)
	}
	signature := make([]byte, nhi.SuiteMLDSA65Ed25519.SignatureSize())
	w.Want(verify.OutcomeInvalid, w.Submit(w.Event(w.Authority, registry.KindRegisterLink,
		&registry.RegisterLinkBody{Body: body, Signature: signature, Evidence: registry.Evidence{Kind: registry.CompositeKey}}))...)
}

func TestRuleNeedsABudget(t *testing.T) {
	w := newWorld(t)
	b := rules(1)
	b.Rules[1].Account = w.Tenant
	w.Want(verify.OutcomeInvalid, w.Submit(w.Event(w.Authority, kind.Rules, b))...)
}

func TestLevel3HasNoSignIn(t *testing.T) {
	if r := newFixture(t, level.V3).person("engineering"); r.State != ledger.Invalid {
		t.Errorf("got %s, want an unknown kind", r.State)
	}
}

func TestTeamWithoutABudgetBlocksNoOtherRule(t *testing.T) {
	for active, want := range map[uint32]verify.OutcomeCode{level.V8: verify.OutcomeInvalid, level.Upstreams: verify.OutcomeAccepted} {
		w := newWorldAt(t, active)
		w.administer(meterkind.Set, meterkind.QuotaBody{Account: engineering, Meter: "cost_usd", Period: meterkind.Total, Mode: meterkind.Remove})
		b := rules(50)
		b.Rules[1].Actions = []string{"inference.*"}
		w.Want(want, w.Submit(w.Event(w.Authority, kind.Rules, b))...)
		w.Want(verify.OutcomeUnauthorized, w.byNode(w.tokenBody()))
		b.Rules[1].Account = w.Tenant
		w.Want(verify.OutcomeInvalid, w.Submit(w.Event(w.Authority, kind.Rules, b))...)
	}
}
