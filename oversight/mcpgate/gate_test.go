package mcpgate

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// fakeCluster requires approval for every call, and gives it after a delay.
type fakeCluster struct {
	grpc.ClientConnInterface
	approveAt time.Time
	edit      string // the arguments that an approver suggests
	stopped   bool
	statusErr error // of FilterOperations

	needsDefinitions bool

	mu     sync.Mutex
	writes []string
}

func (f *fakeCluster) Invoke(ctx context.Context, _ string, req, resp any, _ ...grpc.CallOption) error {
	detail := func() *cretov1.ApprovalDetail {
		d := &cretov1.ApprovalDetail{Approval: &cretov1.Approval{RequestId: 7, ArgumentsDigest: []byte{1}}, Outcome: "approved"}
		if time.Now().Before(f.approveAt) {
			d.Outcome = "pending"
		}
		return d
	}
	write := func(name string) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.writes = append(f.writes, name)
	}
	var answer proto.Message
	switch req := req.(type) {
	case *cretov1.FilterOperationsRequest:
		resp.(*cretov1.FilterOperationsResponse).Stopped = f.stopped
		return f.statusErr
	case *cretov1.GetBudgetRequest:
		answer = &cretov1.GetBudgetResponse{Account: "A"}
	case *cretov1.RequestApprovalRequest:
		if err := f.askForDefinition(req); err != nil {
			return err
		}
		if f.edit != "" && req.GetSupersedes() == 0 {
			d := detail()
			d.Outcome, d.SuggestedParameters = "edited", f.edit
			answer = &cretov1.RequestApprovalResponse{Detail: d}
		} else {
			answer = &cretov1.RequestApprovalResponse{Detail: detail()}
		}
	case *cretov1.DescribeApprovalRequest:
		time.Sleep(5 * time.Second)
		answer = &cretov1.DescribeApprovalResponse{Detail: detail()}
	case *cretov1.ClaimApprovalRequest:
		write("claim")
	case *cretov1.RecordRequest:
		write("usage")
		answer = &cretov1.SubmitResponse{Results: []*cretov1.Result{{State: cretov1.Result_STATE_SEQUENCED}}}
	case *cretov1.ReportApprovalRequest:
		write(req.GetResult())
	}
	if answer != nil {
		proto.Merge(resp.(proto.Message), answer)
	}
	return nil
}

// peer is the client or the server of a gate.
type peer struct {
	t *testing.T
	mcp.Connection
}

func (p peer) say(members string) {
	p.t.Helper()
	msg, err := jsonrpc.DecodeMessage([]byte(`{"jsonrpc":"2.0",` + members + `}`))
	if err == nil {
		err = p.Write(p.t.Context(), msg)
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

// expect reads a message that must contain the texts.
func (p peer) expect(texts ...string) string {
	p.t.Helper()
	msg, err := p.Read(p.t.Context())
	if err != nil {
		p.t.Fatal(err)
	}
	got, _ := jsonrpc.EncodeMessage(msg)
	for _, text := range texts {
		if !strings.Contains(string(got), text) {
			p.t.Fatalf("got %s, want a message with %s", got, text)
		}
	}
	return string(got)
}

// withGate runs a gate in virtual time, and then checks what it wrote to the cluster.
func withGate(t *testing.T, f *fakeCluster, approveAfter time.Duration, wantWrites string, test func(client, server peer)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f.approveAt = time.Now().Add(approveAfter)
		clientEnd, gateClient := mcp.NewInMemoryTransports()
		serverEnd, gateServer := mcp.NewInMemoryTransports()
		done := make(chan error, 1)
		go func() {
			cfg := Config{Cluster: f, Name: "s", StateDir: t.TempDir(), Wait: 45 * time.Second, Timeout: time.Minute, Logf: t.Logf}
			done <- Run(t.Context(), cfg, gateClient, gateServer)
		}()
		client, _ := clientEnd.Connect(t.Context())
		server, _ := serverEnd.Connect(t.Context())
		defer server.Close()
		defer client.Close()
		test(peer{t, client}, peer{t, server})
		client.Close()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if !slices.Equal(f.writes, strings.Fields(wantWrites)) {
			t.Errorf("got the writes %v, want %s", f.writes, wantWrites)
		}
	})
}

func toolCall(id int, more string) string {
	return fmt.Sprintf(`"id":%d,"method":"tools/call","params":{"name":"pay","arguments":{"n":9}%s}`, id, more)
}

