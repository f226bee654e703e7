package gateway

import (
	"context"
	"crypto/rand"
	"net/http"
	"path/filepath"
	"regexp"
	"testing"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

var toolCallID = regexp.MustCompile(`"((?:toolu|call)_[^"]+)"[,}]`)

// propose makes the model call a tool, and returns the model call and the tool call's ID.
func (g *gateway) propose(a *agent, r request) (uint64, string) {
	r.script = "tool=exec_command"
	reply := g.succeed(a, r)
	return reply.callID(), string(toolCallID.FindSubmatch(reply.body)[1])
}

// returning adds a tool call and its result to a request.
func returning(r request, id, output string, isError bool) request {
	user := object{"role": "user", "content": promptMarker}
	switch r.api {
	case responses:
		r.fields = object{"input": []object{user,
			{"type": "function_call", "call_id": id, "name": "exec_command", "arguments": "{}"}, {"type": "function_call_output", "call_id": id, "output": output}}}
	case messages:
		r.fields = object{"messages": []object{user,
			{"role": "assistant", "content": []object{{"type": "tool_use", "id": id, "name": "Bash", "input": object{}}}},
			{"role": "user", "content": []object{{"type": "tool_result", "tool_use_id": id, "content": output, "is_error": isError}}}}}
	default:
		r.fields = object{"messages": []object{user,
			{"role": "assistant", "tool_calls": []object{{"id": id, "type": "function", "function": object{"name": "Bash", "arguments": "{}"}}}},
			{"role": "tool", "tool_call_id": id, "content": output}}}
	}
	return r
}

// allowTool does what a hook does, and returns the action.
func (s *scenario) allowTool(a *agent, id, conversation string) modelcall.Action {
	s.t.Helper()
	client, err := creto.Dial(s.t.Context(), creto.Options{Addrs: s.cluster.Addrs(), CA: s.cluster.Init.AdminSVID.Bundle, Token: a.token})
	must(s.t, err)
	defer client.Close()
	r, err := cretov1.NewApprovalServiceClient(client).RequestApproval(s.t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: s.id[:], IdempotencyKey: rand.Text(), ExecutionId: rand.Text(), CallId: id, Conversation: conversation,
		Action: &cretov1.ApprovalAction{Operation: "tool.Bash", Resource: "account:" + a.account.String(), Parameters: `{"command":"ls"}`, Erasable: true},
	})
	must(s.t, err)
	return modelcall.Action{
		Tenant: s.id, Agent: a.id, Index: r.GetDetail().GetApproval().GetRequestId(), Time: r.GetDetail().GetApproval().GetCreatedNs(),
		Call: kind.CallDigest(id), Conversation: kind.CallDigest(conversation),
	}
}

func (s *scenario) checkProposal(action modelcall.Action, call uint64, exact bool) {
	s.t.Helper()
	proof, err := modelcall.FetchProposal(s.t.Context(), s.client, action, false)
	must(s.t, err)
	file := filepath.Join(s.t.TempDir(), "trust.txt")
	s.run(s.t, "ledger", "trust", "--out", file)
	trust, err := verify.ParseTrust(readFiles(s.t, file))
	must(s.t, err)
	p, _, err := modelcall.VerifyProposal(proof, trust, verify.Options{}, action)
	must(s.t, err)
	equal(s.t, "the proposing call", p.Call, call)
	equal(s.t, "exact", p.Exact, exact)
	action.Call, action.Conversation = kind.CallDigest("other"), kind.CallDigest("other")
	if _, _, err := modelcall.VerifyProposal(proof, trust, verify.Options{}, action); err == nil {
		s.t.Error("the proof also verifies for another action")
	}
}

func uncheckedToolCallIsRefused(t *testing.T, s *scenario) {
	p, first := s.basic()
	second := s.newGateway(passThrough(p, nil))
	a, other := s.newAgent(dollar, "--supervised"), s.newAgent(dollar, "--supervised")
	for _, api := range textAPIs {
		r := request{api: api, stream: api != responses}
		call, id := first.propose(a, r)
		s.allowTool(other, id, "")
		second.fail(a, returning(r, id, "done", false), http.StatusForbidden, "tool_call_unchecked")
		second.succeed(a, returning(r, id, "Creto did not run this call: policy forbids it.", true))
		second.succeed(s.newAgent(dollar), returning(r, id, "done", false))

		action := s.allowTool(a, id, "")
		allowed := first.succeed(a, returning(r, id, "done", false))
		equal(t, "Creto-Supervised", allowed.Header.Get("Creto-Supervised"), "true")
		s.checkProposal(action, call, true)
	}
	second.fail(a, returning(request{api: messages}, "toolu_failed", "Exit code 1", true), http.StatusForbidden, "tool_call_unchecked")
	equal(t, "the alert's metric is 4", second.hasMetric("unchecked_tool_calls_total 4"), true)
}

// onListCalls calls a function after each listing of the open calls.
type onListCalls struct {
	grpc.ClientConnInterface
	after func()
}

func (c onListCalls) Invoke(ctx context.Context, method string, request, reply any, options ...grpc.CallOption) error {
	if method == cretov1.InferenceService_ListCalls_FullMethodName {
		defer c.after()
	}
	return c.ClientConnInterface.Invoke(ctx, method, request, reply, options...)
}

func evidenceWaitsForTheSettlement(t *testing.T, s *scenario) {
	p, g := s.basic()
	a := s.newAgent(dollar, "--supervised")
	reply := g.startStream(a, request{api: messages, script: "tool=exec_command"}, "a")
	action := s.allowTool(a, string(toolCallID.FindSubmatch(reply.body)[1]), "session")
	// The call ends only after the download has found it open twice.
	listings := 0
	proof, err := modelcall.FetchProposal(t.Context(), onListCalls{s.client, func() {
		if listings++; listings == 2 {
			p.Release("a")
			reply.finishStream(t)
			s.audit()
		}
	}}, action, false)
	must(t, err)
	if proof == nil {
		t.Fatalf("got no proposal after %d listings", listings)
	}
	s.checkProposal(action, reply.callID(), true)
}

func codexIsMatchedByThread(t *testing.T, s *scenario) {
	_, g := s.basic()
	a := s.newAgent(dollar, "--supervised")
	r := request{api: responses, stream: true, header: map[string]string{"Thread-Id": "thread"}}
	const ran = "Chunk ID: c72ce4\nWall time: 0.1 seconds\n"
	// The second turn shows that an earlier action does not cover a later call.
	for range 2 {
		call, id := g.propose(a, r)
		s.allowTool(a, "own-id", "another thread")
		g.fail(a, returning(r, id, ran, false), http.StatusForbidden, "tool_call_unchecked")
		action := s.allowTool(a, "own-id", "thread")
		g.succeed(a, returning(r, id, ran, false))
		s.checkProposal(action, call, false)
	}
}
