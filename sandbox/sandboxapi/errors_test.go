package sandboxapi

import (
	"testing"

	"github.com/creto-systems/creto/ledger/refusal/refusaltest"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/test/clitest"
)

func TestRefusals(t *testing.T) {
	clitest.Golden(t, "testdata/refusals.golden", refusaltest.Run(t, []string{kind.Create, kind.Extend}, func(c refusaltest.Case) refusaltest.Answer {
		return refusaltest.StatusAnswer(resultError(c.Kind, c.Result()))
	}))
}
