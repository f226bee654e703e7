package message

import (
	"context"
	"fmt"
	"io"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/messaging/kind"
)

// readContent reads stdin unchanged. It stops at an interrupt, and as soon as there are more than limit
// bytes.
func readContent(ctx context.Context, env *cmdenv.Env, limit int) ([]byte, error) {
	if !signing.HasSigner(&env.Settings, signing.ByActor) { // before anybody types a message
		return nil, errNoAgent
	}
	if cmdenv.IsTerminal(env.In) {
		env.Infof("reading the message from stdin; end it with Ctrl-D (Ctrl-Z and Enter on Windows)")
	}
	var content []byte
	done := make(chan error, 1)
	go func() {
		var err error
		content, err = io.ReadAll(io.LimitReader(env.In, int64(limit)+1))
		done <- err
	}()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case err := <-done:
		switch {
		case err != nil:
			return nil, exit.LocalError(fmt.Errorf("read stdin: %w", err))
		case len(content) > limit:
			return nil, explain(fmt.Errorf("stdin: %w", kind.ReasonTooLarge))
		}
		return content, nil
	}
}
