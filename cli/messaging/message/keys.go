package message

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

type mailboxView struct {
	Agent          string       `json:"agent" table:"identity"`
	Fingerprint    string       `json:"fingerprint"`
	Generation     cmdenv.Count `json:"generation"`
	Prekeys        int          `json:"prekeys"`
	RequireOneTime bool         `json:"require_one_time"`
	Pending        cmdenv.Count `json:"pending"`
	PendingBytes   cmdenv.Count `json:"pending_bytes"`
	Store          string       `json:"store"`
	StoreKeyFile   string       `json:"store_key_file"`
}

func (v mailboxView) QuietID() string { return v.Fingerprint }

func newInitCmd(env *cmdenv.Env) *cobra.Command {
	var reset, requireOneTime bool
	c := &cobra.Command{
		Use: "init", Short: "Publish an agent's messaging keys",
		Long: `Create the agent's mailbox and publish its keys, so that other agents can send to it. The command
is safe to repeat: it refills the one-time prekeys, and shows the key's fingerprint and the number
of pending messages.

The private keys are in an encrypted store on this machine. Never copy the store or back it up.
After losing it, use --reset. Messages that were encrypted for the lost store become unreadable.`,
		Example: "  creto message init --agent bot\n  creto message init --agent bot --reset",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			o := mailbox.InitOptions{Reset: reset}
			if c.Flag("require-one-time").Changed {
				o.RequireOneTime = &requireOneTime
			}
			return withMailbox(c.Context(), env, func(ctx context.Context, box client) error {
				info, err := box.Init(ctx, o)
				if err != nil {
					return err
				}
				files, err := signing.MailboxFiles(&env.Settings, env.Getenv, box.actor, box.actor.ID())
				if err != nil {
					return err
				}
				return env.PrintObject(mailboxView{
					Agent: box.actor.ID().String(), Fingerprint: info.Fingerprint, Generation: cmdenv.Count(info.Generation),
					Prekeys: info.Prekeys, RequireOneTime: info.RequireOneTime, Pending: cmdenv.Count(info.Pending),
					PendingBytes: cmdenv.Count(info.PendingBytes), Store: files.Dir, StoreKeyFile: files.KeyFile,
				})
			})
		},
	}
	c.Flags().BoolVar(&reset, "reset", false, "publish a new messaging key and end all sessions")
	c.Flags().BoolVar(&requireOneTime, "require-one-time", false, "refuse sessions without a one-time prekey, until you pass --require-one-time=false")
	return c
}

type acceptedView struct {
	Peer        string `json:"peer" table:"identity"`
	Fingerprint string `json:"fingerprint"`
}

func (v acceptedView) QuietID() string { return v.Fingerprint }

func newAcceptKeysCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "accept-keys PEER FINGERPRINT", Short: "Trust another agent's new messaging key",
		Long: `An agent pins each peer's key on first contact, and rejects a new one that the peer's earlier
signing key did not sign. This command accepts the key with the given fingerprint. Before the first
contact, it makes the agent reject every other key.

Get the fingerprint from the peer's own "creto message init", over a channel that you trust.`,
		Example: "  creto message accept-keys reviewer 5f0c1d7e9a3b48c2a6e4d8f01b7c3e95 --agent bot",
		Args:    cmdenv.ExactArgs("PEER", "FINGERPRINT"),
		RunE: func(c *cobra.Command, args []string) error {
			return withMailbox(c.Context(), env, func(ctx context.Context, box client) error {
				peer, err := resolvePeer(ctx, env, args[0])
				if err != nil {
					return err
				}
				if err := box.AcceptKeys(ctx, peer, args[1]); err != nil {
					return err
				}
				return env.PrintObject(acceptedView{peer.String(), args[1]})
			})
		},
	}
}
