package toolcheck

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// fakeCluster answers every request with one outcome, and keeps the RPCs that it got.
type fakeCluster struct {
	grpc.ClientConnInterface
	outcome  string        // or "allowed"
	delay    time.Duration // until a pending request is approved; 0 means never
	methods  []string
	requests []*cretov1.RequestApprovalRequest
}

func (f *fakeCluster) Invoke(ctx context.Context, method string, req, resp any, _ ...grpc.CallOption) error {
	f.methods = append(f.methods, method[strings.LastIndex(method, "/")+1:])
	detail := &cretov1.ApprovalDetail{Approval: &cretov1.Approval{RequestId: 7}, Outcome: f.outcome}
	claim := &cretov1.ClaimApprovalResponse{FencingToken: "fence"}
	var answer proto.Message
	switch req := req.(type) {
	case *cretov1.RequestApprovalRequest:
		f.requests = append(f.requests, req)
		switch {
		case f.outcome == "invalid":
			return status.Error(codes.InvalidArgument, "invalid")
		case f.outcome == "allowed":
			answer = &cretov1.RequestApprovalResponse{Allowed: true, Detail: detail, Claim: claim}
		default:
			answer = &cretov1.RequestApprovalResponse{Detail: detail}
		}
	case *cretov1.DescribeApprovalRequest:
		_ = ctxtime.Sleep(ctx, f.delay)
		f.outcome, detail.Outcome = "approved", "approved"
		answer = &cretov1.DescribeApprovalResponse{Detail: detail}
	case *cretov1.ClaimApprovalRequest:
		answer = claim
	}
	if answer != nil {
		proto.Merge(resp.(proto.Message), answer)
	}
	return nil
}

func (f *fakeCluster) lastKey() string { return f.requests[len(f.requests)-1].GetIdempotencyKey() }

func newChecker(t *testing.T, f *fakeCluster) *Checker {
	return &Checker{Cluster: f, StateDir: filepath.Join(t.TempDir(), "state"), Timeout: time.Minute}
}

func TestAllowedCallTakesOneRPC(t *testing.T) {
	f := &fakeCluster{outcome: "allowed"}
	c := newChecker(t, f)
	e, err := c.Authorize(t.Context(), Call{Operation: "tool.Bash", Arguments: json.RawMessage(`{"b":null, "a":0.50}`), ID: "id", Conversation: "chat"})
	if err != nil || e.Request != 7 || e.Fence != "fence" || e.Approved || len(f.methods) != 1 {
		t.Fatalf("got %+v, %v after %v, want the claim of request 7 after one RPC", e, err, f.methods)
	}
	r := f.requests[0]
	if a := r.GetAction(); !a.GetErasable() || a.GetParameters() != `{"a":0.50,"b":null}` || r.GetExecutionId() == "" || r.GetCallId() != "id" || r.GetConversation() != "chat" {
		t.Errorf("got the request %v", r)
	}
	if _, err := os.Stat(c.StateDir); err == nil {
		t.Error("an allowed call wrote local state")
	}
}

func TestRepeatKeepsItsKeyUntilReported(t *testing.T) {
	f := &fakeCluster{outcome: "pending"}
	c := newChecker(t, f)
	key := func(id, conversation, arguments string) string {
		t.Helper()
		if _, err := c.Authorize(t.Context(), Call{Operation: "tool.Bash", Arguments: json.RawMessage(arguments), ID: id, Conversation: conversation}); !IsPending(err) {
			t.Fatalf("got %v, want a pending call", err)
		}
		return f.lastKey()
	}
	first := key("1", "chat", `{"n":1}`)
	if got := key("2", "chat", `{ "n": 1 }`); got != first {
		t.Errorf("a repeat got the key %s, want %s", got, first)
	}
	if key("1", "other", `{"n":1}`) == first || key("3", "chat", `{"n":2}`) == first {
		t.Error("another conversation or call got the same key")
	}
	f.outcome = "approved"
	e, err := c.Authorize(t.Context(), Call{Operation: "tool.Bash", Arguments: json.RawMessage(`{"n":1}`), ID: "4", Conversation: "chat"})
	if err != nil || !e.Approved || f.lastKey() != first {
		t.Fatalf("got %+v, %v, want the first request's claim", e, err)
	}
	if err := c.Report(t.Context(), e, true); err != nil {
		t.Fatal(err)
	}
	if files, _ := os.ReadDir(c.StateDir); len(files) != 2 {
		t.Errorf("got %d files, want those of the two pending calls", len(files))
	}
	f.outcome = "pending"
	if key("5", "chat", `{"n":1}`) == first {
		t.Error("a later call got the finished call's key")
	}
	if got := key("1", "chat", `{"n":3}`); got != first {
		t.Errorf("a replayed ID got the key %s, want %s", got, first)
	}
}

