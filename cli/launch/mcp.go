package launch

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/oversight/hook"
	"github.com/creto-systems/creto/oversight/mcpgate"
)

const (
	// listTimeout is the most that the list of MCP servers delays a program's start.
	listTimeout = 2 * time.Second
	// toolTimeout is longer than any wait for approval that the gateway can have.
	toolTimeout = hook.MaxWait + time.Hour
	// mcpKeyVariable keeps the proxy's key out of a client's arguments.
	mcpKeyVariable = "CRETO_MCP_KEY"
)

// Formats of what the user is told about the MCP gateway.
const (
	ConsentNotice   = "to use the MCP server %s, connect your account at %s"
	NoServersNotice = "warning: starting without the MCP gateway's servers: %v"
)

// TakesMCP reports whether [Command.AddMCP] can configure a program. client is as in [Prepare].
func TakesMCP(client string, args []string) bool {
	d := descriptors[cmp.Or(client, detect(args[0]))]
	return d.addMCP != nil && (d.startsSession == nil || d.startsSession(&Command{Args: args}))
}

// FindMCP returns the names of the servers at the MCP gateway of a cluster's URL, and makes the proxy
// serve them under /mcp/. A cluster without a gateway has none. The error is only worth a warning.
// needsConsent is called for each server that the user has yet to connect to.
func (p *Proxy) FindMCP(ctx context.Context, clusterURL string, needsConsent func(server, page string)) (names []string, _ error) {
	target, err := parseGatewayURL(clusterURL)
	if err != nil {
		return nil, nil
	}
	servers, err := mcpgate.ListServers(ctx, clusterURL, listTimeout, p.roundTrip)
	for _, server := range servers {
		if names = append(names, server.Name); server.ConnectURL != "" {
			needsConsent(server.Name, server.ConnectURL)
		}
	}
	if len(names) > 0 {
		p.mcpTarget.Store(target)
	}
	return names, err
}

// AddMCP gives the client the servers that [Proxy.FindMCP] returned, beside its own. If the command uses
// the gateway, it must use the same proxy. After an error, the command runs without the servers.
func (c *Command) AddMCP(client string, p *Proxy, names []string) error {
	client, d, err := describe(client, c.Args[0])
	if err != nil || len(names) == 0 {
		return err
	}
	return c.addServers(hook.Client(client), p, names, d.addMCP)
}

func (c *Command) addServers(client hook.Client, p *Proxy, names []string, add func(*Command, map[string]string) (bool, error)) error {
	urls := map[string]string{}
	var servers, prefixes []string
	for _, name := range names {
		server := hook.GatewayPrefix + name
		urls[server] = strings.TrimSuffix(p.Gateway.URL, "/v1") + "/mcp/" + name
		servers, prefixes = append(servers, server), append(prefixes, client.ToolPrefix(server))
	}
	if added, err := add(c, urls); !added {
		return err
	}
	c.Env[mcpKeyVariable], c.Env[hook.GatewayVariable] = p.Gateway.Token, strings.Join(servers, ",")
	p.gatewayTools.Store(new(strings.Join(prefixes, ",")))
	return nil
}

// addCodexMCP sets separate keys, which keeps the user's other settings for these servers.
func (c *Command) addCodexMCP(urls map[string]string) (bool, error) {
	var overrides []string
	for _, server := range slices.Sorted(maps.Keys(urls)) {
		key := "mcp_servers." + server
		overrides = append(overrides, "-c", key+".url="+tomlString(urls[server]), "-c", key+".bearer_token_env_var="+tomlString(mcpKeyVariable),
			"-c", fmt.Sprintf("%s.tool_timeout_sec=%.0f", key, toolTimeout.Seconds()))
	}
	_, end := c.options("codex")
	c.Args = slices.Insert(c.Args, end, overrides...)
	return true, nil
}

func (c *Command) addCopilotMCP(urls map[string]string) (bool, error) {
	_, end := c.options("copilot")
	c.Args = slices.Insert(c.Args, end, "--additional-mcp-config="+mcpConfig(urls, proxyKey))
	return true, nil
}

// addClaudeMCP adds a configuration, which is JSON or the name of a file.
func (c *Command) addClaudeMCP(config, managedDir string) (bool, error) {
	start, end := c.options("claude")
	options := c.Args[start:end]
	if slices.Contains(options, "--strict-mcp-config") {
		return false, nil
	}
	arg, err := claudeMCPConfig(config, managedDir)
	if err != nil {
		return false, err
	}
	// The flag goes before a subcommand, but after the user's own, because the last server of a name wins.
	if !c.isWrapped("claude") && len(flagValues(options, "--mcp-config", "")) == 0 {
		end = 1
	}
	c.Args = slices.Insert(c.Args, end, arg)
	return true, nil
}

// claudeMCPConfig returns the flag that adds servers, or an error if Claude Code would not start with it.
func claudeMCPConfig(config, managedDir string) (string, error) {
	if files := glob(filepath.Join(managedDir, "managed-mcp.json")); len(files) > 0 {
		return "", errors.New(files[0] + " allows no other servers; ask your administrator to add them there")
	}
	managed, err := readManagedFiles(managedDir)
	if err != nil {
		return "", err
	}
	if path := setBy(managed, func(s claudeSettings) *bool { return s.DisableSideloadFlags }); path != "" {
		return "", errors.New("disableSideloadFlags in " + path + " forbids --mcp-config; ask your administrator to add the servers")
	}
	return "--mcp-config=" + config, nil // without "=", the flag would take the prompt too
}

// proxyKey is the header with which a client calls the proxy.
var proxyKey = map[string]string{"Authorization": "Bearer ${" + mcpKeyVariable + "}"}

func mcpConfig(urls, headers map[string]string) string {
	servers := map[string]any{}
	for name, url := range urls {
		servers[name] = map[string]any{"type": "http", "url": url, "timeout": toolTimeout.Milliseconds(), "headers": headers}
	}
	text, _ := json.Marshal(map[string]any{"mcpServers": servers}) // cannot fail for these types
	return string(text)
}
