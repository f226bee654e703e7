package compat

import (
	"os"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/test/lane"
)

// TestUpgradeRecordsWhatIsServed finalizes without setup, so only the node can record its provider. It
// then restores a backup whose ledger has a provider that the file has replaced.
func TestUpgradeRecordsWhatIsServed(t *testing.T) {
	lane.E2E(t)
	startMocks(t)
	s := openSite(t, level8Setup, "box/svid")
	s.writeKeys()
	stop := s.startServer()
	s.awaitLevel(s.level)
	s.awaitGateway()
	s.run("admin", "cluster finalize")
	s.awaitLevel(ledger.SupportedLevel)
	call := func() { check(t, callModel(t, s.api+"/inference/v1", s.person("eve").Login().Token)) }
	wantChanges := func(dir string, want ...string) {
		s.run("authority", "audit controls --out "+dir)
		text := readText(t, s.path(dir), "changes.csv")
		for _, row := range want {
			if !strings.Contains(text, row) {
				t.Errorf("got no change with %s:\n%s", row, text)
			}
		}
	}
	call()
	s.startSandboxHost("box")
	s.run("", "setup creto.yaml --yes")
	wantChanges("upgraded", `"a gateway","recorded the providers that it serves: small at `+s.mocks+`/v1"`, "recorded the MCP servers that it serves: none")
	call()
	s.host.stop()
	stop()

	edit{old: "{name: small,", new: "{name: renamed,"}.applyToFile(t, s.path("creto.yaml"))
	s.restore("newest", "stop serving the provider small", "serve the provider renamed")
	check(t, os.RemoveAll(s.path("keys")))
	s.writeKeys()
	wantChanges("restored", "removed the provider small", "set the provider renamed to "+s.mocks)
}
