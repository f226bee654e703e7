package delivery

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/sandbox/daemon/forge"
)

func TestRecordHasNoConfidentialTitle(t *testing.T) {
	thread := &forge.Thread{Title: "Login bypass", Confidential: true, Posts: []forge.Post{{Author: "wendy"}, {Author: "rita"}}}
	text, source := describe(thread)
	if !strings.Contains(text, thread.Title) {
		t.Errorf("the agent gets %q, want the title", text)
	}
	if !strings.HasPrefix(source.Title, "Confidential issue") {
		t.Errorf("the record has the title %q, want a warning", source.Title)
	}
}
