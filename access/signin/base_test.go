package signin

import (
	"testing"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

func (w *world) replaceRules(read, next *kind.RulesBody) ledger.EventResult {
	next.SetBase(read)
	return w.Submit(w.Event(w.Authority, kind.Rules, next))[0]
}

func TestRulesReplaceOnlyTheirBase(t *testing.T) {
	w := newWorldAt(t, level.RulesBase)
	w.Accepted(w.replaceRules(rules(50), rules(60)))
	w.Want(verify.OutcomeConflict, w.replaceRules(rules(50), rules(70)))
	w.Want(verify.OutcomeConflict, w.replaceRules(new(kind.RulesBody), rules(70)))
	w.WithView(w.Tenant, func(v ledger.View) {
		// Released clients read the stored rules, and know no base.
		if got := Rules(v); got.Base != (nhi.Digest{}) || got.Version() != rules(60).Version() {
			t.Errorf("got %+v, want the accepted rules without a base", got)
		}
	})
	w.administer(kind.Rules, rules(80))

	empty := newFixture(t, level.RulesBase)
	empty.Accepted(empty.replaceRules(new(kind.RulesBody), &kind.RulesBody{InferenceURL: "https://llm.example.com"}))
}

func TestLevel5RefusesABase(t *testing.T) {
	w := newWorldAt(t, level.V5)
	if r := w.replaceRules(rules(50), rules(60)); r.State != ledger.Invalid && r.Outcome != verify.OutcomeInvalid {
		t.Errorf("got %s and %s, want invalid", r.State, r.Outcome)
	}
	w.administer(kind.Rules, rules(60))
}
