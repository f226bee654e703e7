package cmdenv

import (
	"testing"

	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/test/clitest"
)

func TestJSONFields(t *testing.T) {
	clitest.CheckJSONFields(t,
		claimedView{},
		exportView{},
		errorView{},
		errorDetails{},
		names.Personal{},
		OpenedView{},
		ReadView{},
		submitted{},
		versionInfo{},
	)
}
