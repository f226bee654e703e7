package display

import (
	"encoding/json"
	"html"
	"regexp"
	"strings"
	"testing"
)

func editOf(before, after string) Arguments {
	parameters, _ := json.Marshal(map[string]any{"old_string": before, "new_string": after, "replace_all": true})
	return ArgumentsOf("tool.Edit", parameters)
}

func TestEditShowsOnlyChangedLines(t *testing.T) {
	head, tail := strings.Repeat("same\n", 120), strings.Repeat("same\n", 79)
	a := editOf(head+"debug = false;\n"+tail, head+"debug = true;\n"+tail)
	if got, want := a.Changes[0].Text, "@@ -118,7 +118,7 @@\n same\n same\n same\n-debug = false;\n+debug = true;\n same\n same\n same"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := string(a.Changes[0].HTML()); !strings.Contains(got, `hl-changed">false<`) || !strings.Contains(got, `hl-changed">true<`) {
		t.Errorf("got %s, want the changed words marked", got)
	}
	if len(a.All) != 3 || len(a.Others) != 1 || a.Others[0].Name != "replace_all" {
		t.Errorf("got %+v, want all arguments, and replace_all beside the diff", a)
	}
	if got := string(editOf("a\nb", "a\r\nb\u202e").Changes[0].HTML()); !strings.Contains(got, "U+000D") || !strings.Contains(got, "U+202E") {
		t.Errorf("got %s, want the invisible characters", got)
	}
	if a := editOf(strings.Repeat("a", maxCompared), ""); a.Changes != nil || len(a.All) != 3 {
		t.Errorf("got %d changes of a huge edit, want only its arguments", len(a.Changes))
	}
}

func TestOtherEditTools(t *testing.T) {
	a := ArgumentsOf("tool.MultiEdit", []byte(`{"edits":[{"new_string":"b","old_string":"","replace_all":true},{"old_string":7}]}`))
	if len(a.Changes) != 1 || a.Changes[0].Text != "@@ -0,0 +1,1 @@\n+b" || len(a.Others) != 2 {
		t.Errorf("got %+v, want one change, and the other members of both edits", a)
	}
	a = ArgumentsOf("tool.apply_patch", []byte(`{"command":"*** Begin Patch\n@@\n-a\n+b\n+c\n*** End Patch"}`))
	if len(a.Changes) != 1 || a.Changes[0].Added != 2 || a.Changes[0].Removed != 1 {
		t.Errorf("got %+v, want a patch that adds 2 lines and removes 1", a.Changes)
	}
}

func FuzzChangeHidesNothing(f *testing.F) {
	for _, seed := range []string{"", "-\n+", "-a b\n-c\n+a <b>\n+c c\n\n-", "-é\u202e\n+é\xff", "+a\n-b\n-c\n+d"} {
		f.Add(seed)
	}
	tags := regexp.MustCompile(`<[^>]*>`)
	f.Fuzz(func(t *testing.T, text string) {
		got, want := tags.ReplaceAllString(string(Change{Text: text}.HTML()), ""), tags.ReplaceAllString(escape(text), "")
		if got != want {
			t.Errorf("got %q, want %q", html.UnescapeString(got), html.UnescapeString(want))
		}
	})
}
