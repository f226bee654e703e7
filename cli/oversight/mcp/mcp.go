// Package mcp implements "creto mcp".
package mcp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/oversight/mcpgate"
	"github.com/creto-systems/creto/oversight/mcpgateway"
)

// NewMCPCmd returns the mcp command.
func NewMCPCmd(env *cmdenv.Env) *cobra.Command {
	var cfg mcpgate.Config
	c := &cobra.Command{
		Use: "mcp [flags] -- COMMAND [ARG...]", Short: "Put policy, approval and metering in front of an MCP server",
		Long: `Start a stdio MCP server and serve it on standard input and output. Use this command in place of
the server's in an MCP client's configuration.

Each tool call is checked as the action mcp.NAME.TOOL, with its arguments as the context. It runs
if policy allows it or once people approve it, and counts on the meter tool_calls. If the cluster
is unreachable, no tool runs. All other messages pass through. The log keeps a salted digest of
the arguments, which can be erased.

The command acts with the token of --agent, or with CRETO_TOKEN. The agent's scope must include
mcp.NAME.* and usage. The server does not inherit Creto's variables or tokens, and creto commands
that it runs do not discover a development cluster.`,
		Example: `  creto mcp --agent bot --name files -- npx -y @modelcontextprotocol/server-filesystem /srv/docs
  creto mcp --name git --wait 10m -- uvx mcp-server-git`,
		Args: cmdenv.MinOneArg("COMMAND"),
		RunE: func(c *cobra.Command, args []string) error { return run(c.Context(), env, cfg, args) },
	}
	f := c.Flags()
	f.SetInterspersed(false)
	f.StringVar(&cfg.Name, "name", "default", "the server's name in policies, scopes and usage")
	f.DurationVar(&cfg.Wait, "wait", 45*time.Second, "how long a call waits for approval before it returns as pending")
	f.StringVar(&cfg.StateDir, "state-dir", "", "directory that tracks pending calls (default creto/mcp in the user's cache directory)")
	return c
}

func run(ctx context.Context, env *cmdenv.Env, cfg mcpgate.Config, command []string) error {
	if err := mcpgate.CheckName(cfg.Name); err != nil {
		return exit.UsageError(fmt.Errorf("--name: %w", err))
	}
	if cfg.Wait < 0 {
		return exit.UsageError(errors.New("--wait must not be negative"))
	}
	cluster, tenant, err := env.DialAsAgent(ctx)
	if err != nil {
		return err
	}
	defer cluster.Close()
	if cfg.StateDir == "" {
		cache, err := os.UserCacheDir()
		if err != nil {
			return exit.LocalError(fmt.Errorf("find the state directory: %w", err), "pass --state-dir")
		}
		cfg.StateDir = filepath.Join(cache, "creto", "mcp")
	}
	cfg.Cluster, cfg.Tenant, cfg.Timeout = cluster, tenant, env.Settings.Timeout
	cfg.Server = (&mcpgateway.ServerConfig{Command: command}).ToolServer()
	cfg.Logf = func(format string, args ...any) { env.Infof("creto mcp: "+format, args...) }

	server := exec.Command(command[0], command[1:]...)
	server.Env, server.Stderr = cmdenv.AgentEnviron(env.Environ()), env.Err
	err = mcpgate.Run(ctx, cfg,
		&mcp.IOTransport{Reader: io.NopCloser(env.In), Writer: nopCloser{env.Out}, MaxLineLength: mcpgate.MaxMessage},
		&mcpgate.Process{Command: server, Logf: cfg.Logf})
	if err != nil {
		return exit.LocalError(err)
	}
	return nil
}

type nopCloser struct{ io.Writer }

func (nopCloser) Close() error { return nil }
