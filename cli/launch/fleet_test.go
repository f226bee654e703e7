package launch

import (
	"strings"
	"testing"
)

func TestCodexNotesSayWhatStopsWorking(t *testing.T) {
	notes := strings.Join(Fleet{GatewayURL: "https://creto.test/inference/v1"}.codexNotes(), " ")
	for _, want := range []string{"--keep-hooks", "`creto run -- codex resume ID`"} {
		if !strings.Contains(notes, want) {
			t.Errorf("got %q, want %q", notes, want)
		}
	}
}
