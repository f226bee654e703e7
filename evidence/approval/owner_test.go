package approval

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
)

// These tests run single checks on leaves that an honest ledger never records.

var ada, bob, bot = nhi.ID{1}, nhi.ID{2}, nhi.ID{3}

const requestEnd = 1000

// ownersRequest returns the verifier of a tool call of ada's agent, before checkOwner.
func ownersRequest() (*verifier, authz.Bundle) {
	v := &verifier{
		file:       &Evidence{Owner: ada, Chains: []Chain{{Name: kind.OwnerChain, Steps: [][]nhi.ID{{ada}}}}, Policies: []string{"unlisted"}},
		identities: map[nhi.ID]*identity{ada: {human: true}, bob: {human: true}, bot: {}},
		request:    &record{Leaf: &verify.Leaf{Index: 9, Agent: bot}, chain: []nhi.ID{ada, bot}},
		action:     &kind.Action{Operation: "tool.Fetch", Resource: "repo", Agent: bot, Parameters: []byte("{}")},
		end:        requestEnd,
	}
	return v, authz.Bundle{Soft: []byte(`@id("unlisted") @oversight("owner") forbid (principal, action, resource);
@id("force") @oversight("second") forbid (principal, action, resource);`)}
}

func TestForgedOwnerFails(t *testing.T) {
	defined, err := kind.EncodeChains([]kind.Chain{{Name: kind.OwnerChain, Steps: []kind.Step{{Eligible: []nhi.ID{bob}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}}}})
	if err != nil {
		t.Fatal(err)
	}
	for name, forge := range map[string]func(*verifier, *authz.Bundle){
		"":                         func(*verifier, *authz.Bundle) {},
		"a second person's rule":   func(v *verifier, _ *authz.Bundle) { v.file.Policies = []string{"force", "unlisted"} },
		"a delegation's chain":     func(v *verifier, _ *authz.Bundle) { v.file.Policies = []string{authz.LinkPolicy(kind.OwnerChain)} },
		"no rule":                  func(v *verifier, _ *authz.Bundle) { v.file.Policies = nil },
		"a chain of the policy":    func(_ *verifier, b *authz.Bundle) { b.Chains = defined },
		"a second chain":           func(v *verifier, _ *authz.Bundle) { v.file.Chains = append(v.file.Chains, Chain{Name: "second"}) },
		"another person asked":     func(v *verifier, _ *authz.Bundle) { v.file.Chains[0].Steps[0][0] = bob },
		"another person named":     func(v *verifier, _ *authz.Bundle) { v.file.Owner = bob },
		"an owner below the root":  func(v *verifier, _ *authz.Bundle) { v.request.chain = []nhi.ID{bob, ada, bot} },
		"a root that is no person": func(v *verifier, _ *authz.Bundle) { v.identities[ada].human = false },
	} {
		v, policy := ownersRequest()
		forge(v, &policy)
		if _, err := v.checkOwner(v.request, policy); (err == nil) != (name == "") || (v.owner == ada) != (name == "") {
			t.Errorf("forgery %q: got the owner %s and the error %v", name, v.owner, err)
		}
	}
}

func TestForgedPromptFails(t *testing.T) {
	for name, forge := range map[string]func(*verifier, *record, *kind.Claimed){
		"":                           func(*verifier, *record, *kind.Claimed) {},
		"a second person's request":  func(v *verifier, _ *record, _ *kind.Claimed) { v.owner = nhi.ID{} },
		"a second person's approval": func(v *verifier, _ *record, _ *kind.Claimed) { v.owner, v.grant = nhi.ID{}, new(record) },
		"an MCP call":                func(v *verifier, _ *record, _ *kind.Claimed) { v.action.Operation = "mcp.crm.delete" },
		"a reservation":              func(v *verifier, _ *record, _ *kind.Claimed) { v.summary.Reserves = []string{"1 seat"} },
		"another agent":              func(_ *verifier, claim *record, _ *kind.Claimed) { claim.Agent = bob },
		"a removed grant":            func(_ *verifier, _ *record, c *kind.Claimed) { c.StartBy = 1 },
	} {
		v, _ := ownersRequest()
		claim, claimed := &record{Leaf: &verify.Leaf{Agent: bot}}, &kind.Claimed{StartBy: requestEnd}
		v.owner = ada
		forge(v, claim, claimed)
		claim.body = &kind.ClaimBody{ActionDigest: v.action.Digest(), Prompted: true}
		if err := v.checkPrompted(claim, claimed); (err == nil) != (name == "") || (v.summary.DecidedBy == ByOwnerPrompt) != (name == "") {
			t.Errorf("forgery %q: got decided by %q and the error %v", name, v.summary.DecidedBy, err)
		}
	}
}

func TestAlwaysCoversOnlyItsOwnersRequests(t *testing.T) {
	always := func(owner nhi.ID, operation string) *kind.StandingBody {
		return &kind.StandingBody{Agent: owner, Operation: operation, Always: true}
	}
	for _, c := range []struct {
		name          string
		owner, author nhi.ID
		grant         *kind.StandingBody
		want          bool
	}{
		{"the owner's", ada, ada, always(ada, "tool.Fetch"), true},
		{"another chain", nhi.ID{}, bob, always(bot, "tool.Fetch"), false},
		{"another person's", ada, bob, always(bob, "tool.Fetch"), false},
		{"by another person", ada, bob, always(ada, "tool.Fetch"), false},
		{"another tool", ada, ada, always(ada, "tool.Write"), false},
		{"an ordinary grant", ada, ada, &kind.StandingBody{Agent: bot, Operation: "tool.Fetch", Resource: "*", Uses: 1, Duration: 9}, false},
	} {
		v, _ := ownersRequest()
		v.owner = c.owner
		if got := v.covers(&record{Leaf: &verify.Leaf{Agent: c.author, Time: 1}, body: c.grant}, c.grant); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
