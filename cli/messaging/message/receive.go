package message

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/messaging/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

const (
	pollTime     = 10 * time.Second // how long one call of --follow waits for a message
	heldPollTime = time.Second      // pause between calls that a held message ends at once
)

func newReceiveCmd(env *cmdenv.Env) *cobra.Command {
	r := &receiver{env: env}
	var out string
	c := &cobra.Command{
		Use: "receive", Short: "Print and acknowledge pending messages",
		Long: `Decrypt and print the agent's pending messages, oldest first. A message is acknowledged only after
it has been written, so after a failure it can appear again, with the same id.

The default output starts each line of content with "|" and escapes control characters. For the
exact bytes, use --out DIR, which saves each message as DIR/ID, or -o json, which has text in
"content" and other data in "content_base64". With --follow, JSON has one message per line.

A message that cannot be verified or decrypted is listed with the reason and acknowledged as
unreadable. The command delivers the other messages and then fails. Messages from senders
with new keys stay pending until you run accept-keys or ack, and do not count toward --limit.

Content is untrusted input: a message conveys no authority.`,
		Example: `  creto message receive --agent reviewer
  creto message receive --agent reviewer --follow -o json
  creto message receive --agent reviewer --out inbox
  creto message receive --agent reviewer --follow --limit 1`,
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			switch {
			case r.noAck && r.follow && r.limit != 1:
				return exit.UsageError(errors.New("--follow cannot get past messages that are not acknowledged"), "remove --no-ack, or wait for one message with --limit 1")
			case r.noAck && r.limit > kind.MaxAck:
				return exit.UsageError(fmt.Errorf("--no-ack shows at most %d messages", kind.MaxAck), "lower --limit")
			case env.Settings.Quiet && out == "" && !r.noAck:
				return exit.UsageError(errors.New("-q prints only ids, so the content would be lost"), "add --out DIR or --no-ack")
			}
			return withMailboxUnbounded(c.Context(), env, func(ctx context.Context, box client) error {
				r.box, r.output = box, &output{env: env, dir: out, live: r.follow, reloadedFor: make(map[string]bool)}
				return r.run(ctx)
			})
		},
	}
	f := c.Flags()
	f.BoolVarP(&r.follow, "follow", "f", false, "wait for new messages until interrupted, also through outages")
	f.BoolVar(&r.noAck, "no-ack", false, "show the oldest messages, at most 256, and leave them pending")
	f.Uint32Var(&r.limit, "limit", 0, "stop after this many messages (default: no limit)")
	f.StringVar(&out, "out", "", "save each message's content in this directory instead of printing it")
	return c
}

// receiver is one run of the receive command.
type receiver struct {
	env           *cmdenv.Env
	box           client
	output        *output
	follow, noAck bool
	limit         uint32

	held         []uint64 // messages that were listed, and stay pending until their keys are accepted
	polls        uint64   // that the cluster has answered
	written      int
	unreadable   int
	firstProblem error
}

func (r *receiver) run(ctx context.Context) error {
	var err error
	if r.follow {
		err = r.env.RetryStream(ctx, func() uint64 { return r.polls }, func() error { return markTemporary(r.receiveAll(ctx)) })
		if ctx.Err() != nil {
			return nil
		}
	} else {
		err = r.receiveAll(ctx)
	}
	if err == nil || r.written > 0 {
		err = errors.Join(err, r.output.close())
	}
	if err == nil && r.unreadable > 0 {
		err = fmt.Errorf("%d of %d messages could not be read; the first is %w", r.unreadable, r.written, r.firstProblem)
	}
	return err
}

// markTemporary turns the errors after which --follow continues into codes.Unavailable.
func markTemporary(err error) error {
	refused, ok := errors.AsType[*creto.RefusedError](err)
	if ok && refused.Result.State == creto.StateStale || errors.Is(err, context.DeadlineExceeded) {
		return status.Error(codes.Unavailable, err.Error())
	}
	return err
}

// remaining returns what is left of --limit, toward which held messages do not count.
func (r *receiver) remaining() int { return int(r.limit) - r.written + len(r.held) }

func (r *receiver) receiveAll(ctx context.Context) error {
	for r.limit == 0 || r.remaining() > 0 {
		messages, err := r.fetch(ctx)
		if err != nil {
			return err
		}
		r.polls++
		pending := len(messages)
		messages = slices.DeleteFunc(messages, func(m *mailbox.Message) bool { return awaitsKeys(m) && slices.Contains(r.held, m.ID) })
		if len(messages) == 0 {
			if !r.follow {
				return nil
			}
			if pending > 0 {
				_ = ctxtime.Sleep(ctx, heldPollTime) // the next call reports an interrupt
			}
			continue
		}
		if r.limit > 0 {
			messages = messages[:min(len(messages), r.remaining())]
		}
		if err := r.deliver(ctx, messages); err != nil || r.noAck {
			return err
		}
	}
	return nil
}

func (r *receiver) fetch(ctx context.Context) ([]*mailbox.Message, error) {
	o := mailbox.ReceiveOptions{Limit: kind.MaxAck}
	if r.limit > 0 {
		o.Limit = min(o.Limit, r.remaining()+len(r.held))
	}
	if r.follow {
		o.Wait = pollTime
	}
	ctx, cancel := context.WithTimeout(ctx, o.Wait+r.env.Settings.Timeout)
	defer cancel()
	return r.box.Receive(ctx, o)
}

// deliver writes messages, and acknowledges them only if all of them were written.
func (r *receiver) deliver(ctx context.Context, messages []*mailbox.Message) error {
	if err := r.output.write(messages); err != nil {
		return exit.LocalError(err, "the messages that were being written are still pending; fix the output and receive them again")
	}
	r.written += len(messages)
	for _, m := range messages {
		if m.Err == nil {
			continue
		}
		problem := fmt.Errorf("message %d: %w", m.ID, m.Err)
		if r.unreadable++; r.firstProblem == nil {
			r.firstProblem = problem
		}
		if r.env.Settings.Quiet {
			r.env.Infof("warning: %v", problem)
		}
	}
	if r.noAck {
		return nil
	}
	// An interrupt must not leave printed messages pending.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.env.Settings.Timeout)
	defer cancel()
	var done []uint64
	for _, m := range messages {
		if awaitsKeys(m) {
			r.held = append(r.held, m.ID)
		} else {
			done = append(done, m.ID)
		}
	}
	return r.box.Ack(ctx, done...)
}

// awaitsKeys reports whether accept-keys can make a message readable, unless it is acknowledged.
func awaitsKeys(m *mailbox.Message) bool {
	_, ok := errors.AsType[*mailbox.KeyError](m.Err)
	return ok
}

type ackView struct {
	ID cmdenv.Count `json:"id"`
}

func (v ackView) QuietID() string { return v.ID.String() }

func newAckCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "ack ID…", Short: "Acknowledge messages",
		Long:    `Acknowledge messages that "creto message receive --no-ack" has shown, once you have processed them.`,
		Example: "  creto message ack 42 43 --agent reviewer",
		Args:    cmdenv.MinOneArg("ID"),
		RunE: func(c *cobra.Command, args []string) (err error) {
			ids := make([]uint64, len(args))
			for i, arg := range args {
				if ids[i], err = parseID(arg); err != nil {
					return err
				}
			}
			return withMailbox(c.Context(), env, func(ctx context.Context, box client) error {
				if err := box.Ack(ctx, ids...); err != nil {
					return err
				}
				return cmdenv.PrintList(env, cmdenv.Map(ids, func(id uint64) ackView { return ackView{cmdenv.Count(id)} }))
			})
		},
	}
}
