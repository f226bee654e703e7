package toolinput

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/authz"
)

func TestMatches(t *testing.T) {
	for text, want := range map[string]bool{"a": true, "ab": false, "": false, "bc": true, "b/c": true, "b": false, "xyz": true, "y": true, "dd": true, "d": false} {
		if got := matches("a|b*c|*y*|d*d", text); got != want {
			t.Errorf("%q: got %t, want %t", text, got, want)
		}
	}
}

// No text hides a forced push on the line before it, whether or not the whole is valid Bash.
func FuzzEffects(f *testing.F) {
	for _, seeds := range []map[string]string{understoodCommands, opaqueCommands} {
		for command := range seeds {
			f.Add(command)
			f.Add(command[:len(command)/2])
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got := bash("git push -f\n" + strings.ToValidUTF8(text, "")).scan.effects; !got["git-force-push"] && !got[exceedsLimit] {
			t.Errorf("got effects %q, want git-force-push", got)
		}
	})
}

func TestCopilotFilesNeedLevelSix(t *testing.T) {
	for level, want := range map[uint32]int{0: 2, 5: 0, 6: 2} {
		arguments := &authz.Arguments{JSON: []byte(`{"file_path":".copilot/config.json"}`), Level: level}
		if got := Describe(&authz.Request{Action: "tool.Write", Arguments: arguments}).Effects; len(got) != want {
			t.Errorf("level %d: got %q, want %d effects", level, got, want)
		}
	}
}
