package sandbox

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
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
		{&creto.SandboxError{Reason: creto.ErrNodeLost}, false, "try again with a new sandbox", "creto login"},
	} {
		f := cmdenv.Explain(explain(explainCreate(c.err, c.login)))
		if text := f.Text() + strings.Join(f.Hints, " "); f.Code != exit.Refused || !strings.Contains(text, c.want) || strings.Contains(text, c.without) {
			t.Errorf("got %d %q, want %q and no %q", f.Code, text, c.want, c.without)
		}
	}
}

func TestAnEndedLoginIsNamedAsTheCause(t *testing.T) {
	var printed string
	infof := func(format string, args ...any) { printed += fmt.Sprintf(format, args...) }
	refusal := errors.New("your login has expired")
	revoked := &creto.SandboxError{Reason: creto.ErrSandboxRevoked, Message: "a kill switch is set"}
	f := cmdenv.Explain(explainEndedLogin(infof, revoked, refusal))
	if want := "the sandbox was stopped because your login ended: your login has expired (revoked)"; f.Text() != want {
		t.Errorf("got %q, want %q", f.Text(), want)
	}
	if f.Code != exit.Refused {
		t.Errorf("got the exit code %d, want %d", f.Code, exit.Refused)
	}
	other := errors.New("the node ended the run")
	if err := explainEndedLogin(infof, other, refusal); err != other {
		t.Errorf("got %v, want %v", err, other)
	}
	if !strings.Contains(printed, refusal.Error()) {
		t.Errorf("got %q, want the refusal", printed)
	}
}

func TestSandboxTextStaysInOneCell(t *testing.T) {
	for text, want := range map[untrusted]string{"my résumé.txt": "my résumé.txt", "a\tb": `"a\tb"`, "a\nb": `"a\nb"`, "a  b": `"a  b"`, "\x1b[2J": `"\x1b[2J"`} {
		if got := text.String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	f := cmdenv.Explain(explain(&creto.SandboxError{Reason: creto.ErrNoFile, Message: "x\n  hint: y"}))
	if f.Code != exit.NotFound || f.Text() != "x hint: y (no_file)" || len(f.Hints) != 1 {
		t.Errorf("got %d %q %q", f.Code, f.Text(), f.Hints)
	}
}
