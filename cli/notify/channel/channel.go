// Package channel implements the "channel" commands.
package channel

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify/channel"
	creto "github.com/creto-systems/creto/sdk/go"
)

// NewChannelCmd returns the "channel" command group.
func NewChannelCmd(env *cmdenv.Env) *cobra.Command {
	add := cmdenv.Group("add", "Add a channel",
		`Add a channel. Its secrets are stored encrypted, and no API returns them. Signed by the tenant's
authority or a tenant admin (--as).`,
		newAddEmailCmd(env), newAddSlackCmd(env), newAddTeamsCmd(env), newAddWebhookCmd(env))
	return cmdenv.Group("channel", "Send notifications by e-mail, Slack, Teams or webhook",
		`Channels notify approvers of requests, report quota and budget thresholds, and warn before access
expires. A chain uses every channel unless it names some in "channels"; these are then tried in
order until one delivers. See docs/guides/channels.md for setup.`,
		add, newListCmd(env), newTestCmd(env), newRemoveCmd(env), newManifestCmd(env))
}

type channelView struct {
	Name         string            `json:"name"`
	Type         string            `json:"type"`
	Status       string            `json:"status"`
	Backlog      cmdenv.Count      `json:"backlog"`
	Dropped      cmdenv.Count      `json:"dropped"`
	LastDelivery cmdenv.Instant    `json:"last_delivery,omitzero"`
	LastFailure  cmdenv.Instant    `json:"last_failure,omitzero"`
	LastError    string            `json:"last_error,omitempty" table:"-"` // remains after a recovery
	Error        string            `json:"error,omitempty"`
	Settings     *channel.Settings `json:"settings,omitempty" table:"-"`
	CallbackURL  string            `json:"callback_url,omitempty" table:"-"`
	PublicKey    string            `json:"public_key,omitempty" table:"-"`
}

func (v channelView) QuietID() string { return v.Name }

func newListCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List channels and their delivery status",
		Long: `List channels with their status, backlog and current error. The status is ok, unused (no result
since the channel was configured), rate_limited, failing or disabled. Dropped messages expired,
failed permanently or exceeded the backlog limit. JSON output adds the settings, without secrets,
and last_error, which remains after the channel recovers.`,
		Example: "  creto channel list\n  creto channel list -o json", Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				channels, err := channel.List(ctx, cl, nhi.ID(tenant))
				if err != nil {
					return err
				}
				return cmdenv.PrintList(env, cmdenv.Map(channels, func(c channel.Info) channelView {
					status, problem := channel.Health(c.Channel)
					return channelView{
						Status: status, Error: problem,
						Name: c.GetName(), Type: c.GetType(), Backlog: cmdenv.Count(c.GetBacklog()), Dropped: cmdenv.Count(c.GetDropped()),
						LastDelivery: cmdenv.InstantNs(c.GetLastDeliveryNs()), LastFailure: cmdenv.InstantNs(c.GetLastFailureNs()),
						LastError: c.GetLastError(), Settings: c.Settings, CallbackURL: c.GetCallbackUrl(), PublicKey: c.GetPublicKey(),
					}
				}))
			})
		},
	}
}

// nameArg accepts one valid channel name.
func nameArg(c *cobra.Command, args []string) error {
	if err := cmdenv.ExactArgs("NAME")(c, args); err != nil {
		return err
	}
	if err := outbox.CheckName(args[0]); err != nil {
		return exit.UsageError(err)
	}
	return nil
}

func resolveApprovers(ctx context.Context, env *cmdenv.Env, names []string) (ids []nhi.ID, err error) {
	for _, name := range names {
		id, err := env.ResolveIdentity(ctx, name)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

type testView struct {
	Name   string `json:"name"`
	Result string `json:"result"`
}

func (v testView) QuietID() string { return v.Name }

func newTestCmd(env *cmdenv.Env) *cobra.Command {
	var approvers []string
	c := &cobra.Command{
		Use: "test NAME", Short: "Send a test message and wait for the result",
		Long: `Send a test message from the cluster's leader and wait for the provider's answer. An e-mail goes to
--approver, or else to the channel's fixed recipients. Exits with 2 if the delivery fails.`,
		Example: "  creto channel test team-slack\n  creto channel test mail --approver ada", Args: nameArg,
		RunE: func(c *cobra.Command, args []string) error {
			to, err := resolveApprovers(c.Context(), env, approvers)
			if err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				err := channel.Test(ctx, w, w.Client, w.Tenant(), args[0], to)
				if _, failed := errors.AsType[*channel.TestError](err); failed {
					return &exit.Failure{Code: exit.Refused, Err: err}
				} else if err != nil {
					return err
				}
				return env.PrintObject(testView{args[0], "delivered"})
			})
		},
	}
	c.Flags().StringArrayVar(&approvers, "approver", nil, "human who receives the test e-mail (repeatable)")
	return c
}

func newRemoveCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "remove NAME", Short: "Remove a channel",
		Long: `Remove a channel. Its buttons, codes and callbacks stop working. Queued messages move to their
chain's next channel or are dropped. Revoke the channel's credentials at the provider as well.`,
		Example: "  creto channel remove team-slack", Args: nameArg,
		RunE: func(c *cobra.Command, args []string) error {
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				r, err := channel.Remove(ctx, w, args[0])
				if err != nil {
					return err
				}
				return env.PrintObject(signing.SubmittedOf(r))
			})
		},
	}
}

func newManifestCmd(env *cmdenv.Env) *cobra.Command {
	var app channel.SlackApp
	c := &cobra.Command{
		Use: "manifest NAME (--url URL | --socket-mode)", Short: "Print the manifest of a Slack app",
		Long: `Print the manifest of a Slack app for the channel that you will add as NAME. In Slack, choose
"Create New App", then "From a manifest", and paste it. With --socket-mode, the app needs no public
address; generate an app-level token with the scope connections:write after creating it.`,
		Example: "  creto channel manifest team-slack --url https://creto.example.com\n  creto channel manifest team-slack --socket-mode --grid",
		Args:    nameArg,
		RunE: func(_ *cobra.Command, args []string) (err error) {
			if app.SocketMode == (app.Origin != "") {
				return exit.UsageError(errors.New("give either --url or --socket-mode"))
			}
			if app.Channel = args[0]; !app.SocketMode {
				if app.Tenant, err = env.Tenant(); err != nil {
					return err
				}
			}
			manifest, err := app.Manifest()
			if err != nil {
				return exit.UsageError(fmt.Errorf("--%w", err))
			}
			return cmdenv.WriteJSON(env.Stdout(), manifest, "  ")
		},
	}
	c.Flags().StringVar(&app.Origin, "url", "", "public HTTPS address of the cluster's api listener")
	c.Flags().BoolVar(&app.SocketMode, "socket-mode", false, "receive clicks over a WebSocket instead of at --url")
	c.Flags().BoolVar(&app.Grid, "grid", false, "allow an Enterprise Grid organization: add organization-wide installs and the scope users:read")
	return c
}
