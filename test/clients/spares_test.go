//go:build linux

package clients

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// testSpares checks that four in five calls use a spare, with a large budget and a listed model. The
// flags are those of the agent.
func testSpares(t *testing.T, a codingAgent, flags ...string) {
	a.args = slices.Concat(a.args, a.listedModel)
	s := startSession(t, scenario{steps: 14}, a.tool)
	g, run := s.startGateway(t, "--admission", "ahead")
	check(t, os.WriteFile(filepath.Join(g.dir, "hard.cedar"), []byte(`@id("permit") permit (principal, action, resource);`), 0o600))
	publish := func() { output(t, g.command("policy", "publish", "--hard", "hard.cedar")) }
	publish()
	output(t, g.command(append([]string{"agent", "create", "coder", "--budget", "1000USD/day"}, flags...)...))
	run[slices.Index(run, "bot")] = "coder"
	out, err := a.start(t, s, run...)()
	s.checkFinished(t, out, err)

	publish() // returns the last spare
	records := s.checkBill(t, g)
	others := slices.DeleteFunc(slices.Clone(records), func(r record) bool { return r.Sent != 0 })
	t.Logf("%s: %d of %d calls used a spare", t.Name(), len(records)-len(others), len(records))
	if len(others)*5 > len(records) {
		for _, r := range others {
			t.Errorf("call %s used no spare: %+v", r.id, r.reserved)
		}
	}
}
