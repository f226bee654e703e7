// Package launch starts a program with the settings that send its model calls through the inference
// gateway. It uses only arguments and environment variables, so it changes no configuration file.
package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/gateway/claudemodel"
	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/oversight/hook"
)

// A Gateway is an inference gateway and the token of the agent that calls it.
type Gateway struct {
	URL   string // ends in /v1
	Token string
	// Platform is one of [Platforms] if the program also calls that platform's routes.
	Platform string
	// Repository, if set, labels the program's model calls.
	Repository string
	// ClaudeModels replaces those of Claude Code's default models that the agent's team may not use.
	ClaudeModels claudemodel.Defaults
}

// BaseURL returns a gateway's URL in the form that ends in /v1, or "" for no URL.
func BaseURL(address string) string {
	if address == "" {
		return ""
	}
	return strings.TrimSuffix(strings.TrimRight(address, "/"), "/v1") + "/v1"
}

// Variables returns the settings of unmodified model clients.
func (g Gateway) Variables() map[string]string { return agents.ClientVariables(g.URL, g.Token) }

// A Command is a program with its arguments and its whole environment.
type Command struct {
	Args []string
	Env  map[string]string
	// Warnings name what InstallHook could not supervise or confirm, what happens to a resumed session,
	// and which models are replaced.
	Warnings []string
	// Gaps are the types of the gaps in supervision that InstallHook has found; see package gap.
	Gaps []string
	// OnHookMissing, if set, is called before Supervise cleans up after [ErrHookMissing].
	OnHookMissing func()
	// OnEnd, if set, is called before Supervise cleans up.
	OnEnd func()

	ownLogin bool // the program calls its own provider

	tempFile string        // removed when the program has ended
	relay    *bedrockRelay // runs for as long as the program

	servedHook *hook.Hook // see Hook.Served
	hookDir    string     // the hook's files; removed with tempFile

	git *gitHook // set by InstallGitHook

	sendsStart bool       // the hook's settings have the start event
	watch      *hookWatch // set by InstallHook
	// recheck, if set, asks the client again whether it has the hook, once one of settingsFiles has changed.
	recheck       func(context.Context) error
	settingsFiles func() []string
}

func (c *Command) removeTempFile() {
	_ = os.RemoveAll(c.hookDir) // it has no secret
	if c.watch != nil && c.watch.startFile != "" {
		_ = os.Remove(c.watch.startFile) // it has no secret either
	}
	if c.tempFile != "" {
		_ = os.Remove(c.tempFile) // only its owner can read it
	}
}

// Prepare returns the command that runs args through a gateway. If client is empty, the program's
// name selects it. The command inherits environ, except for providers' keys and routing settings.
// The token is never in its arguments.
func Prepare(g Gateway, client string, args, environ []string) (*Command, error) {
	u, err := parseGatewayURL(g.URL)
	if err != nil {
		return nil, err
	}
	client, d, err := describe(client, args[0])
	if err != nil {
		return nil, err
	}
	c := &Command{Args: slices.Clone(args), Env: inherit(environ)}
	ownChoice := c.Env[agents.NoTracingVariable] // a program can export its traces elsewhere
	maps.Copy(c.Env, g.Variables())
	c.Env[agents.NoTracingVariable] = cmp.Or(ownChoice, c.Env[agents.NoTracingVariable])
	c.labelRepository(g.Repository)
	c.bypassProxy(u.Hostname())
	if g.Platform == azure && d.refusesAzure {
		return nil, fmt.Errorf("--platform azure does not apply to %s; remove it, because the gateway's configuration selects the cloud", client)
	}
	if err := c.usePlatform(g); err != nil {
		return nil, err
	}
	if g.Platform == bedrock && !d.plainBedrock {
		if c.relay, err = newBedrockRelay(g, c.Env); err != nil {
			return nil, err
		}
	}
	if err := d.configure(c, g); err != nil {
		return nil, err
	}
	if d.continueSession != nil {
		d.continueSession(c)
	}
	return c, nil
}

func parseGatewayURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || strings.ContainsAny(text, "?#") {
		// The URL is not shown because it may contain a password.
		return nil, errors.New("the gateway's URL must look like https://HOST:PORT/v1, without credentials or a query")
	}
	return u, nil
}

// bypassProxy keeps calls to a gateway on this machine away from the user's HTTP proxy, which could
// not reach it and would see the token.
func (c *Command) bypassProxy(host string) {
	if !loopback.IsHost(host) {
		return
	}
	upper, lower := c.Env["NO_PROXY"], c.Env["no_proxy"]
	if upper == "*" || lower == "*" {
		return
	}
	hosts := strings.FieldsFunc(upper+","+lower+","+host, func(r rune) bool { return r == ',' })
	slices.Sort(hosts)
	list := strings.Join(slices.Compact(hosts), ",")
	c.Env["NO_PROXY"], c.Env["no_proxy"] = list, list
}

func (c *Command) environ() (list []string) {
	for _, name := range slices.Sorted(maps.Keys(c.Env)) {
		list = append(list, name+"="+c.Env[name])
	}
	return list
}
