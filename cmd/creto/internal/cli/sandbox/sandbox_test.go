package sandbox

import (
	"strings"
	"testing"

	creto "github.com/creto-systems/creto/sdk/go"
)

func TestParseSize(t *testing.T) {
	for text, want := range map[string]uint64{"64MiB": 64 << 20, "1GiB": 1 << 30, "100MB": 1e8, "4096": 4096} {
		if got, err := parseSize(text); err != nil || got != want {
			t.Errorf("size %q: got %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "x", "5XB", "-1", "99999999999999999999"} {
		if got, err := parseSize(text); err == nil {
			t.Errorf("size %q: got %d, want an error", text, got)
		}
	}
}

func TestCommandLine(t *testing.T) {
	if got, want := (commandLine{"/hello", "world", "it's here"}).String(), `/hello world 'it'\''s here'`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestHintsFitTheCause(t *testing.T) {
	for message, want := range map[string]bool{"no sandbox node is running; start one": false, "sandbox 7 found no node with room in time": true} {
		if hint := hintFor(&creto.SandboxError{Reason: creto.ErrNoCapacity, Message: message}); strings.Contains(hint, "kill other") != want {
			t.Errorf("%s: got hint %q", message, hint)
		}
	}
	denied := &creto.SandboxError{Reason: creto.ErrStartFailed, Message: "sandbox 7 could not start: no policy permits secret.use of token"}
	if hint := hintFor(denied); !strings.Contains(hint, "permit secret.use") {
		t.Errorf("got hint %q for a denied secret", hint)
	}
	f := flowView{Action: "egress.request", Method: "POST", Host: "git.test", Port: 443}
	if got, want := f.describe(), "egress.request POST git.test:443"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
