package gvisor

import (
	"crypto/rand"
	"os"
	"testing"

	"github.com/creto-systems/creto/internal/sandboxd/driver/drivertest"
	"github.com/creto-systems/creto/test/lane"
)

func testConfig(t testing.TB) Config {
	t.Helper()
	lane.Root(t)
	const runsc = "../../../../bin/tools/runsc"
	if _, err := os.Stat(runsc); err != nil {
		lane.Missing(t, "runsc is not installed; run `make tools`")
	}
	return Config{Runsc: runsc, Init: drivertest.Init(t), Node: rand.Text()}
}

// The suite includes the CPU, memory, process and disk limits.
func TestSandbox20Conformance(t *testing.T) {
	lane.System(t)
	drivertest.Run(t, New(testConfig(t)))
}
