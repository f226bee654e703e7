// Package wiki is an MCP server on loopback, built with the official SDK. Its one tool, whoami,
// answers with the Authorization header that the server got, and its digest.
package wiki

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// Server is a running MCP server.
type Server struct {
	URL string

	calls atomic.Int64
}

// Start runs a server until the test ends.
func Start(t testing.TB) *Server {
	s, tools := new(Server), mcp.NewServer(&mcp.Implementation{Name: "wiki"}, nil)
	tools.AddTool(&mcp.Tool{Name: "whoami", InputSchema: map[string]any{"type": "object"}}, s.whoami)
	server := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return tools }, nil))
	t.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

// AnswerFor is what an agent gets through a gateway that has sent a key, and removed it from the result.
func AnswerFor(key string) string { return "Bearer [redacted] " + digest("Bearer "+key) }

func digest(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

// Calls returns how often the tool has run.
func (s *Server) Calls() int { return int(s.calls.Load()) }

func (s *Server) whoami(_ context.Context, req *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
	s.calls.Add(1)
	header := req.Extra.Header.Get("Authorization")
	text := &mcp.TextContent{Text: header + " " + digest(header)}
	return &mcp.CallToolResult{Content: []mcp.Content{text}}, nil
}
