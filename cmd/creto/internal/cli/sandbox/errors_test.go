package sandbox

import (
	"testing"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	creto "github.com/creto-systems/creto/sdk/go"
)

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
