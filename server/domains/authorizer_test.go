package domains

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
)

// policyView is a view that says no more than what finds a policy.
type policyView struct{ ledger.View }

func (policyView) Tenant() ledger.Tenant { return ledger.Tenant{Slot: 1} }
func (policyView) Epochs() verify.Epochs { return verify.Epochs{Policy: 1} }

// A request is asked for as long as a verdict can name every policy that wants it approved, and refused beyond: its approval
// could not be claimed.
func TestAuthorizerRefusesMorePoliciesThanAVerdictNames(t *testing.T) {
	for n, want := range map[int]ledger.VerdictOutcome{
		1: ledger.VerdictNeedsOversight, ledger.MaxVerdictNames: ledger.VerdictNeedsOversight, ledger.MaxVerdictNames + 1: ledger.VerdictNone,
	} {
		var soft strings.Builder
		for i := range n {
			fmt.Fprintf(&soft, "@id(%q) @oversight(\"c\") forbid (principal, action == Action::\"pay\", resource);\n", fmt.Sprintf("p%d", i))
		}
		bundle := func(ledger.View) (authz.Bundle, bool) {
			return authz.Bundle{Hard: []byte(authz.DefaultHard), Soft: []byte(soft.String())}, true
		}
		evaluate := func(_ ledger.View, _ *nhi.Event, _ *registry.Chain, e oversight.Evaluator) (authz.Decision, string, error) {
			return e.Engine.Decide(&authz.Request{
				PrincipalType: authz.TypeAgent, Principal: "a", Action: "pay", ResourceType: authz.TypeResource, Resource: "r",
			}, nil, nil, authz.Epochs{}), "", nil
		}
		a := newAuthorizer(bundle, evaluate)
		v, err := a.Authorize(policyView{}, &nhi.Event{Kind: oversightkind.Request}, ledger.Authority{})
		_, tooMany := errors.AsType[*tooManyPoliciesError](err)
		if v.Outcome != want || tooMany != (want == ledger.VerdictNone) || want != ledger.VerdictNone && len(v.Policies) != n {
			t.Errorf("%d policies: got %v with %d of them, %v, want %v", n, v.Outcome, len(v.Policies), err, want)
		}
	}
}

// Policies judge usage under an external id by the account that the id stands for, and hear the same about it as about any usage.
func TestPoliciesSeeWhoIsCharged(t *testing.T) {
	d := New()
	f := ledgertest.NewWith(t, ledgertest.Options{Level: ledger.SupportedLevel, Kinds: d.Kinds(), Config: func(c *ledger.Config) { c.Tree = Tree }})
	org := ledgertest.ID("org")
	id := meterkind.External(f.Tenant, meterkind.ExternalCustomer, "acme")
	f.Accepted(f.Submit(f.Event(f.Authority, meterkind.Account, meterkind.AccountBody{ID: org, Type: "org"}))...)
	a := newAuthorizer(func(ledger.View) (authz.Bundle, bool) {
		return authz.Bundle{Hard: fmt.Appendf(nil, `@id("all") permit (principal, action, resource);
@id("not-acme") forbid (principal, action in Action::"usage", resource in Account::%q);
@id("small") forbid (principal, action == Action::"usage.external", resource) when { context.quantities.tok > 10 || context.dims.model != "s" };`, org)}, true
	}, nil)
	by := ledger.Authority{Signer: &registry.Signer{Identity: &registry.Identity{ID: ledgertest.ID("service"), Type: registry.Service}}}
	want := func(when string, n uint64, model string, want ledger.VerdictOutcome) {
		t.Helper()
		body := f.Encode(meterkind.ExternalUsageBody{External: id, Quantities: map[string]uint64{"tok": n}, Dims: map[string]string{"model": model}})
		f.WithView(f.Tenant, func(v ledger.View) {
			got, err := a.Authorize(v, &nhi.Event{Kind: meterkind.ExternalUsage, Tenant: f.Tenant, Account: f.Tenant, Body: body}, by)
			if err != nil || got.Outcome != want {
				t.Errorf("%s: got %v by %v, %v, want %v", when, got.Outcome, got.Policies, err, want)
			}
		})
	}
	want("nobody knows the id", 10, "s", ledger.VerdictAllow)
	want("too much", 11, "s", ledger.VerdictDeny)
	want("another model", 1, "l", ledger.VerdictDeny)
	f.Accepted(f.Submit(f.Event(f.Authority, meterkind.CustomerSet, meterkind.CustomerBody{ID: org, Account: org, Currency: "EUR", Externals: []nhi.Digest{id}}))...)
	want("it is acme's", 10, "s", ledger.VerdictDeny)
}
