package sandbox

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/ledger/refusal"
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
	for _, reason := range []creto.SandboxReason{creto.ErrNoCapacity, creto.ErrSandboxDenied} {
		for sent, want := range map[string]string{"": reasonHints[reason], "the server's hint": "the server's hint"} {
			err := errors.Join(&creto.SandboxError{Reason: reason}, refusal.Status(codes.PermissionDenied, "", refusal.Info(string(reason), sent)).Err())
			if got := cmdenv.Explain(explain(err)).Hints; len(got) != 1 || got[0] != want {
				t.Errorf("%s: got hints %q, want %q", reason, got, want)
			}
		}
	}
	denied := &creto.SandboxError{Reason: creto.ErrStartFailed, Message: "sandbox 7 could not start: no policy permits secret.use of token"}
	if hint := hintFor(denied, denied); !strings.Contains(hint, "permit secret.use") {
		t.Errorf("got hint %q for a denied secret", hint)
	}
	f := flowView{Action: "egress.request", Method: "POST", Host: "git.test", Port: 443}
	if got, want := f.describe(), "egress.request POST git.test:443"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
