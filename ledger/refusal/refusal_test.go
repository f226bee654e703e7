package refusal_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/refusal/refusaltest"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/clitest"
)

func TestRefusals(t *testing.T) {
	kinds := []string{meter.Reserve}
	for _, c := range refusaltest.Cases {
		kinds = append(kinds, c.Kind)
	}
	clitest.Golden(t, "testdata/refusals.golden", refusaltest.Run(t, kinds, func(c refusaltest.Case) refusaltest.Answer {
		r := refusal.Decode(c.Kind, c.Outcome, c.Detail)
		if r.Cause != c.Cause {
			t.Errorf("%s: got cause %q, want %q", c.Name, r.Cause, c.Cause)
		}
		return refusaltest.Answer{Codes: fmt.Sprintf("cause=%q rule=%q", r.Cause, r.Rule), Text: r.Text()}
	}))
}

func TestRefusedRaiseNamesRuleAndFix(t *testing.T) {
	detail := canon.MustMarshal(ledger.PolicyRefusal{Chains: []string{"finance"}, Policies: []string{"risky"}})
	err := &creto.RefusedError{Kind: meter.Raise, Result: &creto.Result{State: creto.StateSequenced, Outcome: verify.OutcomeNeedsApproval, Detail: detail}}
	for _, text := range []string{refusal.Decode(meter.Raise, verify.OutcomeNeedsApproval, detail).Text(), err.Hint()} {
		if !strings.Contains(text, "soft policies risky; to exempt people, write `principal is Agent`") {
			t.Errorf("got %q, want the rule and the fix", text)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, c := range refusaltest.Cases {
		f.Add(c.Kind, uint8(c.Outcome), c.Detail)
		f.Add(c.Kind, uint8(verify.OutcomeAcceptedFlagged), c.Detail)
	}
	f.Fuzz(func(t *testing.T, kind string, code uint8, detail []byte) {
		outcome := verify.OutcomeCode(code)
		switch r := refusal.Decode(kind, outcome, detail); {
		case (r == nil) != outcome.Accepted():
			t.Errorf("got %+v for outcome %s", r, outcome)
		case r != nil && (r.Text() == "" || r.Cause == refusal.Quota && r.Meter == nil):
			t.Errorf("got incomplete refusal %+v", r)
		}
	})
}
