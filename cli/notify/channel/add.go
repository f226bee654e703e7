package channel

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/notify/channel"
)

const maxSecret = 8 << 10

// secret is read from a file, or else from an environment variable. Flags would show it in process lists.
type secret struct {
	flag, variable, what string
	into                 *string
	file                 string
	// needed says whether the settings call for the variable. If it is nil, they always do.
	needed func() bool
}

type addOptions struct {
	channelType string
	config      channel.Config
	secrets     []*secret
	approvers   []string
	replace     bool
	edit        cmdenv.Edit
}

type addedView struct {
	Name        string       `json:"name"`
	Type        string       `json:"type"`
	Index       cmdenv.Count `json:"index"`
	CallbackURL string       `json:"callback_url,omitempty"`
	PublicKey   string       `json:"public_key,omitempty"`
	Secret      string       `json:"secret,omitempty"`
}

// QuietID is a generated secret, which is not shown again, or else the name.
func (v addedView) QuietID() string {
	if v.Secret != "" {
		return v.Secret
	}
	return v.Name
}

func (o *addOptions) command(env *cmdenv.Env, c *cobra.Command, removable ...string) *cobra.Command {
	c.Args = nameArg
	c.RunE = func(c *cobra.Command, args []string) error { return o.run(c.Context(), env, args[0]) }
	for _, s := range o.secrets {
		c.Flags().StringVar(&s.file, s.flag, "", "file with "+s.what+", or - for stdin (default: $"+s.variable+")")
	}
	c.Flags().BoolVar(&o.replace, "replace", false, "replace the secrets and the given settings of an existing channel")
	if len(removable) > 0 {
		o.edit.AddFlag(c, removable...)
	}
	return c
}

// readSecretFiles reads the secrets that are given as files.
func (o *addOptions) readSecretFiles(env *cmdenv.Env) error {
	for _, s := range o.secrets {
		if s.file == "" {
			continue
		}
		value, err := env.ReadText(s.file, maxSecret)
		if err != nil {
			return exit.LocalError(err)
		}
		if *s.into = strings.TrimRight(string(value), "\r\n"); *s.into == "" {
			return exit.UsageError(fmt.Errorf("--%s: %s is empty", s.flag, cmdenv.InputName(s.file)))
		}
	}
	return nil
}

// keep adds the settings that the command line omits from the channel of that name, if there is one.
func (o *addOptions) keep(ctx context.Context, w *signing.Actor, name string) error {
	existing, err := channel.Get(ctx, w.Client, w.Tenant(), name)
	switch {
	case err != nil || existing == nil:
		return err
	case !o.replace:
		return &exit.Failure{Code: exit.Refused, Err: fmt.Errorf("channel %s already exists", name), Hints: []string{"pass --replace to change it"}}
	case existing.GetType() != o.channelType || o.channelType == channel.Teams: // which has no settings
		return nil
	case existing.Settings == nil:
		return &exit.Failure{Code: exit.Refused, Err: fmt.Errorf("cannot read the settings of channel %s, which --replace keeps", name),
			Hints: []string{"connect as a tenant admin; if the settings were erased, remove the channel and add it again"}}
	}
	e, s, old := &o.edit, &o.config.Settings, existing.Settings
	cmdenv.Keep(e, "smtp", &s.SMTP, old.SMTP)
	cmdenv.Keep(e, "from", &s.From, old.From)
	cmdenv.Keep(e, "username", &s.Username, old.Username)
	cmdenv.Keep(e, "to", &s.To, old.To)
	cmdenv.Keep(e, "oauth-token-url", &s.OAuthTokenURL, old.OAuthTokenURL)
	if s.OAuthTokenURL != "" {
		cmdenv.Keep(e, "oauth-client-id", &s.OAuthClientID, old.OAuthClientID)
		cmdenv.Keep(e, "oauth-scope", &s.OAuthScope, old.OAuthScope)
	}
	cmdenv.Keep(e, "conversation", &s.Conversation, old.Conversation)
	cmdenv.Keep(e, "team", &s.Team, old.Team)
	cmdenv.Keep(e, "organization", &s.Organization, old.Organization)
	cmdenv.Keep(e, "app", &s.App, old.App)
	cmdenv.Keep(e, "api-url", &s.APIURL, old.APIURL)
	cmdenv.Keep(e, "socket-mode", &s.SocketMode, old.SocketMode)
	cmdenv.Keep(e, "url", &s.URL, old.URL)
	cmdenv.Keep(e, "approver", &s.Approvers, old.Approvers)
	return nil
}

