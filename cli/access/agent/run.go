package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/launch"
	"github.com/creto-systems/creto/cli/session"
	"github.com/creto-systems/creto/gateway/claudemodel"
	"github.com/creto-systems/creto/oversight/hook"
)

type runOptions struct {
	client, platform, url string
	wait                  *time.Duration       // nil without --approval-wait
	hook                  string               // http or command; empty for the default
	repository            string               // set by askGateway
	claudeModels          claudemodel.Defaults // set by askGateway
	ownLogin              bool                 // the program's model calls do not go through the gateway
	loginChosen           bool                 // by a flag; otherwise lookUpSupervision sets ownLogin
	hadOwnLogin           bool                 // the team's default when the login was last refreshed
}

const ownLoginHint = "to use the program's own subscription or key, pass --own-login"

// NewRunCmd returns the run command.
func NewRunCmd(env *cmdenv.Env) *cobra.Command {
	var o runOptions
	var wait time.Duration
	c := &cobra.Command{
		Use: "run [flags] -- PROGRAM [ARG...]", Short: "Run a program with its model calls under an agent's budget",
		Long: `Start a program with the settings that send its model calls through the inference gateway. No
configuration file is changed. The program gets the terminal and signals, and its exit code is this
command's.

Claude Code, Codex, Copilot CLI, Gemini CLI and opencode are recognized by the program's name; a
wrapper needs --client. On the gateway, Copilot CLI needs its --model flag or COPILOT_MODEL.
Any other program gets the base URL and API key variables of the OpenAI and Anthropic
libraries. --platform adds those of a cloud's libraries, and selects a coding agent's mode for that
cloud. It sets the routes that the program calls; the gateway's configuration selects the provider.

The program acts with the token of --agent or CRETO_TOKEN, or else as the workload's agent or the
personal agent of "creto login". Their tokens are short-lived, so this command then stays as the
program's parent and refreshes them: model calls go through a proxy on loopback, and Creto's SDKs
read CRETO_TOKEN_FILE.

Claude Code, Codex and Copilot CLI also get the servers of the cluster's MCP gateway, named
creto-NAME, beside their own.

For a supervised agent, the command also installs "creto hook", which checks every tool call. It
refuses to start a client that would skip the hook, and ends a session whose hook turns out not to
run. Other programs start only if your team has other_programs. If neither the gateway nor the
cluster answers, a coding agent starts, but its model calls fail if the agent turns out to be
supervised.

The program does not inherit your other Creto settings or your keys for model providers. It can
still read your files and use the network.

With --own-login, as for a subscription, the program keeps its provider and its keys, and gets only
the hook and the MCP servers. Creto does not see its model calls.`,
		Example: `  creto run -- claude
  creto run --own-login -- claude
  creto run --agent bot -- claude
  creto run --agent bot -- python3 app.py
  creto run --agent bot --platform bedrock -- claude
  creto run --agent bot --client codex -- npx @openai/codex
  creto run --inference-url https://llm.example.com/v1 --token-file bot.token -- opencode`,
		Args: cmdenv.MinOneArg("PROGRAM"),
		RunE: func(c *cobra.Command, args []string) error {
			if wait < 0 || wait > hook.MaxWait {
				return exit.UsageError(errors.New("--approval-wait must be between 0s and 24h"))
			}
			if c.Flag("approval-wait").Changed {
				o.wait = &wait
			}
			if o.ownLogin && o.platform != "" {
				return exit.UsageError(errors.New("--platform needs the gateway, so it cannot be combined with --own-login"))
			}
			o.loginChosen = c.Flag("own-login").Changed || o.platform != ""
			env.Settings.RefreshInBackground()
			source, grant, err := env.Settings.Session(c.Context())
			if err != nil {
				return err
			}
			if source != nil {
				// The token decides whether the program gets a hook, which cannot be added later.
				if grant, err = source.Confirm(c.Context(), grant); err != nil {
					return cmdenv.SessionError(err)
				}
				o.hadOwnLogin = grant.Details.OwnLogin
				return o.runRefreshing(c.Context(), env, source, grant, args)
			}
			return o.run(c.Context(), env, args)
		},
	}
	f := c.Flags()
	f.SetInterspersed(false)
	f.StringVar(&o.client, "client", "", "configure the program as this client: "+strings.Join(launch.Clients(), ", ")+" (default: by its name)")
	f.StringVar(&o.platform, "platform", "", "also configure the program for this platform's API: "+strings.Join(launch.Platforms(), ", "))
	f.StringVar(&o.url, "inference-url", "", "base URL of the inference gateway [CRETO_INFERENCE_URL]")
	f.DurationVar(&wait, "approval-wait", 0, "how long a supervised tool call waits for approval before the model is told to repeat it (default 2m, or 25s for codex)")
	f.StringVar(&o.hook, "hook", "", "how Claude Code checks tool calls: http, in this process, or command (default: http with a login or workload identity)")
	f.BoolVar(&o.ownLogin, "own-login", false, "leave model calls to the program's own login, without a budget (default: if the cluster has no provider, or your team has own_login)")
	cmdenv.OneOf(c, "hook", "http", "command")
	cmdenv.OneOf(c, "client", launch.Clients()...)
	cmdenv.OneOf(c, "platform", launch.Platforms()...)
	return c
}

