//go:build linux

package company

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/creto-systems/creto/test/internal/expect"
)

// startMCPCall calls a tool of a server that `creto run` gave the session. The call may wait for
// approval, so a function returns its result.
func (s *claudeSession) startMCPCall(t *testing.T, server, tool string) (wait func() string) {
	t.Helper()
	var config struct {
		MCPServers map[string]struct {
			URL     string
			Headers map[string]string
		}
	}
	expect.NoError(t, json.Unmarshal([]byte(s.expand(s.flag("--mcp-config"))), &config))
	entry := config.MCPServers["creto-"+server]
	client := &http.Client{Transport: withHeaders(entry.Headers)}
	transport := &mcp.StreamableClientTransport{Endpoint: entry.URL, HTTPClient: client}

	ctx, cancel := context.WithTimeout(t.Context(), patience)
	var text string
	done := make(chan error, 1)
	go func() {
		defer cancel()
		var err error
		text, err = callTool(ctx, transport, tool)
		done <- err
	}()
	return func() string {
		t.Helper()
		if err := <-done; err != nil {
			t.Fatalf("call %s at %q: %v", tool, entry.URL, err)
		}
		return text
	}
}

// callTool repeats the call for as long as the gateway asks for that, as a model does.
func callTool(ctx context.Context, transport mcp.Transport, tool string) (string, error) {
	session, err := mcp.NewClient(&mcp.Implementation{Name: "claude"}, nil).Connect(ctx, transport, nil)
	if err != nil {
		return "", err
	}
	defer session.Close()
	for {
		result, err := session.CallTool(ctx, &mcp.CallToolParams{Name: tool, Arguments: object{}})
		if err != nil {
			return "", err
		}
		var text string
		for _, content := range result.Content {
			if part, ok := content.(*mcp.TextContent); ok {
				text += part.Text
			}
		}
		if !result.IsError {
			return text, nil
		}
		if !strings.HasPrefix(text, "Creto has not run this call yet") {
			return "", fmt.Errorf("the tool failed: %s", text)
		}
	}
}

// withHeaders is a transport that adds headers.
type withHeaders map[string]string

func (h withHeaders) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	for name, value := range h {
		r.Header.Set(name, value)
	}
	return http.DefaultTransport.RoundTrip(r)
}
