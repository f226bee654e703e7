package cli

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/term"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/test/clitest"
	"github.com/creto-systems/creto/test/lane"
)

// prompted closes asked once a prompt was written.
type prompted struct {
	bytes.Buffer
	want  string
	asked func()
}

func (p *prompted) Write(b []byte) (int, error) {
	n, err := p.Buffer.Write(b)
	if strings.Contains(p.String(), p.want) {
		p.asked()
	}
	return n, err
}

func TestAsk(t *testing.T) {
	for _, hidden := range []bool{true, false} {
		person, program := clitest.NewTerminal(t)
		env := &cmdenv.Env{In: program, Err: new(bytes.Buffer)}
		if _, err := person.WriteString("correct horse\n"); err != nil {
			t.Fatal(err)
		}
		got, err := env.Ask(t.Context(), program, "say: ", hidden)
		if err != nil || strings.TrimSpace(got) != "correct horse" {
			t.Errorf("hidden %v: got %q, %v", hidden, got, err)
		}
	}
}

// TestAskInterrupted holds a question against an interrupt: it ends at once, and the terminal shows again what is typed.
func TestAskInterrupted(t *testing.T) {
	for _, hidden := range []bool{true, false} {
		person, program := clitest.NewTerminal(t)
		before, err := term.GetState(int(program.Fd()))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		env := &cmdenv.Env{In: program, Err: &prompted{want: "say: ", asked: cancel}}
		if _, err := env.Ask(ctx, program, "say: ", hidden); !errors.Is(err, context.Canceled) {
			t.Errorf("hidden %v: got %v, want canceled", hidden, err)
		}
		if hidden {
			continue // the read, which nobody waits for, may set the terminal at any moment
		}
		if after, err := term.GetState(int(program.Fd())); err != nil || *after != *before {
			t.Errorf("the terminal is not as it was: %v", err)
		}
		if _, err := person.WriteString("end it\n"); err != nil {
			t.Fatal(err)
		}
	}
}

func TestInterruptedQuestionTakesNoLaterInput(t *testing.T) {
	for range 200 { // the read must start after the first terminal is closed
		person, program := clitest.NewTerminal(t)
		ctx, cancel := context.WithCancel(t.Context())
		env := &cmdenv.Env{Err: &prompted{want: "say: ", asked: cancel}}
		if _, err := env.Ask(ctx, program, "say: ", true); !errors.Is(err, context.Canceled) {
			t.Fatalf("got %v, want canceled", err)
		}
		program.Close()
		person.Close()

		person, program = clitest.NewTerminal(t)
		if _, err := person.WriteString("horse\n"); err != nil {
			t.Fatal(err)
		}
		ctx, cancel = context.WithTimeout(t.Context(), time.Minute)
		env.Err = new(bytes.Buffer)
		got, err := env.Ask(ctx, program, "say: ", true)
		cancel()
		if got != "horse" {
			t.Fatalf("got %q, %v, want the whole line", got, err)
		}
		program.Close()
		person.Close()
	}
}

// TestPassphraseInterrupted runs a whole command into a prompt and interrupts it there.
func TestPassphraseInterrupted(t *testing.T) {
	lane.Volume(t)
	key := filepath.Join(t.TempDir(), "h.key")
	signer, err := nhi.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if err := keyfile.Write(key, "correct horse", keyfile.Key{Role: "human", Suite: signer.Public().Suite(), Seed: signer.Seed()}); err != nil {
		t.Fatal(err)
	}
	_, program := clitest.NewTerminal(t)
	ctx, cancel := context.WithCancel(t.Context())
	stderr := &prompted{want: "passphrase of", asked: cancel}
	env := &cmdenv.Env{
		Args: []string{"approval", "approve", "1", "--as", key, "--config", os.DevNull}, In: program, Out: new(bytes.Buffer), Err: stderr,
		Getenv: func(string) string { return "" },
	}
	if code := Run(ctx, env); code != exit.Local || !strings.HasSuffix(stderr.String(), "creto: interrupted\n") {
		t.Errorf("got code %d, %q", code, stderr.String())
	}
}
