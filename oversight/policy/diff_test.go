package policy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestDiff(t *testing.T) {
	for _, tc := range []struct {
		name, before, after string // one line for each word
		want                []FileDiff
	}{
		{"equal", "a b", "a b", nil},
		{"new file", "", "a", []FileDiff{{HardFile, "@@ -0,0 +1,1 @@\n+a", 1, 0}}},
		{"emptied", "a b", "", []FileDiff{{HardFile, "@@ -1,2 +0,0 @@\n-a\n-b", 0, 2}}},
		{"moved", "a b c", "b c a", []FileDiff{{HardFile, "@@ -1,3 +1,3 @@\n-a\n b\n c\n+a", 1, 1}}},
		{
			"two hunks", "a b c d e f g h i j", "x a b c d e f g h i y",
			[]FileDiff{{HardFile, "@@ -1,3 +1,4 @@\n+x\n a\n b\n c\n@@ -7,4 +8,4 @@\n g\n h\n i\n-j\n+y", 2, 1}},
		},
	} {
		got := Diff(&Source{Hard: strings.ReplaceAll(tc.before, " ", "\r\n")}, &Source{Hard: strings.ReplaceAll(tc.after, " ", "\n")})
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
	}
}

func TestDiffOfLargeTextsOmitsNothing(t *testing.T) {
	var before, after Source
	for i := range 2500 {
		before.Soft += fmt.Sprintln("a", i)
		after.Soft += fmt.Sprintln("b", i)
	}
	if d := Diff(&before, &after)[0]; d.Added != 2500 || d.Removed != 2500 {
		t.Errorf("got %d added and %d removed lines, want 2500 of each", d.Added, d.Removed)
	}
}