func (o *addOptions) run(ctx context.Context, env *cmdenv.Env, name string) (err error) {
	if err := o.readSecretFiles(env); err != nil {
		return err
	}
	if o.config.Settings.Approvers, err = resolveApprovers(ctx, env, o.approvers); err != nil {
		return err
	}
	return signing.Act(ctx, env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
		if err := o.keep(ctx, w, name); err != nil {
			return err
		}
		for _, s := range o.secrets {
			if s.file == "" && (s.needed == nil || s.needed()) {
				*s.into = strings.TrimRight(env.Getenv(s.variable), "\r\n")
			}
		}
		if s := &o.config.Settings; channel.IsSlackID(s.Team, "E") && (s.Organization == "" || s.Organization == s.Team) {
			s.Organization, s.Team = s.Team, ""
		}
		added := addedView{Name: name, Type: o.channelType}
		if o.channelType == channel.Webhook && o.config.Secrets.SigningSecret == "" {
			if env.Settings.NoWait && signing.SendsRequests(&env.Settings, signing.ByAuthority) {
				return signing.ErrMustWait
			}
			added.Secret = channel.NewSecret()
			o.config.Secrets.SigningSecret = added.Secret
		}
		if err := channel.Prepare(name, o.channelType, &o.config); err != nil {
			return exit.UsageError(err)
		}
		if added.Secret != "" {
			w.BeforeSecondAdmin(signing.Note("Store the signing secret now. The channel works only after the second admin has confirmed: %s", added.Secret))
		}
		active, err := channel.ActiveLevel(ctx, w.Client, w.Tenant())
		if err != nil {
			return err
		}
		r, err := channel.Set(ctx, w, active, name, o.channelType, o.config)
		if err != nil {
			return err
		}
		added.Index = cmdenv.Count(r.Index)
		// The channel exists now, so its secret must be printed even if this read fails.
		if c, _ := channel.Get(ctx, w.Client, w.Tenant(), name); c != nil {
			added.CallbackURL, added.PublicKey = c.GetCallbackUrl(), c.GetPublicKey()
		}
		if added.Secret != "" {
			env.Infof("store the secret now; it cannot be shown again")
		}
		return env.PrintObject(added)
	})
}

func newAddEmailCmd(env *cmdenv.Env) *cobra.Command {
	o := &addOptions{channelType: channel.Email}
	s := &o.config.Settings
	o.secrets = []*secret{{
		flag: "password-file", variable: "SMTP_PASSWORD", what: "the SMTP password", into: &o.config.Secrets.Password,
		needed: func() bool { return s.OAuthTokenURL == "" },
	}, {
		flag: "client-secret-file", variable: "SMTP_CLIENT_SECRET", what: "the OAuth client secret", into: &o.config.Secrets.ClientSecret,
		needed: func() bool { return s.OAuthTokenURL != "" },
	}}
	c := o.command(env, &cobra.Command{
		Use: "email NAME --smtp HOST:PORT --from ADDRESS", Short: "Add an e-mail channel",
		Long: `Add an e-mail channel. Approvers get mail at the address of "creto approver set --email". Quota and
budget thresholds go to --to. Ports 465 and 2465 start with TLS. Other ports require STARTTLS, except
on loopback. With --oauth-token-url, Creto signs in to the mailbox --username by XOAUTH2, as
Microsoft 365 needs.`,
		Example: "  creto channel add email mail --smtp smtp.example.com:587 --from creto@example.com \\\n    --username creto --password-file smtp.secret --to finance@example.com",
	}, "username", "to", "oauth-token-url", "oauth-scope")
	c.Flags().StringVar(&s.SMTP, "smtp", "", "SMTP server as HOST:PORT (required)")
	c.Flags().StringVar(&s.From, "from", "", "sender's address (required)")
	c.Flags().StringVar(&s.Username, "username", "", "SMTP user name")
	c.Flags().StringVar(&s.OAuthTokenURL, "oauth-token-url", "", "OAuth token endpoint, such as https://login.microsoftonline.com/TENANT/oauth2/v2.0/token")
	c.Flags().StringVar(&s.OAuthClientID, "oauth-client-id", "", "OAuth client ID")
	c.Flags().StringVar(&s.OAuthScope, "oauth-scope", "", "OAuth scope (default: "+channel.MicrosoftSMTPScope+")")
	c.Flags().StringArrayVar(&s.To, "to", nil, "address that receives thresholds and expiry warnings (repeatable)")
	return c
}

