package rules

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestDiff(t *testing.T) {
	lines := func(letters string) string { return strings.Join(strings.Split(letters, ""), "\n") + "\n" }
	for _, c := range []struct{ before, after, hunks string }{
		{lines("abc"), lines("abc"), ""},
		{"", lines("a"), "@@ -0,0 +1,1 @@\n+a\n"},
		{lines("a"), "", "@@ -1,1 +0,0 @@\n-a\n"},
		{lines("abcdefghijkl"), lines("Xbcdefghijk"), "@@ -1,4 +1,4 @@\n-a\n+X\n b\n c\n d\n@@ -9,4 +9,3 @@\n i\n j\n k\n-l\n"},
	} {
		want := c.hunks
		if want != "" {
			want = "--- before\n+++ after\n" + want
		}
		if got := Diff(c.before, c.after); got != want {
			t.Errorf("Diff(%q, %q) = %q, want %q", c.before, c.after, got, want)
		}
	}
}

func TestDiffTurnsOneTextIntoTheOther(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := func(lines int) string {
		var b strings.Builder
		for range lines {
			fmt.Fprintln(&b, random.IntN(3))
		}
		return b.String()
	}
	pairs := [][2]string{{text(60_000), text(60_000)}, {"a\n" + strings.Repeat("\n", 60_000) + "b\n", strings.Repeat("\n", 58_000)}}
	for range 2000 {
		pairs = append(pairs, [2]string{text(random.IntN(30)), text(random.IntN(30))})
	}
	for _, pair := range pairs {
		diff := Diff(pair[0], pair[1])
		if !slices.Equal(patch(t, splitLines(pair[0]), diff), splitLines(pair[1])) {
			t.Fatalf("this diff does not turn %.100q into %.100q:\n%.500s", pair[0], pair[1], diff)
		}
	}
}

func patch(t *testing.T, before []string, diff string) (after []string) {
	t.Helper()
	used := 0
	for _, line := range splitLines(strings.TrimPrefix(diff, "--- before\n+++ after\n")) {
		switch line[0] {
		case '@':
			var start int
			if _, err := fmt.Sscanf(line, "@@ -%d,", &start); err != nil {
				t.Fatal(err)
			}
			above := max(start-1, 0)
			after = append(after, before[used:above]...)
			used = above
			continue
		case ' ', '-':
			if before[used] != line[1:] {
				t.Fatalf("line %d is %q, but the diff has %q", used+1, before[used], line)
			}
			used++
		}
		if line[0] != '-' {
			after = append(after, line[1:])
		}
	}
	return append(after, before[used:]...)
}
