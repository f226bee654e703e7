package identity

import (
	"testing"

	"github.com/creto-systems/creto/test/clitest"
)

func TestJSONFields(t *testing.T) {
	clitest.CheckJSONFields(t,
		chainView{},
		delegationCreated{},
		identityCreated{},
		identityView{},
		linkView{},
		svidView{},
		tenantCreated{},
		tenantView{},
		limitsView{},
		limitsSet{},
		tokenView{},
		agentTokenView{},
	)
}
