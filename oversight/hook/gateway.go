package hook

import (
	"slices"
	"strings"
)

const (
	// GatewayVariable is the variable in which `creto run` lists, with commas, the names that it gave
	// to the MCP gateway's servers in the client.
	GatewayVariable = "CRETO_MCP_SERVERS"
	// GatewayPrefix starts those names, which keeps them apart from the user's own servers.
	GatewayPrefix = "creto-"
)

// goesToGateway reports whether the MCP gateway will check, count and report a call. If that is in
// doubt, the hook checks the call too.
func (h *Hook) goesToGateway(e *event) bool {
	return slices.ContainsFunc(strings.Split(h.GatewayServers, ","), func(server string) bool {
		tool, ok := strings.CutPrefix(e.Tool, h.Client.ToolPrefix(server))
		switch {
		case !ok || !strings.HasPrefix(server, GatewayPrefix):
			return false
		case descriptors[h.Client].namesServer: // a server from --mcp-config is "dynamic"
			return e.Server.Name == server && e.Server.Source == "dynamic"
		}
		// The others do not name the server. A tool with a second separator can belong to a longer name.
		return !strings.Contains("_"+tool, "__")
	})
}
