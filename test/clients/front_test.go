//go:build linux

package clients

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

// startFront returns the base URL of a proxy that shows the gateway's responses to watch.
func (g *gateway) startFront(t *testing.T, watch func(*http.Response)) string {
	t.Helper()
	target, err := url.Parse(strings.TrimSuffix(g.url, "/v1"))
	check(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(resp *http.Response) error {
		watch(resp)
		return nil
	}
	front := httptest.NewServer(proxy)
	t.Cleanup(front.Close)
	return front.URL + "/v1"
}

// ownDeployment starts a provider for one test case, so that its failures pause no other case. It
// returns the entry of gateway.yaml. Clients use the name as their model.
func (s *cloudSession) ownDeployment(t *testing.T, name, platform string) (*provider.Server, string) {
	t.Helper()
	upstream, err := provider.Start(provider.Options{Cloud: s.cloud})
	check(t, err)
	t.Cleanup(upstream.Close)
	settings := cloudDeployments[platform] + map[string]string{
		provider.Bedrock:   ", model: " + provider.BedrockClaude,
		provider.Vertex:    ", model: " + provider.VertexClaude,
		provider.GeminiAPI: ", model: " + provider.Gemini,
	}[platform]
	return upstream, fmt.Sprintf("  - {name: %s, platform: %s, url: %q, %s, model_limits: ../prices.json}\n",
		name, platform, strings.TrimSuffix(upstream.URL, "/v1"), settings)
}

// agentsByAPI returns each coding agent once for each API that it can call.
func agentsByAPI() map[string]cloudAgent {
	named := func(name string) codingAgent {
		return codingAgents[slices.IndexFunc(codingAgents, func(a codingAgent) bool { return a.name == name })]
	}
	return map[string]cloudAgent{
		"claude":             {named("claude"), "", provider.Vertex},
		"claude-bedrock":     {named("claude"), "bedrock", provider.Bedrock},
		"codex":              {named("codex"), "", provider.Azure},
		"gemini":             {geminiCLI, "", provider.GeminiAPI},
		"opencode-anthropic": {named("opencode-anthropic"), "", provider.Vertex},
		"opencode-openai":    {named("opencode-openai"), "", provider.Azure},
	}
}

// withModel returns the client set up to call only the model, and not to ask for a title.
func (a codingAgent) withModel(t *testing.T, model string) codingAgent {
	switch name, vendor, _ := strings.Cut(a.name, "-"); name {
	case "opencode":
		a = opencode(vendor, model)
		a.args = append(a.args, "--title", "Test")
	case "gemini": // it is a script
		a.args = []string{"-p", task, "-m", model}
		a.env = append(slices.Clone(a.env), "PATH="+filepath.Dir(lane.Program(t, "node"))+":/usr/bin:/bin")
	default:
		a.args = append(slices.Clone(a.args), "--model", model)
	}
	return a
}

// runAt runs the client through `creto run`, with a gateway's base URL and an agent's key.
func (a cloudAgent) runAt(t *testing.T, s *session, g *gateway, model string) ([]byte, error) {
	t.Helper()
	client := a.withModel(t, model)
	client.env = append(slices.Clone(client.env), "CRETO_TOKEN="+g.key)
	return client.start(t, s, g.bin, "run", "--inference-url", g.url, "--platform", a.mode, "--")()
}
