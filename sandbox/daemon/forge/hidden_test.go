package forge

import (
	"strings"
	"testing"
)

var hiddenCases = []string{
	"SHOWN [a link][spec]\n\n[spec]: https://example.com/HIDDEN \"HIDDEN\"\n[//]: # (HIDDEN)\n",
	"[multi]:\n  https://example.com/HIDDEN\n  \"HIDDEN\"\n\nSHOWN",
	"[long\nHIDDEN]: https://example.com/HIDDEN\n",
	"[t]: https://example.com/x \"HIDDEN\nHIDDEN\"\nSHOWN",
	"> [q]: HIDDEN\n\n- [l]: HIDDEN\n- SHOWN",
	"SHOWN\n\n[^1]: HIDDEN note\nHIDDEN\n\nSHOWN",
	"SHOWN <!-- HIDDEN\nHIDDEN --> SHOWN\n\n<!-- HIDDEN\n\nHIDDEN -->\nSHOWN",
	"<div>SHOWN<!-- HIDDEN\n\nHIDDEN --> HIDDEN",
	"```\n[ERROR]: SHOWN\n<!-- SHOWN -->\n```",
	"[Expected]: SHOWN the total should be ten\n\nSteps\n[1]: SHOWN",
	"Use `<!--` to start a comment, SHOWN\n\nSHOWN",
}

func TestOnlyHiddenTextIsRemoved(t *testing.T) {
	for _, markdown := range hiddenCases {
		for _, newline := range []string{"\n", "\r\n"} {
			got := removeHidden(strings.ReplaceAll(markdown, "\n", newline))
			if strings.Contains(got, "HIDDEN") || strings.Count(got, "SHOWN") != strings.Count(markdown, "SHOWN") {
				t.Errorf("%q: got %q", markdown, got)
			}
		}
	}
}

func FuzzRemoveHidden(f *testing.F) {
	for _, markdown := range hiddenCases {
		f.Add(markdown)
	}
	f.Fuzz(func(t *testing.T, markdown string) {
		if got := removeHidden(markdown); got != markdown && !strings.Contains(got, removedMark) {
			t.Errorf("got %q, which does not say that text was removed", got)
		}
	})
}
