package message

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

type sentView struct {
	ID           cmdenv.Count   `json:"id"`
	To           string         `json:"to" table:"identity"`
	Time         cmdenv.Instant `json:"time"`
	ContentBytes int            `json:"content_bytes"`
	ChargedBytes int            `json:"charged_bytes"`
	LastResort   bool           `json:"last_resort,omitempty"`
	Duplicate    bool           `json:"duplicate,omitempty"`
}

func (v sentView) QuietID() string { return v.ID.String() }

func newSendCmd(env *cmdenv.Env) *cobra.Command {
	var to string
	o := mailbox.SendOptions{TTL: kind.DefaultTTL}
	c := &cobra.Command{
		Use: "send --to AGENT", Short: "Encrypt stdin and send it to another agent",
		Long: `Send the bytes on stdin, at most 64 KiB, as one message. The recipient must have
published its keys with "creto message init", "send" or "receive", but need not be online.

The command returns once the ledger has queued the message and charged the sender's account on the
meters messages and message_bytes. A refused message costs nothing.`,
		Example: `  echo 'please review PR 42' | creto message send --agent bot --to reviewer
  creto message send --agent bot --to reviewer --content-type application/json --ttl 1h -q <task.json`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return exit.UsageError(errors.New("the command takes no arguments"), "pass the content on stdin")
			}
			return nil
		},
		RunE: func(c *cobra.Command, _ []string) error {
			if to == "" {
				return exit.UsageError(errors.New("--to is required"), "pass the recipient's name or id")
			}
			if o.TTL < time.Second || o.TTL > kind.MaxTTL {
				return explain(fmt.Errorf("--ttl %s: %w", (*ttlFlag)(&o.TTL), kind.ReasonTTL))
			}
			if err := (kind.Plaintext{ContentType: o.ContentType}).Check(); err != nil {
				return exit.UsageError(fmt.Errorf("--content-type: %w", err))
			}
			content, err := readContent(c.Context(), env, kind.MaxContent)
			if err != nil {
				return err
			}
			if o.IdempotencyKey == "" { // so that a send with an unknown outcome can be retried
				o.IdempotencyKey = rand.Text()
			}
			return withMailbox(c.Context(), env, func(ctx context.Context, box client) error {
				peer, err := resolvePeer(ctx, env, to)
				if err != nil {
					return err
				}
				sent, err := box.Send(ctx, peer, content, o)
				if errors.Is(err, mailbox.ErrPending) {
					err = exit.LocalError(err, "to learn the outcome without sending it twice, repeat the command with --idempotency-key "+shellword.Quote(o.IdempotencyKey))
				}
				if err != nil {
					return fmt.Errorf("send to %s: %w", to, err)
				}
				return env.PrintObject(sentView{
					ID: cmdenv.Count(sent.ID), To: peer.String(), Time: cmdenv.Instant(sent.Time), ContentBytes: len(content), ChargedBytes: sent.ChargedBytes,
					LastResort: sent.LastResort, Duplicate: sent.Duplicate,
				})
			})
		},
	}
	f := c.Flags()
	f.StringVar(&to, "to", "", "recipient: name or id")
	f.StringVar(&o.ContentType, "content-type", "", "media type of the content, such as application/json; encrypted")
	f.Uint64Var(&o.ReplyTo, "reply-to", 0, "id of the message that this one answers; encrypted")
	f.Var((*ttlFlag)(&o.TTL), "ttl", "how long the message waits for the recipient, at most 7d")
	f.StringVar(&o.IdempotencyKey, "idempotency-key", "", "send at most once for this key; a repeat prints the first message")
	return c
}

type statusView struct {
	ID           cmdenv.Count   `json:"id"`
	State        string         `json:"state"`
	From         string         `json:"from" table:"identity"`
	To           string         `json:"to" table:"identity"`
	Time         cmdenv.Instant `json:"time"`
	Expires      cmdenv.Instant `json:"expires"`
	ChargedBytes int            `json:"charged_bytes"`
	FinalEvent   cmdenv.Count   `json:"state_set_by_event,omitempty"`
}

func (v statusView) QuietID() string { return v.State }

func newStatusCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "status ID", Short: "Show whether a message was delivered",
		Long: `Show the state of a message: pending, withheld (its sender is revoked, suspended or stopped),
acknowledged, unreadable, expired or erased. For a final state, "creto event get" shows the event
that set it. With -q, print only the state.`,
		Example: "  creto message status 42 --agent bot",
		Args:    cmdenv.ExactArgs("ID"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := parseID(args[0])
			if err != nil {
				return err
			}
			return withMailbox(c.Context(), env, func(ctx context.Context, box client) error {
				s, err := box.Status(ctx, id)
				if err != nil {
					return err
				}
				return env.PrintObject(statusView{
					ID: cmdenv.Count(id), State: string(s.State), From: s.From.String(), To: s.To.String(), Time: cmdenv.Instant(s.Time),
					Expires: cmdenv.Instant(s.Expires), ChargedBytes: s.ChargedBytes, FinalEvent: cmdenv.Count(s.EndedBy),
				})
			})
		},
	}
}
