package cmdenv

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/refusal/refusaltest"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/clitest"
)

func TestRefusals(t *testing.T) {
	kinds := []string{meter.Reserve}
	for _, c := range refusaltest.Cases {
		kinds = append(kinds, c.Kind)
	}
	env := &Env{meters: func(name string) *cretov1.Meter {
		m, _ := limits.StandardMeters(name)
		if m.Definition != nil {
			m.Definition.Standard = true
		}
		return m.Definition
	}}
	clitest.Golden(t, "testdata/refusals.golden", refusaltest.Run(t, kinds, func(c refusaltest.Case) refusaltest.Answer {
		result := &creto.Result{State: creto.StateSequenced, Outcome: c.Outcome, Detail: c.Detail}
		f := Explain(&creto.RefusedError{Kind: c.Kind, Result: result})
		env.ExplainLimit(f)
		v := ViewError(f)
		details, err := json.Marshal(v.Details)
		if err != nil {
			t.Fatal(err)
		}
		return refusaltest.Answer{
			Codes: fmt.Sprintf("exit=%d outcome=%s details=%s", v.Code, v.Outcome, details),
			Text:  strings.Join(append([]string{v.Message}, v.Hints...), "\nhint: "),
		}
	}))
}
