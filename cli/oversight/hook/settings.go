package hook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/launch"
	"github.com/creto-systems/creto/cli/session"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/oversight/hook"
)

type settingsOptions struct {
	url, program        string
	ownLogin, keepHooks bool
}

func newSettingsCmd(env *cmdenv.Env) *cobra.Command {
	var o settingsOptions
	c := &cobra.Command{
		Use: "settings CLIENT", Short: "Print a coding agent's managed settings for this cluster",
		Long: `Print the managed settings that install the hook in every session of a client, so that terminals and
editor extensions need no "creto run". Standard error says where the file belongs, and what it turns
off. It has no secret: each person runs "creto login" once, and until then the hook blocks their
tool calls.

If the cluster has a provider, the settings also send the model calls of Claude Code and Codex through
the gateway. Pass --own-login for the machines of people with seats. Copilot CLI on the gateway
needs "creto run".`,
		Example: `  creto hook settings claude >managed-settings.json
  creto hook settings codex --url https://creto.example.com --own-login >requirements.toml`,
		Args: cmdenv.ExactArgs("CLIENT"), ValidArgs: clients,
		RunE: func(c *cobra.Command, args []string) error {
			client, err := parseClient(args[0])
			if err != nil {
				return err
			}
			return o.print(c.Context(), env, client)
		},
	}
	f := c.Flags()
	f.StringVar(&o.url, "url", "", "the cluster's URL (default: that of your login)")
	f.StringVar(&o.program, "program", "/usr/bin/creto", "path of creto on the machines")
	f.BoolVar(&o.ownLogin, "own-login", false, "leave model calls to the client's own login (default: if the cluster has no provider)")
	f.BoolVar(&o.keepHooks, "keep-hooks", false, "let the hooks of users, projects and plugins run too")
	return cmdenv.NoDiscovery(c)
}

func (o *settingsOptions) print(ctx context.Context, env *cmdenv.Env, client hook.Client) error {
	// env(1) would take a path with "=" for a variable, and `creto run` recognizes the hook by its name.
	if !path.IsAbs(o.program) || strings.Contains(o.program, "=") || !strings.HasPrefix(path.Base(o.program), "creto") {
		return exit.UsageError(errors.New("--program must be the absolute path of a file named creto, without an equals sign"))
	}
	ctx, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
	defer cancel()
	web, err := session.NewClient(env.Getenv)
	if err != nil {
		return exit.LocalError(err)
	}
	tenant, gateway, err := o.findCluster(ctx, env, web)
	if err != nil {
		return err
	}
	if !o.ownLogin && launch.CanSelectGateway(client) {
		if o.ownLogin, err = launch.LacksProvider(ctx, web, gateway); err != nil {
			return &exit.Failure{Code: exit.Unavailable, Err: err, Hints: []string{"try again, or pass --own-login to leave out the gateway"}}
		}
	}
	quoted, calls := shellword.Quote(o.program), "Model calls use the client's own login, without a budget."
	// With the tenant, neither a development cluster nor another company's login can answer the hook.
	fleet := launch.Fleet{Program: o.program, QuotedProgram: quoted, Hook: launch.Hook{Program: launch.ShortLived + "CRETO_TENANT=" + tenant + " " + quoted}}
	fleet.KeepHooks = o.keepHooks
	if !o.ownLogin && launch.CanSelectGateway(client) {
		fleet.GatewayURL, calls = gateway, "Model calls go through the gateway. For people with seats, pass --own-login."
	}
	text, place, notes, err := fleet.ManagedSettings(client)
	if err != nil {
		return exit.LocalError(err)
	}
	env.Infof("Install this as %s.\nEach machine needs %s. Each person must be in a supervised team, and run `creto login`.\n%s\n%s", place, o.program, calls, strings.Join(notes, "\n"))
	_, err = io.WriteString(env.Out, text)
	return err
}

// findCluster returns the tenant and the gateway's URL of --url, or else of the user's login.
func (o *settingsOptions) findCluster(ctx context.Context, env *cmdenv.Env, web *http.Client) (tenant, gateway string, _ error) {
	gateway = env.Settings.Values["inference_url"]
	if o.url == "" {
		store, err := env.Settings.LoginStore(env.Getenv)
		if err != nil {
			return "", "", err
		}
		login, err := store.Load()
		if err != nil {
			return "", "", exit.LocalError(fmt.Errorf("find the cluster: %w", err), "without a login, pass --url https://NAME")
		}
		details := login.Grant.Details
		return details.Tenant, launch.BaseURL(cmp.Or(gateway, details.InferenceURL, login.Server.URL+"/inference")), nil
	}
	url, err := session.ParseURL(o.url)
	if err != nil {
		return "", "", exit.UsageError(err)
	}
	server, err := session.Discover(ctx, web, url, env.Settings.Tenant)
	if err != nil {
		return "", "", cmdenv.SessionError(err)
	}
	return server.Tenant, launch.BaseURL(cmp.Or(gateway, url+"/inference")), nil
}
