package gateway

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	approval "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// decisions is a ledger that has allowed some tool calls. The last action in each thread has index 2,
// after the proposals of those calls. Every other count is 2,000, and every budget has 10,000 left.
type decisions struct {
	cretov1.UnimplementedInferenceServiceServer
	allowed []string
	reads   atomic.Int64
}

func (d *decisions) GetToken(_ context.Context, req *cretov1.GetTokenRequest) (*cretov1.GetTokenResponse, error) {
	d.reads.Add(1)
	if len(req.GetCountKeys()) > 1024 {
		return nil, errors.New("too many count_keys")
	}
	r := &cretov1.GetTokenResponse{
		ToolRequests: make([]uint64, len(req.GetToolCalls())), Counts: slices.Repeat([]uint64{2000}, len(req.GetCountKeys())),
	}
	if req.GetCurrency() != "" {
		r.Remaining = new(uint64(10000))
	}
	for _, id := range d.allowed {
		call := approval.CallDigest(id)
		proposal := calls.ProposalKey(call)
		if i := indexOf(req.GetCountKeys(), proposal[:]); i >= 0 && len(req.GetConversation()) > 0 {
			r.Counts[i], r.LastActionIndex = 1, 2
		} else if i := indexOf(req.GetToolCalls(), call[:]); i >= 0 {
			r.ToolRequests[i] = 1
		}
	}
	return r, nil
}

func indexOf(list [][]byte, want []byte) int {
	return slices.IndexFunc(list, func(b []byte) bool { return bytes.Equal(b, want) })
}

// supervise makes the harness's agent a supervised one, with decisions on the allowed tool calls.
func (h *harness) supervise(allowed ...string) *decisions {
	t, d := h.t, &decisions{allowed: allowed}
	ca, err := spiffe.NewCA(rand.Reader, "creto.test", time.Now())
	check(t, err)
	bundle, err := ca.Bundle()
	check(t, err)
	node := spiffe.SystemPrincipal("creto.test", spiffe.RoleNode, nhi.ID{1})
	svid, err := ca.NewSVID(spiffe.Order{Principal: node, TTL: time.Hour, IPs: []net.IP{net.IPv4(127, 0, 0, 1)}}, time.Now())
	check(t, err)
	source, err := spiffe.NewSource(time.Now, svid, bundle)
	check(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(spiffe.ServerOnlyTLS(source))))
	cretov1.RegisterInferenceServiceServer(server, d)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	h.client, err = creto.Dial(t.Context(), creto.Options{Addrs: []string{listener.Addr().String()}, CAPEM: bundle.PEM()})
	check(t, err)
	t.Cleanup(func() { _ = h.client.Close() })
	_, token, _ := registry.ParseToken(agentKey)
	h.callers.get(callerKey{token: token}).supervised.Store(true)
	return d
}

func TestCloudRoutesRefuseToolResultsWithoutADecision(t *testing.T) {
	const (
		converse = `{"messages":[{"role":"assistant","content":[{"toolUse":{"toolUseId":"CALL","name":"f","input":{}}}]},` +
			`{"role":"user","content":[{"toolResult":{"toolUseId":"CALL","content":[{"text":"Done."}]}}]}]}`
		gemini = `{"contents":[{"role":"model","parts":[{"functionCall":{"id":"CALL","name":"f"}}]},` +
			`{"role":"user","parts":[{"functionResponse":{"id":"CALL","name":"f","response":{"output":"Done."}}}]}]}`
		geminiWithoutIDs = `{"contents":[{"role":"model","parts":[{"function_call":{"name":"f","args":{"a":"CALL"}}}]},` +
			`{"role":"user","parts":[{"function_response":{"name":"f","response":{"output":"Done."}}}]}]}`
		claude = `{"anthropic_version":"2023-06-01","max_tokens":100,"messages":[` +
			`{"role":"assistant","content":[{"type":"tool_use","id":"CALL","name":"f","input":{}}]},` +
			`{"role":"user","content":[{"type":"tool_result","tool_use_id":"CALL","content":"Done."}]}]}`
	)
	h := newHarness(t, `
deployments:
  - {name: bedrock, ENDPOINT, platform: bedrock, region: us-east-1, model: '`+bedrockID+`'}
  - {name: gemini, ENDPOINT, platform: gemini, model: gemini-3, fit_output: false}
`, []string{bedrockID, "gemini-3"}, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) })
	h.supervise("allowed", wire.FunctionCallID("f", []byte(`{"a":"allowed"}`)))
	for path, body := range map[string]string{
		"/model/bedrock/converse":                             converse,
		"/model/bedrock/converse-stream":                      converse,
		"/model/bedrock/invoke":                               claude,
		callersModels + "bedrock:streamRawPredict":            claude,
		"/v1beta/models/gemini:generateContent":               gemini,
		"/v1beta/models/gemini:streamGenerateContent?alt=sse": geminiWithoutIDs,
	} {
		w := h.call(path, strings.ReplaceAll(body, "CALL", "unchecked"))
		if w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "no decision on tool call") || len(h.received)+len(h.reserved) > 0 {
			t.Errorf("%s: got %d %s after %d requests and %d reservations, want 403 and none", path, w.Code, w.Body, len(h.received), len(h.reserved))
		}
		if w = h.call(path, strings.ReplaceAll(body, "CALL", "allowed")); len(h.received) != 1 {
			t.Errorf("%s: got %d %s, want the allowed result to reach the provider", path, w.Code, w.Body)
		}
	}
}

