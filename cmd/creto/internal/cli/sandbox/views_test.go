package sandbox

import (
	"testing"

	"github.com/creto-systems/creto/test/clitest"
)

func TestJSONFields(t *testing.T) {
	clitest.CheckJSONFields(t,
		diagnosisView{}, sandboxView{}, resultView{}, fileView{}, flowView{}, templateView{}, evidenceView{}, processView{},
	)
}