// prepare returns the command that runs args through a gateway, or with its own login.
func (o *runOptions) prepare(gateway launch.Gateway, args, environ []string) (*launch.Command, error) {
	if o.ownLogin {
		return launch.PrepareOwnLogin(o.client, args, environ)
	}
	gateway.Platform, gateway.Repository = o.platform, o.repository
	gateway.ClaudeModels = o.claudeModels
	return launch.Prepare(gateway, o.client, args, environ)
}

// withoutUpstreamKeys returns the environment without the variables that development clusters read
// their providers' keys from, and without any that repeats such a key. It includes every running
// cluster, because a shell that was set up by `creto env` names no ready file.
func withoutUpstreamKeys(env *cmdenv.Env) []string {
	const minKeyLength = 16 // a shorter value is a placeholder, which unrelated variables can contain
	var names []string
	if ready := env.Settings.Ready; ready != nil {
		names = append(names, ready.InferenceKeyEnv)
	}
	clusters, _ := cmdenv.DevClusters(env.Getenv) // the list is valid despite an error
	for _, c := range clusters {
		names = append(names, c.InferenceKeyEnv)
	}
	return slices.DeleteFunc(slices.Clone(env.Environ()), func(variable string) bool {
		name, value, _ := strings.Cut(variable, "=")
		return slices.ContainsFunc(names, func(keyName string) bool {
			key := strings.TrimSpace(env.Getenv(keyName))
			return keyName != "" && (strings.EqualFold(name, keyName) || len(key) >= minKeyLength && strings.Contains(value, key))
		})
	})
}

func (o *runOptions) run(ctx context.Context, env *cmdenv.Env, args []string) error {
	url := cmp.Or(o.url, inferenceURL(env))
	token, _, err := env.Settings.AgentToken()
	if err != nil {
		return err
	}
	if url == "" && !o.loginChosen {
		o.askCluster(ctx, env) // the agent's team may need no gateway
	}
	if url == "" && !o.ownLogin {
		return exit.LocalError(errors.New("no inference gateway is configured"),
			"pass --inference-url, set CRETO_INFERENCE_URL, or start one with `creto dev --upstream URL --prices FILE`", ownLoginHint)
	}
	gateway := launch.Gateway{URL: launch.BaseURL(url), Token: token}
	environ := cmdenv.AgentEnviron(withoutUpstreamKeys(env))
	if _, err := o.prepare(gateway, args, environ); err != nil && !errors.Is(err, launch.ErrNoModel) { // before the token is sent
		return exit.UsageError(err)
	}
	state, err := o.lookUpSupervision(ctx, env, gateway)
	if err != nil {
		return err
	}
	if err := launch.CheckWrapper(o.client, args); err != nil && !o.ownLogin {
		return exit.UsageError(err)
	}
	// The program keeps the real URL unless it needs the proxy, because it may reach a gateway that
	// this process cannot, as from a container.
	proxy, servers, err := o.startProxyIfNeeded(ctx, env, gateway, state, args)
	switch {
	case err != nil:
		return exit.LocalError(err)
	case proxy != nil:
		defer proxy.Close()
		gateway = proxy.Gateway
	case state == supervisionUnknown: // it has no hook in any case, and the gateway refuses its unchecked tool results
		env.Infof("warning: cannot ask the gateway or the cluster whether the agent is supervised; %s runs without a hook", args[0])
	}
	command, err := o.prepare(gateway, args, environ)
	if err != nil {
		return exit.UsageError(err)
	}
	maps.Copy(command.Env, apiVariables(env, token))
	if proxy != nil { // before the hook, whose check starts Codex with the user's settings for these servers
		warnWithoutMCP(env, command.AddMCP(o.client, proxy, servers))
	}
	if state == supervisionOn {
		if err := o.installHook(ctx, env, command); err != nil {
			return err
		}
	}
	printWarnings(env, command)
	if proxy == nil {
		code, err := command.Run()
		return programResult(args[0], code, err)
	}
	code, err := command.Supervise(env.Close)
	return programResult(args[0], code, err)
}

