package mcpgate

import (
	"testing"

	"github.com/creto-systems/creto/ledger/refusal/refusaltest"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/clitest"
)

func TestRefusals(t *testing.T) {
	clitest.Golden(t, "testdata/refusals.golden", refusaltest.Run(t, []string{meterkind.Usage}, func(c refusaltest.Case) refusaltest.Answer {
		return refusaltest.Answer{Text: usageRefusal(c.Result()).Error()}
	}))
}
