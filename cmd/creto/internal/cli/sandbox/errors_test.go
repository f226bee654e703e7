package sandbox

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	creto "github.com/creto-systems/creto/sdk/go"
)

func TestAdviceAfterFailedCreate(t *testing.T) {
	scope := &creto.SandboxError{Reason: creto.ErrSandboxDenied, Message: "the token does not allow sandbox.create; renew the agent"}
	for _, c := range []struct {
		err           error
		login         bool
		want, without string
	}{
		{scope, true, "creto login", "renew"},
		{scope, false, "renew", "creto login"},
		{&creto.SandboxError{Reason: creto.ErrSandboxDenied, Message: "a rule forbids it"}, true, "forbids", "creto login"},
		{&creto.SandboxError{Reason: creto.ErrNodeLost}, false, "if this one had started", "creto login"},
	} {
		f := cmdenv.Explain(explain(explainCreate(c.err, c.login)))
		if text := f.Text() + strings.Join(f.Hints, " "); f.Code != cmdenv.ExitRefused || !strings.Contains(text, c.want) || strings.Contains(text, c.without) {
			t.Errorf("got %d %q, want %q and no %q", f.Code, text, c.want, c.without)
		}
	}
}

func TestSandboxTextStaysInOneCell(t *testing.T) {
	for text, want := range map[untrusted]string{"my résumé.txt": "my résumé.txt", "a\tb": `"a\tb"`, "a\nb": `"a\nb"`, "a  b": `"a  b"`, "\x1b[2J": `"\x1b[2J"`} {
		if got := text.String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	f := cmdenv.Explain(explain(&creto.SandboxError{Reason: creto.ErrNoFile, Message: "x\n  hint: y"}))
	if f.Code != cmdenv.ExitNotFound || f.Text() != "x hint: y (no_file)" || len(f.Hints) != 1 {
		t.Errorf("got %d %q %q", f.Code, f.Text(), f.Hints)
	}
}
