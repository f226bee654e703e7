package approvalapi

import (
	"testing"

	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/refusal/refusaltest"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/test/clitest"
)

func TestRefusals(t *testing.T) {
	kinds := []string{kind.Claim, kind.Request, kind.Stop, outbox.KindTake}
	clitest.Golden(t, "testdata/refusals.golden", refusaltest.Run(t, kinds, func(c refusaltest.Case) refusaltest.Answer {
		return refusaltest.StatusAnswer(resultError(c.Kind, c.Result()))
	}))
}
