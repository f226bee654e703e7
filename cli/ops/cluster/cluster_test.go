package cluster

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/cli/cmdenv"
)

func TestTables(t *testing.T) {
	var out strings.Builder
	env := &cmdenv.Env{Out: &out, Err: &out, Settings: cmdenv.Settings{Output: "table"}}
	rows := []memberView{{Node: "a", Addr: "x:1", Voter: true, LastContact: 0.5, Known: true, Healthy: true, Lag: 3}, {Node: "bb", Leader: true, LastContact: -1}}
	if err := cmdenv.PrintList(env, rows); err != nil {
		t.Fatal(err)
	}
	want := "NODE_ID  RAFT_ADDR  VOTER  LEADER  LAST_CONTACT_SECONDS  KNOWN  HEALTHY  LAG  NEEDS_STATE  IMPAIRMENT\na        x:1        true   false   0.5                   true   true     3    false        -\nbb       -          false  true    -1                    false  false    0    false        -\n"
	if got := out.String(); got != want {
		t.Errorf("table: got\n%s\nwant\n%s", got, want)
	}
	for output, want := range map[string]string{"json": "[]\n", "yaml": "[]\n", "jsonl": "", "table": "none\n"} {
		out.Reset()
		env.Settings.Output = output
		if err := cmdenv.PrintList(env, []memberView{}); err != nil || out.String() != want {
			t.Errorf("empty list as %s: got %q, %v, want %q", output, out.String(), err, want)
		}
	}
}
