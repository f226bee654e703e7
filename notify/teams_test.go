package notify

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestTeamsTextStaysText(t *testing.T) {
	const text = "[pay](https://example.com) **now** {{DATE(2030-01-01T00:00:00Z)}} <at>all</at> é"
	block, shown := teamsLine(fact{Value: text}), ""
	for _, run := range block["inlines"].([]object) {
		piece := run["text"].(string)
		if shown += piece; strings.Contains(piece, "{{") || strings.Contains(piece, "<at") {
			t.Errorf("got the run %q, which Teams interprets", piece)
		}
	}
	if shown != text || block["type"] != "RichTextBlock" {
		t.Errorf("got %q in a %s, want %q as rich text", shown, block["type"], text)
	}
}

func TestTeamsMessageFitsItsLimit(t *testing.T) {
	for _, unit := range []string{"{", "<", `"`, "語", "a"} {
		n := &notice{title: "Access expires soon", summary: "Summary", details: slices.Repeat([]string{strings.Repeat(unit, 5000)}, 100)}
		for i := range 64 {
			address := fmt.Sprintf("%064d@%s.example", i, strings.Repeat("a", 40))
			n.people = append(n.people, person{Approver: &cretov1.Approver{Email: address}})
		}
		message := string(teamsJSON(teamsMessage(n)))
		if len(message) > 26_000 || !strings.Contains(message, "(truncated)") || strings.Count(message, `"mention"`) != maxTeamsMentions {
			t.Errorf("%s: got %d bytes, want a truncated message with mentions within 26,000", unit, len(message))
		}
	}
}
