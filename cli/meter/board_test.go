package meter

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/cli/cmdenv"
)

// A board writes over what it has drawn, keeps rows where they stand, and draws nothing that it could not write over.
func TestBoard(t *testing.T) {
	var out strings.Builder
	b := newBoard(&cmdenv.Env{Out: &out, Settings: cmdenv.Settings{Output: "table"}}, func(r usedRow) string { return r.Meter })
	use := func(meter string, n cmdenv.Count) {
		b.change(usedRow{Account: "team", Meter: meter}, func(r *usedRow) { r.Used, r.Events = r.Used+n, r.Events+1 })
	}
	drawn := func(width, height int) string {
		t.Helper()
		out.Reset()
		if err := b.draw(width, height); err != nil {
			t.Fatal(err)
		}
		return strings.ReplaceAll(out.String(), "\x1b", "ESC")
	}
	for _, c := range []struct {
		what          string
		do            func()
		width, height int
		want          string
	}{
		{"first", func() { use("a", 1); use("b", 5) }, 80, 24, "ACCOUNT  METER  USED  EVENTS  LAST\nteam     a      1     1       -\nteam     b      5     1       -\n"},
		{"nothing new", func() {}, 80, 24, ""},
		{"a row has changed", func() { use("a", 2); b.note("refused") }, 80, 24,
			"ESC[3A\rESC[JACCOUNT  METER  USED  EVENTS  LAST\nteam     a      3     2       -\nteam     b      5     1       -\nrefused\n"},
		{"a small screen", func() { use("c", 1); use("d", 1) }, 16, 6, "ESC[4A\rESC[JACCOUNT  METER …\nteam     a     …\n… and 3 more; -…\nrefused\n"},
	} {
		c.do()
		if diff := cmp.Diff(c.want, drawn(c.width, c.height)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.what, diff)
		}
	}
}
