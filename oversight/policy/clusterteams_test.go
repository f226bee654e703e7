package policy

import (
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
)

func TestCasesNameATeam(t *testing.T) {
	team := nhi.ID{7}.String()
	p, err := Compile(&kind.PublishBody{Hard: authz.DefaultHard + `
		@id("enforced") forbid (principal in Group::"supervision/enforce", action, resource);
		@id("named") forbid (principal in Group::"team/` + team + `", action, resource);`})
	if err != nil {
		t.Fatal(err)
	}
	results, err := p.Test([]byte(`tests:
  - {operation: pay, resource: r, expect: allow}
  - {operation: pay, resource: r, supervision: record, expect: allow}
  - {operation: pay, resource: r, supervision: enforce, expect: deny, rules: [enforced]}
  - {operation: pay, resource: r, team: ` + team + `, expect: deny, rules: [named]}
  - {operation: pay, resource: r, team: ` + team + `, supervision: enforce, expect: deny, rules: [enforced, named]}
`))
	if err != nil || len(results) != 5 {
		t.Fatalf("got %d results and %v, want 5", len(results), err)
	}
	for _, r := range results {
		if r.Failure != nil {
			t.Error(r.Failure)
		}
	}
	if _, err := p.Test([]byte(`tests: [{operation: pay, resource: r, supervision: strict, expect: allow}]`)); err == nil {
		t.Error("got no error for an unknown supervision")
	}
}
