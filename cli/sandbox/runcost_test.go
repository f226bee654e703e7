package sandbox

import (
	"encoding/json"
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestRunCostIsQualifiedOnlyForPeople(t *testing.T) {
	run := &cretov1.SandboxRun{Cost: "0.13 USD", UnresolvedCost: "3.18 USD"}
	row := runRowOf(&cretov1.Run{Sandbox: &cretov1.Sandbox{Session: &cretov1.SandboxSession{Run: run}}})
	if got, want := row.Cost.String(), "0.13 USD plus up to 3.18 USD unresolved"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if text, err := json.Marshal(row); err != nil || !strings.Contains(string(text), `"cost":"0.13 USD","unresolved_cost":"3.18 USD"`) {
		t.Errorf("got %s, %v, want the two costs apart", text, err)
	}
}
