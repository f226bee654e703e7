package meter

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/cli/cmdenv"
)

func TestLeaseAsYAML(t *testing.T) {
	var out strings.Builder
	env := &cmdenv.Env{Out: &out, Settings: cmdenv.Settings{Output: "yaml"}}
	if err := env.PrintObject(leaseView{Lease: 7, Meter: "null", Granted: 1 << 60}); err != nil {
		t.Fatal(err)
	}
	if got, want := out.String(), "lease_id: 7\nmeter: \"null\"\ngranted: \"1152921504606846976\"\nexpires: \"\"\nindex: 0\n"; got != want {
		t.Errorf("yaml: got\n%s\nwant\n%s", got, want)
	}
}
