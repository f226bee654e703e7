package sandbox

import (
	"context"
	"fmt"
	"os"
	"os/signal"

	"golang.org/x/term"

	"github.com/creto-systems/creto/cli/cmdenv"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// terminalSize returns the size of the local terminal, or 24 by 80 without one.
func terminalSize(env *cmdenv.Env) *cretov1.TerminalSize {
	for _, stream := range []any{env.Out, env.In} {
		if f, ok := stream.(*os.File); ok {
			if columns, rows, err := term.GetSize(int(f.Fd())); err == nil && columns > 0 && rows > 0 {
				return &cretov1.TerminalSize{Rows: uint32(rows), Columns: uint32(columns)}
			}
		}
	}
	return &cretov1.TerminalSize{Rows: 24, Columns: 80}
}

// execOnTerminal passes every key, including Ctrl-C, and every change of size to the command.
func execOnTerminal(ctx context.Context, env *cmdenv.Env, s *creto.Sandbox, c creto.Command) (int, error) {
	resized := make(chan os.Signal, 1)
	notifyResize(resized)
	defer signal.Stop(resized)
	if in, ok := env.In.(*os.File); ok && cmdenv.IsTerminal(in) {
		state, err := term.MakeRaw(int(in.Fd()))
		if err != nil {
			return -1, fmt.Errorf("set up the terminal: %w", err)
		}
		defer func() { _ = term.Restore(int(in.Fd()), state) }() // fails only if the terminal has gone
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p, err := s.Start(ctx, c)
	if err != nil {
		return -1, err
	}
	go func() {
		for {
			select {
			case <-resized:
				_ = p.Resize(ctx, terminalSize(env)) // Wait reports a command that has ended
			case <-ctx.Done():
				return
			}
		}
	}()
	return p.Wait()
}