// runRefreshing runs a program with short-lived tokens.
func (o *runOptions) runRefreshing(ctx context.Context, env *cmdenv.Env, source *session.Source, grant *session.Grant, args []string) error {
	url := o.url
	if url == "" {
		url = inferenceURL(env)
	} else if !env.Settings.MaySendSessionToken(url) {
		return exit.UsageError(errors.New("--inference-url is not the gateway of your login"),
			"pass that gateway's token with --token-file, or set CRETO_USE_LOGIN=always to send it your login's token")
	}
	if url == "" {
		o.suggestOwnLogin(o.hadOwnLogin) // the person's team may need no gateway
	}
	if url == "" && !o.ownLogin {
		return exit.LocalError(errors.New("the tenant names no inference gateway"),
			"ask your administrator to set sign_in.inference_url, or set CRETO_INFERENCE_URL (and CRETO_USE_LOGIN=always for a login)", ownLoginHint)
	}
	transport, err := session.NewTransport(env.Getenv)
	if err != nil {
		return exit.LocalError(err)
	}
	// An interrupt cancels the start. After that it is for the program, which may keep running.
	starting := ctx
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	proxy, err := launch.StartProxy(ctx, launch.BaseURL(url), source, transport)
	if err != nil {
		return exit.LocalError(err)
	}
	defer proxy.Close()
	defer source.Wait()
	state, err := o.lookUpSupervision(starting, env, proxy.Gateway) // the proxy replaces an expired token
	if err != nil {
		return err
	}
	if err := launch.CheckWrapper(o.client, args); err != nil && !o.ownLogin {
		return exit.UsageError(err)
	}
	command, err := o.prepare(proxy.Gateway, args, cmdenv.AgentEnviron(withoutUpstreamKeys(env)))
	if err != nil {
		return exit.UsageError(err)
	}
	if env.Settings.Values["identity_audience"] != "" { // with these, the program could get tokens itself
		delete(command.Env, "ACTIONS_ID_TOKEN_REQUEST_URL")
		delete(command.Env, "ACTIONS_ID_TOKEN_REQUEST_TOKEN")
	}
	maps.Copy(command.Env, clusterVariables(env))
	if env.Settings.CAFromSession() || env.Settings.CA == "" {
		if command.Env["CRETO_API_URL"], err = launch.RelayAPI(ctx, env.Settings.Values["api_url"], transport); err != nil {
			return exit.LocalError(err)
		}
	}
	if state == supervisionUnknown {
		proxy.RequireUnsupervised()
	}
	if state != supervisionUnknown && launch.TakesMCP(o.client, args) {
		warnWithoutMCP(env, command.AddMCP(o.client, proxy, findMCP(starting, env, proxy, launch.BaseURL(url), true)))
		err = starting.Err()
	}
	if err == nil && state == supervisionOn {
		// A session needs this process for its tokens anyway. One with a fixed token can outlive it.
		o.hook = cmp.Or(o.hook, "http")
		err = o.installHook(starting, env, command)
	}
	if err != nil {
		return err
	}
	printWarnings(env, command)
	dir, err := cmdenv.TempDir()
	if err != nil {
		return err
	}
	var refresher sync.WaitGroup
	cleanUp := func() {
		cancel()
		refresher.Wait()
		source.Wait()
		_ = os.RemoveAll(dir) // the token in it expires soon
		env.Close()
	}
	if err := grant.WriteToken(dir); err != nil {
		cleanUp()
		return exit.LocalError(err)
	}
	command.Env["CRETO_TOKEN_FILE"] = session.TokenFile(dir)
	refresher.Go(func() { source.KeepFresh(ctx, func(g *session.Grant) error { return g.WriteToken(dir) }) })
	code, err := command.Supervise(cleanUp)
	return programResult(args[0], code, err)
}

func programResult(program string, code int, err error) error {
	switch {
	case errors.Is(err, launch.ErrHookMissing):
		return exit.LocalError(err, "a tool can have run without a check; tell your administrator", supervisionGuide)
	case err != nil:
		return exit.LocalError(err, "check that the program is installed, executable and on your PATH")
	case code != 0:
		return &exit.Failure{Code: code, Err: fmt.Errorf("%s exited with code %d", program, code), Silent: true}
	}
	return nil
}