func TestSupervisedTurnReadsTheLedgerOnce(t *testing.T) {
	h := newHarness(t, `
deployments:
  - {name: plain, ENDPOINT, model: small, context_window: 1000000, fit_output: false}
  - {name: fitted, ENDPOINT, model: small, count_tokens: false}
  - {name: unpriced, ENDPOINT, model: unknown}
aliases:
  - {name: fallback, deployments: [{name: unpriced}, {name: plain}, {name: fitted}]}
`, []string{"small"}, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) })
	ledger := h.supervise("allowed")
	_, token, _ := registry.ParseToken(agentKey)
	supervised := &h.callers.get(callerKey{token: token}).supervised

	long := `{"role":"user","content":"` + strings.Repeat("word ", 4000) + `"},`
	reasoning := strings.Repeat(`{"type":"reasoning","summary":[],"encrypted_content":"abcd"},`, 900)
	for _, c := range []struct {
		name, model, history, thread string
		reads                        int64
		status                       int // if the call is not reserved
	}{
		{name: "only tool results", model: "plain", reads: 1},
		{name: "token counts", model: "plain", history: long, reads: 1},
		{name: "remaining budget", model: "fitted", reads: 1},
		{name: "all, in a thread", model: "fitted", history: long, thread: "t", reads: 1},
		{name: "most keys", model: "plain", history: reasoning, reads: 1},
		{name: "too many keys", model: "plain", history: reasoning, thread: "t", reads: 2},
		{name: "fallback", model: "fallback", history: long, reads: 1},
		{name: "no price", model: "unpriced", reads: 1, status: http.StatusBadRequest},
		{name: "no deployment", model: "missing", reads: 1, status: http.StatusNotFound},
	} {
		call := func(id string) *httptest.ResponseRecorder {
			ledger.reads.Store(0)
			return h.call("/v1/responses", `{"model":"`+c.model+`","max_output_tokens":50000,"input":[`+c.history+
				`{"type":"function_call","call_id":"`+id+`","name":"exec_command","arguments":"{}"},`+
				`{"type":"function_call_output","call_id":"`+id+`","output":"Exit code: 0"}]}`, "Thread-Id", c.thread)
		}
		supervised.Store(false)
		call("allowed")
		want := h.reserved

		supervised.Store(true)
		w := call("allowed")
		if sent := len(h.received) == 1; ledger.reads.Load() != c.reads || sent != (c.status == 0) || !sent && w.Code != c.status {
			t.Errorf("%s: got %d %s after %d reads, want %d reads", c.name, w.Code, w.Body, ledger.reads.Load(), c.reads)
		}
		if diff := cmp.Diff(want, h.reserved); diff != "" {
			t.Errorf("%s: supervision changed the reservation (-want +got):\n%s", c.name, diff)
		}

		w = call("unchecked")
		if !strings.Contains(w.Body.String(), "tool_call_unchecked") || ledger.reads.Load() != 1 || len(h.reserved) > 0 {
			t.Errorf("%s: got %s after %d reads and %d reservations, want a refusal after 1 and 0", c.name, w.Body, ledger.reads.Load(), len(h.reserved))
		}
	}
}