func TestInvalidCallIsSentOnce(t *testing.T) {
	call := Call{Operation: "mcp.bank.pay", Arguments: json.RawMessage(`{"purpose":0.5,"memo":null}`)}
	f := &fakeCluster{outcome: "invalid"}
	if _, err := newChecker(t, f).Authorize(t.Context(), call); err == nil || len(f.requests) != 1 {
		t.Errorf("got %v after %v, want a refusal of the only request", err, f.requests)
	}
}

func TestLateApprovalIsLeftForRepeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		call := Call{Operation: "mcp.bank.pay", Wait: 45 * time.Second, StartWithin: 10 * time.Second}
		if _, err := newChecker(t, &fakeCluster{outcome: "pending", delay: 9 * time.Second}).Authorize(t.Context(), call); err != nil {
			t.Errorf("approved in time: got %v", err)
		}
		f := &fakeCluster{outcome: "pending", delay: 40 * time.Second}
		c := newChecker(t, f)
		_, err := c.Authorize(t.Context(), call)
		if !IsPending(err) || !strings.Contains(err.Error(), "7 is now approved") || slices.Contains(f.methods, "ClaimApproval") {
			t.Fatalf("got %v after %v, want an unclaimed approval", err, f.methods)
		}
		if e, err := c.Authorize(t.Context(), call); err != nil || !e.Approved || f.lastKey() != f.requests[0].GetIdempotencyKey() {
			t.Errorf("the repeat got %+v, %v, want the approval", e, err)
		}
	})
}

func TestOperationIsValidAndUnique(t *testing.T) {
	if got, want := Operation("mcp.files.", "Get-Item.v2"), "mcp.files.Get-Item.v2"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	server, long := strings.Repeat("s", 24), strings.Repeat("x", 100)
	hashed := strings.TrimPrefix(Operation("mcp."+server+".", long), "mcp."+server+".")
	seen := make(map[string]string)
	for _, tool := range []string{"a_b", "a-b", "A_b", "a.b", "a b", "a%20b", `a"b`, "é", long, long + "y", hashed} {
		op := Operation("mcp."+server+".", tool)
		if _, err := kind.NewAction(nhi.ID{1}, op, "r", "", nil); err != nil || !strings.HasPrefix(op, "mcp."+server+".") {
			t.Errorf("tool %q: got the action %s, %v, want a valid one below the server", tool, op, err)
		}
		if other, ok := seen[op]; ok {
			t.Errorf("tools %q and %q share the action %s", tool, other, op)
		}
		seen[op] = tool
	}
}

func TestFromPlainRestoresTypes(t *testing.T) {
	got, err := fromPlain(`{"id":"2.5","list":["1.5","2.5"],"n":"7","purpose_":"y","rate":"0.25"}`,
		[]byte(`{"id":"1.5","list":[0.5],"n":1,"purpose":"x","rate":1,"none":null,"gone":1}`))
	want := `{"id":"2.5","list":[1.5,2.5],"n":"7","none":null,"purpose":"y","rate":0.25}`
	if string(got) != want || err != nil {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

func TestLost(t *testing.T) {
	request := func(digest byte) *cretov1.ApprovalDetail {
		return &cretov1.ApprovalDetail{Approval: &cretov1.Approval{RequestId: 7, RequestDigest: []byte{digest}}}
	}
	for name, c := range map[string]struct {
		now  *cretov1.ApprovalDetail
		err  error
		want bool
	}{
		"unchanged":       {request(1), nil, false},
		"another request": {request(2), nil, true},
		"not found":       {nil, status.Error(codes.NotFound, "not found"), true},
		"unavailable":     {nil, status.Error(codes.Unavailable, "no leader"), false},
	} {
		if got := lost(request(1), c.now, c.err); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// Parameters that are converted to arguments and back must not change, or an edit could not be claimed.
func FuzzFromPlain(f *testing.F) {
	f.Add(`{"purpose":[1.5,"2.5",{"a":null}],"n":12345678901234567890}`)
	f.Fuzz(func(t *testing.T, original string) {
		want, err := kind.PlainParameters([]byte(original))
		if err != nil {
			return
		}
		arguments, err := fromPlain(string(want), []byte(original))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := kind.PlainParameters(arguments); string(got) != string(want) || err != nil {
			t.Fatalf("got %s, %v, want %s", got, err, want)
		}
	})
}
