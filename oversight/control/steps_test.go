package control

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/adminkinds"
)

func TestEveryStepOfAChangeRequestHasAPhrase(t *testing.T) {
	for _, name := range adminkinds.Where(func(r adminkinds.Row) bool { return r.Confirmable != 0 }) {
		isStep := !strings.HasPrefix(name, "change.") || name == "change.settings"
		if isStep && stepPhrases[name]+protectedPhrases[name]+phrases[name] == "" {
			t.Errorf("%s has no phrase, so the record cannot say what its change request changed", name)
		}
	}
}
