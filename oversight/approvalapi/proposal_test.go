package approvalapi

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestErrorSuggestsErasableOnlyIfItHelps(t *testing.T) {
	long := `{"diff":"` + strings.Repeat("x", 10_000) + `"}`
	for _, c := range []struct {
		operation, parameters string
		suggests              bool
	}{{"edit", long, true}, {"edit", `{"diff":`, false}, {"quota.raise", long, false}} {
		_, err := newProposal(nhi.ID{1}, &cretov1.ApprovalAction{Operation: c.operation, Resource: "file:x", Parameters: c.parameters})
		if err == nil || strings.Contains(err.Error(), `"erasable": true`) != c.suggests {
			t.Errorf("%s %.20s: got %v; want an error, with the suggestion: %t", c.operation, c.parameters, err, c.suggests)
		}
	}
}