func TestTaskIsReportedWhenItEnds(t *testing.T) {
	const (
		task2025 = `{"task":{"taskId":"t","status":"working"}}`
		task2026 = `{"resultType":"task","taskId":"t","status":"working"}`
	)
	for name, c := range map[string]struct {
		handle, method, answer, report string
		noted                          bool
	}{
		"still working":       {task2026, "tasks/get", `"result":{"taskId":"t","status":"working"}`, "", false},
		"cancelled":           {task2026, "tasks/get", `"result":{"taskId":"t","status":"cancelled"}`, "", false},
		"failed":              {task2026, "tasks/get", `"result":{"taskId":"t","status":"failed","error":{"code":1,"message":"no"}}`, "failed", true},
		"completed":           {task2026, "tasks/get", `"result":{"taskId":"t","status":"completed","result":{"content":[]}}`, "executed", true},
		"tool error":          {task2026, "tasks/get", `"result":{"taskId":"t","status":"completed","result":{"isError":true}}`, "failed", true},
		"notification":        {task2026, "", `"method":"notifications/tasks","params":{"taskId":"t","status":"completed","result":{}}`, "executed", true},
		"2025 result":         {task2025, "tasks/result", `"result":{"content":[]}`, "executed", true},
		"2025 tool error":     {task2025, "tasks/result", `"result":{"isError":true}`, "failed", true},
		"2025 expired":        {task2025, "tasks/result", `"error":{"code":-32602,"message":"unknown task"}`, "", true},
		"2025 never fetched":  {task2025, "tasks/get", `"result":{"taskId":"t","status":"completed"}`, "executed", false},
		"2025 failure notice": {task2025, "", `"method":"notifications/tasks/status","params":{"taskId":"t","status":"failed"}`, "failed", false},
	} {
		t.Run(name, func(t *testing.T) {
			withGate(t, &fakeCluster{edit: `{"n":0.50}`}, 0, "claim usage "+c.report, func(client, server peer) {
				client.say(toolCall(1, ""))
				server.expect(`"arguments":{"n":0.50}`)
				server.say(`"id":1,"result":` + c.handle)
				client.expect(`"result":` + c.handle)
				if c.method != "" {
					client.say(`"id":2,"method":"` + c.method + `","params":{"taskId":"t"}`)
					server.expect(c.method)
					c.answer = `"id":2,` + c.answer
				}
				server.say(c.answer)
				if got := client.expect(); strings.Contains(got, "An approver replaced") != c.noted {
					client.t.Errorf("got %s, want a note about the edit: %v", got, c.noted)
				}
			})
		})
	}
}

func TestRefusedTaskIsProtocolError(t *testing.T) {
	withGate(t, &fakeCluster{}, time.Hour, "", func(client, _ peer) {
		client.say(toolCall(1, `,"task":{}`))
		client.expect(`"error":{`, "request 7 is pending")
		client.say(toolCall(2, ""))
		client.expect(`"isError":true`, "request 7 is pending")
	})
}

func TestAuthorizationInBrowserKeepsApproval(t *testing.T) {
	interrupt := func(client, server peer) {
		client.say(toolCall(1, ""))
		server.expect("pay")
		server.say(`"id":1,"error":{"code":-32042,"message":"sign in"}`)
		client.expect("-32042")
	}
	withGate(t, &fakeCluster{}, 0, "claim usage executed", func(client, server peer) {
		interrupt(client, server)
		client.say(toolCall(2, ""))
		server.expect("pay")
		server.say(`"id":2,"result":{}`)
		client.expect(`"result":{}`)
	})
	withGate(t, &fakeCluster{}, 0, "claim usage failed", interrupt)
}

func TestProgressIncreases(t *testing.T) {
	withGate(t, &fakeCluster{}, 7*time.Second, "claim usage", func(client, server peer) {
		var values []float64
		read := func() {
			var n struct{ Params struct{ Progress float64 } }
			_ = json.Unmarshal([]byte(client.expect("notifications/progress")), &n)
			values = append(values, n.Params.Progress)
		}
		client.say(toolCall(1, `,"_meta":{"progressToken":"p"}`))
		read()
		read()
		server.expect("pay")
		for _, value := range []string{"0", "0.5"} {
			server.say(`"method":"notifications/progress","params":{"progressToken":"p","progress":` + value + `}`)
			read()
		}
		if !slices.IsSorted(values) || len(slices.Compact(slices.Clone(values))) != 4 || values[3] != 0.5 {
			client.t.Errorf("got the progress %v, want four increasing values up to 0.5", values)
		}
	})
}

func TestLateApprovalAsksForRepeat(t *testing.T) {
	withGate(t, &fakeCluster{}, 38*time.Second, "claim usage executed", func(client, server peer) {
		client.say(toolCall(1, ""))
		client.expect("request 7 is now approved. Call the tool again")
		client.say(toolCall(2, ""))
		server.expect(`"id":2`)
		server.say(`"id":2,"result":{}`)
		client.expect(`"result":{}`)
	})
}
