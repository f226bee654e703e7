package refusal_test

import (
	"fmt"
	"testing"

	"github.com/creto-systems/creto/internal/refusal"
	"github.com/creto-systems/creto/internal/refusal/refusaltest"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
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
