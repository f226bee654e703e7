package agent

import (
	"context"
	"errors"
	"strings"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/launch"
	"github.com/creto-systems/creto/cli/session"
	"github.com/creto-systems/creto/oversight/mcpgate"
)

// findMCP returns the servers of the cluster's MCP gateway. A machine that has only the URL of a
// node's inference gateway asks that node.
func findMCP(ctx context.Context, env *cmdenv.Env, proxy *launch.Proxy, inferenceURL string, login bool) []string {
	address, _, _ := strings.Cut(env.Settings.Values["api_url"], ",")
	if node, ok := strings.CutSuffix(inferenceURL, "/inference/v1"); ok && address == "" {
		address = node
	}
	cluster, err := session.ParseURL(address)
	if err != nil {
		return nil
	}
	servers, err := proxy.FindMCP(ctx, strings.TrimSuffix(cluster, "/v1"), func(server, page string) {
		env.Infof(launch.ConsentNotice, server, page)
	})
	// Many agents have no use for tools, but a login usually lacks them only because it is older than the gateway.
	if ctx.Err() == nil && (login || !errors.Is(err, mcpgate.ErrNoToolScope)) {
		warnWithoutMCP(env, err)
	}
	return servers
}

func warnWithoutMCP(env *cmdenv.Env, err error) {
	if err != nil {
		env.Infof(launch.NoServersNotice, err)
	}
}
