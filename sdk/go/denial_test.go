package creto

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/canon"
)

func TestDenialHint(t *testing.T) {
	for policy, want := range map[string]string{
		"max":        "forbidden by policies max; ",
		"error:max":  "rule max reads an argument that is missing",
		"total:paid": `the running total "paid" cannot count the action`,
	} {
		detail, err := canon.Marshal(struct {
			Policies []string `cbor:"2,keyasint"`
		}{[]string{policy}})
		if err != nil {
			t.Fatal(err)
		}
		e := &RefusedError{Result: &Result{State: StateSequenced, Outcome: verify.OutcomeDenied, Detail: detail}}
		if got := e.Hint(); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want the prefix %q", policy, got, want)
		}
	}
}
