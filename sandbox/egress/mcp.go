package egress

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/oversight/hook"
	"github.com/creto-systems/creto/oversight/mcpgate"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	// ServersFile has a ServerList. A run without MCP servers has no such file.
	ServersFile = "/run/creto/mcp.json"

	// mcpPrefix, followed by a name, is a server's path at InferenceHost and at the cluster's URL.
	mcpPrefix   = "/mcp/"
	listTimeout = 10 * time.Second
)

// A ServerList has the MCP gateway's servers, or the reason why the node could not list them.
type ServerList struct {
	Servers []mcpgate.Server `json:"servers,omitempty"`
	Problem string           `json:"problem,omitempty"`
}

// clusterURL returns the URL below which the cluster's nodes serve both gateways. It is nil if the
// inference gateway runs on its own.
func (g *Gateway) clusterURL() *url.URL {
	if g.inference == nil {
		return nil
	}
	path, inNode := strings.CutSuffix(g.inference.Path, "/inference")
	if !inNode {
		return nil
	}
	return &url.URL{Scheme: g.inference.Scheme, Host: g.inference.Host, Path: path}
}

// findServers lets a run reach the MCP gateway's servers, and returns the file that lists them.
func (s *Session) findServers(ctx context.Context) []File {
	g := s.gateway
	if s.hooks.ActionToken == nil || g.clusterURL() == nil || s.assignment.Network != kind.NetworkPolicy {
		return nil
	}
	token, err := s.hooks.ActionToken(ctx)
	if err == nil {
		transport := outproxy.New(&http.Transport{DialContext: g.cfg.Dial, TLSClientConfig: &tls.Config{RootCAs: g.pool()}, DisableKeepAlives: true})
		s.servers, err = mcpgate.ListServers(ctx, g.clusterURL().String(), listTimeout, func(req *http.Request) (*http.Response, error) {
			req.Header.Set("Authorization", "Bearer "+string(token))
			return transport.RoundTrip(req)
		})
	}
	list := ServerList{Servers: s.servers}
	if err != nil && !errors.Is(err, mcpgate.ErrNoToolScope) { // many agents have no use for tools
		list.Problem = err.Error()
	} else if len(list.Servers) == 0 {
		return nil
	}
	text, _ := json.Marshal(list) // only strings
	return []File{{Path: ServersFile, Data: text}}
}

// isMCP reports whether a request is for one of the run's MCP servers.
func (s *Session) isMCP(q question) bool {
	return q.host == InferenceHost && slices.ContainsFunc(s.servers, func(server mcpgate.Server) bool { return q.path == mcpPrefix+server.Name })
}

// authenticateMCP adds the run's token for actions to a request. It replaces no placeholder, because
// the gateway passes some headers on to the server.
func (p *proxy) authenticateMCP(out *http.Request, q question) (values needles, _ *refusal) {
	token, err := p.session.hooks.ActionToken(out.Context())
	if err != nil {
		return nil, failure(http.StatusBadGateway, "the node cannot get a token for the MCP gateway")
	}
	values.add(token)
	out.Header.Set("Authorization", "Bearer "+string(token))
	out.Header.Del("Accept-Encoding") // the scrubber must be able to read the response
	p.session.connected.Store(hook.GatewayPrefix+strings.TrimPrefix(q.path, mcpPrefix), true)
	return values, nil
}

// gatewayServers returns the client's names for the servers whose calls only the MCP gateway decides.
// They are those that it has connected to, because otherwise such a name can mean another server.
func (s *Session) gatewayServers() (names []string) {
	for name := range s.connected.Range {
		names = append(names, name.(string))
	}
	return names
}

// nameGatewayTools tells the inference gateway which tools have no decision by the hook.
func (s *Session) nameGatewayTools(h http.Header) {
	var prefixes []string
	for _, server := range s.gatewayServers() {
		prefixes = append(prefixes, hook.Claude.ToolPrefix(server))
	}
	if prefixes != nil {
		h.Set("Creto-Gateway-Tools", strings.Join(prefixes, ","))
	}
}
