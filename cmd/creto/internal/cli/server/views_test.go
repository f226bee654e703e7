package server

import (
	"testing"

	"github.com/creto-systems/creto/test/clitest"
)

func TestJSONFields(t *testing.T) {
	clitest.CheckJSONFields(t,
		clockView{},
		devReady{},
		initView{},
		stoppedView{},
	)
}
