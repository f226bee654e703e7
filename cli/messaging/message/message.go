// Package message implements the commands that send and receive encrypted messages.
package message

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

// NewMessageCmd returns the "message" command.
func NewMessageCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("message", "Send and receive encrypted messages",
		`Agents of one tenant exchange end-to-end encrypted messages. The ledger authorizes, charges and
logs each message, but cannot read it. The protocol has had no external review.

Select the agent with --agent NAME, or with --as, --link and --account. The commands need the trust
file (--trust or CRETO_TRUST), and keep the agent's messaging keys in CRETO_MAILBOX_DIR.`,
		newInitCmd(env), newSendCmd(env), newReceiveCmd(env), newAckCmd(env), newStatusCmd(env), newAcceptKeysCmd(env), newDiscloseCmd(env))
}

// client is the open mailbox of the acting agent.
type client struct {
	*mailbox.Mailbox
	actor *signing.Actor
}

var errNoAgent = exit.UsageError(errors.New("no agent is selected"), "pass --agent NAME")

// withMailbox runs fn within --timeout.
func withMailbox(ctx context.Context, env *cmdenv.Env, fn func(context.Context, client) error) error {
	return withMailboxUnbounded(ctx, env, func(ctx context.Context, box client) error {
		ctx, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
		defer cancel()
		return fn(ctx, box)
	})
}

// withMailboxUnbounded applies --timeout only to connecting.
func withMailboxUnbounded(ctx context.Context, env *cmdenv.Env, fn func(context.Context, client) error) error {
	if !signing.HasSigner(&env.Settings, signing.ByActor) {
		return errNoAgent
	}
	key, signer, err := signing.Signer(ctx, env, signing.ByActor)
	if err != nil {
		return err
	}
	return env.CallUnbounded(ctx, func(ctx context.Context, c *creto.Client) error {
		connect, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
		defer cancel()
		actor, err := signing.ActAs(connect, env, c, key, signer)
		if err != nil {
			return err
		}
		box, err := signing.OpenMailbox(env, actor)
		if err != nil {
			return err
		}
		if err = fn(ctx, client{box, actor}); err == nil {
			return nil
		}
		lookUp, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
		defer cancel()
		return explain(signing.ExplainAuthority(lookUp, env, actor, err))
	})
}

// resolvePeer returns the ID of another agent. In a strict tenant an agent cannot list names, so the
// key directory is the fallback.
func resolvePeer(ctx context.Context, env *cmdenv.Env, name string) (nhi.ID, error) {
	id, err := env.ResolveIdentity(ctx, name)
	unknown, ok := errors.AsType[*names.NotFoundError](err)
	if !ok {
		return id, err
	}
	if store, err := env.Settings.KeyStore(); err == nil {
		if p, err := store.Load(name); err == nil {
			return p.ID, nil
		}
	}
	return id, exit.LocalError(unknown, "check the name, or pass the agent's id: ask that agent or the operator for it, because an agent's own token may not be able to look up names")
}

func parseID(text string) (uint64, error) {
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, exit.UsageError(fmt.Errorf("message id %q is not a whole number", text))
	}
	return id, nil
}