func newAddSlackCmd(env *cmdenv.Env) *cobra.Command {
	o := &addOptions{channelType: channel.Slack}
	o.secrets = []*secret{
		{flag: "bot-token-file", variable: "SLACK_BOT_TOKEN", what: "the app's bot token", into: &o.config.Secrets.BotToken},
		{flag: "signing-secret-file", variable: "SLACK_SIGNING_SECRET", what: "the app's signing secret", into: &o.config.Secrets.SigningSecret},
		{
			flag: "app-token-file", variable: "SLACK_APP_TOKEN", what: "the app-level token for Socket Mode", into: &o.config.Secrets.AppToken,
			needed: func() bool { return o.config.Settings.SocketMode },
		},
	}
	c := o.command(env, &cobra.Command{
		Use: "slack NAME --conversation ID --team ID --app ID", Short: "Add a Slack channel",
		Long: `Add a Slack channel. First create an app with "creto channel manifest", install it and invite it to
the conversation. Every member of the conversation sees the parameters of requests. Messages have
Approve and Deny buttons if the chain's min_assurance is slack or lower. With --socket-mode,
clicks arrive over an outbound connection, and an app-level token replaces the signing secret.`,
		Example: "  creto channel add slack team-slack --conversation C012AB3CD --team T012AB3CD --app A012AB3CD \\\n    --bot-token-file bot.secret --signing-secret-file signing.secret",
	}, "team", "organization", "api-url", "socket-mode")
	s := &o.config.Settings
	c.Flags().StringVar(&s.Conversation, "conversation", "", "ID of the Slack channel to post in (required)")
	c.Flags().StringVar(&s.Team, "team", "", "ID of the workspace (required without --organization)")
	c.Flags().StringVar(&s.Organization, "organization", "", "ID of the Enterprise Grid organization, whose workspaces are all accepted")
	c.Flags().BoolVar(&s.SocketMode, "socket-mode", false, "receive clicks over a WebSocket instead of at a public address")
	c.Flags().StringVar(&s.App, "app", "", "ID of the app (required)")
	c.Flags().StringVar(&s.APIURL, "api-url", "", "base URL of the Slack API (default: "+channel.SlackAPI+")")
	return c
}

func newAddTeamsCmd(env *cmdenv.Env) *cobra.Command {
	o := &addOptions{channelType: channel.Teams}
	o.secrets = []*secret{{flag: "url-file", variable: "TEAMS_WEBHOOK_URL", what: "the workflow's webhook URL", into: &o.config.Secrets.WebhookURL}}
	return o.command(env, &cobra.Command{
		Use: "teams NAME --url-file FILE", Short: "Add a Microsoft Teams channel",
		Long: `Add a Microsoft Teams channel. First create a workflow in Teams that posts webhook requests to a
channel or chat. Its URL is a secret. Cards link to the console, where approvers decide. They show
neither the parameters of a request nor the agent's reason.`,
		Example: "  creto channel add teams approvals --url-file teams.secret",
	})
}

func newAddWebhookCmd(env *cmdenv.Env) *cobra.Command {
	o := &addOptions{channelType: channel.Webhook}
	o.secrets = []*secret{{flag: "secret-file", variable: "WEBHOOK_SECRET", what: "a whsec_ secret", into: &o.config.Secrets.SigningSecret}}
	c := o.command(env, &cobra.Command{
		Use: "webhook NAME --url URL", Short: "Add a webhook channel",
		Long: `Add a channel that posts Standard Webhooks. Without a secret, one is generated and printed once;
--quiet prints only that. The receiver can decide for each --approver, in chains whose
min_assurance is webhook.`,
		Example: "  creto channel add webhook tickets --url https://tickets.example.com/creto",
	}, "approver")
	c.Flags().StringVar(&o.config.Settings.URL, "url", "", "receiver's HTTPS address (required)")
	c.Flags().StringArrayVar(&o.approvers, "approver", nil, "human for whom the receiver may decide (repeatable)")
	return c
}
