// Package launch starts a program with the settings that send its model calls through the inference
// gateway. It uses only arguments and environment variables, so it changes no configuration file.
package launch

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/agents"
	"github.com/creto-systems/creto/internal/oversight/hook"
)

// A Gateway is an inference gateway and the token of the agent that calls it.
type Gateway struct {
	URL   string // ends in /v1
	Token string
	// Platform is one of [Platforms] if the program also calls that platform's routes.
	Platform string
	// Repository, if set, labels the program's model calls.
	Repository string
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
	// Warnings name what InstallHook could not supervise or confirm.
	Warnings []string

	tempFile string        // removed when the program has ended
	relay    *bedrockRelay // runs for as long as the program

	servedHook *hook.Hook // see Hook.Served
	hookDir    string     // the hook's files; removed with tempFile
}

func (c *Command) removeTempFile() {
	_ = os.RemoveAll(c.hookDir) // it has no secret
	if c.tempFile != "" {
		_ = os.Remove(c.tempFile) // only its owner can read it
	}
}

// clients has the programs that need more than the standard variables.
var clients = map[string]func(*Command, Gateway) error{
	"claude":   configureClaude,
	"codex":    configureCodex,
	"copilot":  configureCopilot,
	"gemini":   configureGemini,
	"opencode": configureOpencode,
	"generic":  func(*Command, Gateway) error { return nil },
}

// Clients returns the names that [Prepare] accepts as a client.
func Clients() []string { return slices.Sorted(maps.Keys(clients)) }

// Prepare returns the command that runs args through a gateway. If client is empty, the program's
// name selects it. The command inherits environ, except for providers' keys and routing settings.
// The token is never in its arguments.
func Prepare(g Gateway, client string, args, environ []string) (*Command, error) {
	u, err := parseGatewayURL(g.URL)
	if err != nil {
		return nil, err
	}
	if client == "" {
		client = detect(args[0])
	}
	configure, ok := clients[client]
	if !ok {
		return nil, fmt.Errorf("unknown client %q; use one of %s", client, strings.Join(Clients(), ", "))
	}
	c := &Command{Args: slices.Clone(args), Env: inherit(environ)}
	maps.Copy(c.Env, g.Variables())
	c.labelRepository(g.Repository)
	c.bypassProxy(u.Hostname())
	if g.Platform == azure && slices.Contains([]string{"claude", "codex", "opencode"}, client) {
		return nil, fmt.Errorf("--platform azure does not apply to %s; remove it, because the gateway's configuration selects the cloud", client)
	}
	if err := c.usePlatform(g); err != nil {
		return nil, err
	}
	if g.Platform == bedrock && client != "claude" { // Claude Code accepts http://
		if c.relay, err = newBedrockRelay(g, c.Env); err != nil {
			return nil, err
		}
	}
	if err := configure(c, g); err != nil {
		return nil, err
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

func detect(program string) string {
	name := strings.ToLower(filepath.Base(program))
	if name = strings.TrimSuffix(strings.TrimSuffix(name, ".exe"), ".cmd"); clients[name] != nil {
		return name
	}
	return "generic"
}

// StartsCodingAgent reports whether a command line starts a known coding agent, directly or
// through a wrapper such as npx. client is as in [Prepare].
func StartsCodingAgent(client string, args []string) bool {
	return client != "" && client != "generic" || slices.ContainsFunc(args, func(arg string) bool {
		name, _, _ := strings.Cut(filepath.Base(arg), "@") // a package's version
		return detect(name) != "generic" || name == "claude-code" || name == "gemini-cli" || name == "opencode-ai"
	})
}

// bypassProxy keeps calls to a gateway on this machine away from the user's HTTP proxy, which could
// not reach it and would see the token.
func (c *Command) bypassProxy(host string) {
	if addr, _ := netip.ParseAddr(host); !addr.IsLoopback() && host != "localhost" {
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
