//go:build unix

package mcp

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// runLog names the file to which the test server appends each tool call that it receives. If it is
// set, the test binary is that server.
const runLog = "MCP_TEST_RUN_LOG"

func TestMain(m *testing.M) {
	if os.Getenv(runLog) == "" {
		os.Exit(m.Run())
	}
	if err := newServer().Run(context.Background(), &mcp.StdioTransport{}); err != nil {
		log.Fatal(err)
	}
}

func logRun(line string) {
	f, err := os.OpenFile(os.Getenv(runLog), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		log.Fatal(err)
	}
	defer f.Close()
	fmt.Fprintln(f, line)
}

func newServer() *mcp.Server {
	s := mcp.NewServer(&mcp.Implementation{Name: "bank"}, &mcp.ServerOptions{
		CompletionHandler: func(context.Context, *mcp.CompleteRequest) (*mcp.CompleteResult, error) {
			return &mcp.CompleteResult{Completion: mcp.CompletionResultDetails{Values: []string{"completed"}}}, nil
		},
	})
	result := func(text string) *mcp.CallToolResult {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: text}}}
	}
	add := func(name string, run func(context.Context, *mcp.CallToolRequest) *mcp.CallToolResult) {
		s.AddTool(&mcp.Tool{Name: name, InputSchema: map[string]any{"type": "object"}},
			func(ctx context.Context, req *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
				logRun(name + " " + string(req.Params.Arguments))
				return run(ctx, req), nil
			})
	}
	add("Send-Payment", func(context.Context, *mcp.CallToolRequest) *mcp.CallToolResult { return result("paid") })
	add("environ", func(context.Context, *mcp.CallToolRequest) *mcp.CallToolResult {
		return result(strings.Join(os.Environ(), "\n"))
	})
	add("fail", func(context.Context, *mcp.CallToolRequest) *mcp.CallToolResult {
		r := result("broken")
		r.IsError = true
		return r
	})
	add("block", func(ctx context.Context, _ *mcp.CallToolRequest) *mcp.CallToolResult {
		<-ctx.Done()
		logRun("cancelled")
		return result("cancelled")
	})
	add("confirm", func(_ context.Context, req *mcp.CallToolRequest) *mcp.CallToolResult {
		if answer, ok := req.Params.InputResponses["sure"].(*mcp.ElicitResult); ok {
			return result(answer.Action + " " + req.Params.RequestState)
		}
		return &mcp.CallToolResult{RequestState: "asked", InputRequests: mcp.InputRequestMap{
			"sure": &mcp.ElicitParams{Message: "Sure?", RequestedSchema: map[string]any{"type": "object", "properties": map[string]any{}}},
		}}
	})
	add("grow", func(ctx context.Context, req *mcp.CallToolRequest) *mcp.CallToolResult {
		add("grown", nil)
		_ = req.Session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ProgressToken: req.Params.GetProgressToken(), Progress: 1, Message: "growing"})
		return result("grown")
	})
	s.AddResource(&mcp.Resource{Name: "rates", URI: "bank://rates"}, func(context.Context, *mcp.ReadResourceRequest) (*mcp.ReadResourceResult, error) {
		return &mcp.ReadResourceResult{Contents: []*mcp.ResourceContents{{URI: "bank://rates", Text: "1.08"}}}, nil
	})
	s.AddPrompt(&mcp.Prompt{Name: "greet"}, func(context.Context, *mcp.GetPromptRequest) (*mcp.GetPromptResult, error) {
		return &mcp.GetPromptResult{Description: "hello"}, nil
	})
	return s
}
