package gateway

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const twoAccounts = `deployments: [{name: a, model: m, ENDPOINT}, {name: b, model: m, ENDPOINT}]
aliases:
  - {name: ordered, deployments: [{name: a}, {name: b}]}
  - {name: spread, deployments: [{name: a, weight: 1}, {name: b, weight: 1}]}`

func TestAliasFallsBackUnlessTheRequestIsAtFault(t *testing.T) {
	refusal := func(kind, message string) string {
		return fmt.Sprintf(`{"type":"error","error":{"type":%q,"message":%q}}`, kind, message)
	}
	const start = `{"type":"message_start","message":{"id":"first","usage":{"input_tokens":5,"output_tokens":0}}}`
	const output = `{"type":"content_block_delta","index":0,"delta":{"type":"text_delta","text":"Hi"}}`
	stream := func(events ...string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/event-stream")
			_, _ = io.WriteString(w, asEvents(events...))
		}
	}
	for name, test := range map[string]struct {
		first               http.HandlerFunc
		fallsBack, reported bool
	}{
		"spending limit":      {respondWithStatus(400, refusal("invalid_request_error", "You have reached your specified API usage limits.")), true, true},
		"no credit":           {respondWithStatus(400, refusal("invalid_request_error", "Your credit balance is too low to access the API.")), true, true},
		"billing limit":       {respondWithStatus(400, `{"error":{"code":"billing_hard_limit_reached","message":"No."}}`), true, true},
		"empty account":       {respondWithStatus(429, `{"error":{"code":"credit_balance_exhausted","message":"No."}}`), true, true},
		"usage limit":         {respondWithStatus(429, `{"error":{"code":"organization_usage_limit_exceeded","message":"No."}}`), true, true},
		"unknown quota":       {respondWithStatus(429, `{"error":{"type":"insufficient_quota","code":"new","message":"No."}}`), true, true},
		"rate limit":          {respondWithStatus(429, `{"error":{"code":"rate_limit_exceeded","message":"No."}}`), true, false},
		"limit in stream":     {stream(`{"type":"error","error":{"code":"project_spend_limit_exceeded","message":"No."}}`), true, true},
		"invalid request":     {respondWithStatus(400, refusal("invalid_request_error", "Unknown field: your credit balance is too low")), false, false},
		"not verified":        {respondWithStatus(400, refusal("invalid_request_error", "Your organization must be verified to stream this model.")), true, true},
		"restricted":          {respondWithStatus(400, `{"error":{"code":"organization_restricted","message":"No."}}`), true, true},
		"Google's key":        {respondWithStatus(400, `[{"error":{"code":400,"message":"API key not valid."}}]`), true, true},
		"xAI's key":           {respondWithStatus(400, `{"code":"invalid-argument","error":"Incorrect API key provided."}`), true, true},
		"a maintenance page":  {respondWithStatus(200, "<html>first</html>"), true, false},
		"no credit in stream": {stream(refusal("invalid_request_error", "Your credit balance is too low.")), true, true},
		"overloaded stream":   {stream(start, refusal("overloaded_error", "Overloaded")), true, false},
		"broken stream":       {stream(start), true, false},
		"invalid in stream":   {stream(start, refusal("invalid_request_error", "Too long")), false, false},
		"error after output":  {stream(start, output, refusal("overloaded_error", "Overloaded")), false, false},
	} {
		t.Run(name, func(t *testing.T) {
			requests := 0
			h := newHarness(t, twoAccounts, []string{"m"}, func(w http.ResponseWriter, r *http.Request) {
				if requests++; requests == 1 {
					test.first(w, r)
				} else {
					serveClaude(true)(w, r)
				}
			})
			w := h.call("/v1/messages", `{"model":"ordered","max_tokens":9,"stream":true,"messages":[{"role":"user","content":"Hi"}]}`)
			body := w.Body.String()
			h.dropProbes()
			if fellBack := len(h.received) == 2; fellBack != test.fallsBack {
				t.Fatalf("got %d requests and the response %s", len(h.received), body)
			}
			if test.fallsBack && (strings.Contains(body, "first") || !strings.Contains(body, "message_stop") || w.Header().Get("Creto-Deployment") != "b") {
				t.Errorf("got %v and %s, want only the response of b", w.Header(), body)
			}
			if !test.fallsBack && !strings.Contains(body, `"error"`) {
				t.Errorf("got %s, want the provider's error", body)
			}
			var st cretov1.GatewayStatus
			h.AddStatus(&st)
			if reported := st.GetFailingDeployments()["a"] != ""; reported != test.reported {
				t.Errorf("got the failing deployments %v", st.GetFailingDeployments())
			}
		})
	}
}

func TestConversationStaysWithItsDeployment(t *testing.T) {
	h := newHarness(t, twoAccounts, []string{"m"}, serveClaude(false))
	for _, hasHeader := range []bool{true, false} {
		used := map[string]bool{}
		for conversation := range 12 {
			var header []string
			if hasHeader {
				header = []string{"X-Claude-Code-Session-Id", fmt.Sprint("session-", conversation)}
			}
			messages, own := `{"role":"user","content":"Hi"}`, map[string]bool{}
			for range 6 {
				messages += fmt.Sprintf(`,{"role":"assistant","content":"Answer %d"},{"role":"user","content":"More"}`, conversation)
				name := h.call("/v1/messages", `{"model":"spread","max_tokens":9,"messages":[`+messages+`]}`, header...).Header().Get("Creto-Deployment")
				own[name], used[name] = true, true
			}
			if len(own) != 1 {
				t.Errorf("conversation %d used %v", conversation, own)
			}
		}
		if !used["a"] || !used["b"] {
			t.Errorf("the conversations used %v, want both deployments", used)
		}
	}
}

func TestNewKeyMakesAFailureObsolete(t *testing.T) {
	t.Setenv("TEST_KEY", "old")
	d := &deployment{DeploymentConfig: DeploymentConfig{KeyEnv: "TEST_KEY"}}
	d.reportFailure("refused", true)
	if f := d.currentFault(); f == nil || f.cause != "refused" {
		t.Errorf("got %+v, want the failure", f)
	}
	t.Setenv("TEST_KEY", "new")
	if f := d.currentFault(); f == nil || f.cause != "" {
		t.Fatalf("got %+v, want an untried deployment", f)
	}
	d.fault.Store(&fault{since: time.Now().Add(-2 * trialPeriod)})
	if f := d.currentFault(); f != nil {
		t.Errorf("got %+v after the trial period", f)
	}
}

// Probes compare the whole body, so the cause is in a header.
func TestReadinessNamesARefusedKey(t *testing.T) {
	h := newHarness(t, twoAccounts, []string{"m"}, respondWithStatus(http.StatusUnauthorized, "{}"))
	want := func(warning string) {
		t.Helper()
		h.checkCloudCredentials(t.Context())
		w := httptest.NewRecorder()
		h.health.ServeHTTP(w, nil)
		if w.Code != http.StatusOK || w.Body.String() != "ready\n" {
			t.Errorf("got %d %q, want 200 and only ready", w.Code, w.Body)
		}
		if got, _, _ := strings.Cut(w.Header().Get("Creto-Warning"), ":"); got != warning {
			t.Errorf("got the warning %q, want %q", got, warning)
		}
	}
	want("")
	h.call("/v1/messages", `{"model":"ordered","max_tokens":9,"messages":[{"role":"user","content":"Hi"}]}`)
	want("provider_refused")
}
