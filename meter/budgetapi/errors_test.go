package budgetapi

import (
	"testing"

	"github.com/creto-systems/creto/ledger/refusal/refusaltest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/test/clitest"
)

func TestRefusals(t *testing.T) {
	clitest.Golden(t, "testdata/refusals.golden", refusaltest.Run(t, []string{kind.Reserve, kind.Set}, func(c refusaltest.Case) refusaltest.Answer {
		var requested unit
		if quota, err := kind.DecodeRefusal(c.Detail); err == nil {
			requested.meter = quota.Meter
			requested.currency, _ = money.Currency(quota.Meter)
		}
		return refusaltest.StatusAnswer(resultError(c.Result(), c.Kind, requested))
	}))
}
