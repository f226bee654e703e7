//go:build unix

package console

import (
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

func TestDecisionsAndControls(t *testing.T) {
	lane.System(t)
	runScript(t, "decisions.mjs")
}

func TestOversight26ConsoleBulkApproval(t *testing.T) {
	lane.System(t)
	runScript(t, "bulk.mjs")
}

func TestOversight34ConsoleShowsAgentTextInert(t *testing.T) {
	lane.System(t)
	runScript(t, "inert.mjs")
}

func TestErasableArgumentsInConsole(t *testing.T) {
	lane.System(t)
	runScript(t, "arguments.mjs")
}
