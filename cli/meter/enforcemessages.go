package meter

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/messaging/messagesidecar"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

// openMessages publishes the agent's keys and returns the handler of the sidecar's message routes.
func openMessages(ctx context.Context, env *cmdenv.Env, w *signing.Actor, log *slog.Logger) (*messagesidecar.Handler, error) {
	box, err := signing.OpenMailbox(env, w)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
	defer cancel()
	info, err := box.Init(ctx, mailbox.InitOptions{})
	if err != nil {
		return nil, fmt.Errorf("publish messaging keys: %w", err)
	}
	log.InfoContext(ctx, "mailbox ready", "agent", w.ID().String(), "fingerprint", info.Fingerprint)
	return messagesidecar.New(messagesidecar.Config{
		Mailbox: box, Agent: w.ID(), Logger: log,
		Names: func(ctx context.Context) (*names.Directory, error) {
			return names.Load(ctx, w.Client, w.Tenant(), names.Identity, names.MaxEntries)
		},
		LocalAgent: func(name string) (nhi.ID, bool) {
			if store, err := env.Settings.KeyStore(); err == nil {
				if p, err := store.Load(name); err == nil {
					return p.ID, true
				}
			}
			return nhi.ID{}, false
		},
		Explain: func(err error) (text, hint string) {
			f := cmdenv.Explain(err)
			return f.Text(), strings.Join(f.Hints, "; ")
		},
	}), nil
}
