package domains

import (
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/sandbox"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

func (s *sessionShop) setBudget(token nhi.Digest, claim uint64, budget sandboxkind.Amount) ledger.EventResult {
	ev := s.Under(s.link, s.Node, sandboxkind.SetBudget, s.team, &sandboxkind.BudgetBody{Claim: claim, Budget: budget})
	ev.Event.Agent, ev.Event.Gateway = s.bot.ID, &nhi.Gateway{Token: token, Intent: someDigest}
	return s.submit(ev)
}

func (s *sessionShop) wantBudget(claim uint64, want sandboxkind.Amount) {
	s.T.Helper()
	s.WithView(s.Tenant, func(v ledger.View) {
		if got, ok := sandbox.CostOfRun(v, claim); !ok || got.Budget != want {
			s.T.Errorf("got %+v, want the budget %q", got, want)
		}
	})
}

func TestOnlyTheCreatorSetsARunsBudgetOnce(t *testing.T) {
	s := newSessionShopAt(t, level.RunBudgets)
	s.admin(sandboxkind.SetTemplateBudget, &sandboxkind.TemplateBudgetBody{Name: "t", Max: "5 USD"})
	claim := s.bind(s.createWithToken(sandboxkind.RunSecret))
	s.wantBudget(claim, "5 USD")

	otherJob := nhi.Digest{42}
	s.admin(registry.KindTokenCreate, registry.TokenCreateBody{
		Token: otherJob, Agent: s.bot.ID, Link: s.link.ID, Account: s.team, Actions: []string{sandboxkind.Create}, Expires: s.Now + 1e12,
	})
	s.Want(verify.OutcomeNotFound, s.setBudget(otherJob, claim, "1 USD"))
	// The run keeps the maximum that it was created under.
	s.admin(sandboxkind.SetTemplateBudget, &sandboxkind.TemplateBudgetBody{Name: "t"})
	s.Want(verify.OutcomeInvalid, s.setBudget(creatorToken, claim, "6 USD"))
	s.Want(verify.OutcomeInvalid, s.setBudget(creatorToken, claim, "1 EUR"))
	s.Accepted(s.setBudget(creatorToken, claim, "2 USD"))
	s.Want(verify.OutcomeInvalid, s.setBudget(creatorToken, claim, "3 USD"))
	s.wantBudget(claim, "2 USD")
}

func TestOnlyARunHasABudget(t *testing.T) {
	s := newSessionShopAt(t, level.RunBudgets)
	s.Want(verify.OutcomeInvalid, s.setBudget(creatorToken, s.createWithToken("other"), "1 USD"))
}

func TestLevel6CountsNoCost(t *testing.T) {
	s := newSessionShopAt(t, level.Runs)
	claim := s.bind(s.createWithToken(sandboxkind.RunSecret))
	s.WithView(s.Tenant, func(v ledger.View) {
		if got, ok := sandbox.CostOfRun(v, claim); ok {
			t.Errorf("got %+v, which a released replica would not store", got)
		}
	})
}
