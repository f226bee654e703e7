package gateway

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/creto-systems/creto/gateway/cloudauth"
	"github.com/creto-systems/creto/gateway/eventstream"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/nhi"
)

const (
	claudeName = "claude-haiku-4-5-20251001"
	bedrockID  = "anthropic.claude-haiku-4-5-20251001-v1:0"
	vertexID   = "claude-haiku-4-5@20251001"

	vertexModels  = "/v1/projects/ours/locations/us-east5/publishers/anthropic/models/"
	callersModels = "/v1/projects/theirs/locations/global/publishers/anthropic/models/"

	claudePrompt = `"messages":[{"role":"user","content":"Hi <&>"}]`
	claudeAnswer = `{"id":"msg_1","type":"message","content":[],"stop_reason":"end_turn","usage":{"input_tokens":7,"output_tokens":5}}`

	claudeDeployments = `
deployments:
  - {name: anthropic, ENDPOINT, model: ` + claudeName + `}
  - {name: bedrock, ENDPOINT, platform: bedrock, region: us-east-1, model: '` + bedrockID + `'}
  - {name: abroad, ENDPOINT, platform: vertex, project: ours, region: europe-west1, model: '` + vertexID + `'}
  - {name: vertex, ENDPOINT, platform: vertex, project: ours, region: us-east5, model: '` + vertexID + `'}
aliases:
  - {name: claude-haiku-4-5, deployments: [{name: bedrock}, {name: abroad}, {name: vertex}]}
`
)

var (
	claudeModels = []string{claudeName, bedrockID, vertexID}
	claudeEvents = []string{
		`{"type":"message_start","message":{"id":"msg_1","usage":{"input_tokens":7,"output_tokens":1}}}`,
		`{"type":"content_block_delta","index":0,"delta":{"type":"text_delta","text":"é\n"}}`,
		`{"type":"message_delta","delta":{"stop_reason":"end_turn"},"usage":{"output_tokens":5}}`,
		`{"type":"message_stop"}`,
	}
)

func asEvents(events ...string) (stream string) {
	for _, data := range events {
		stream += "event: " + strings.Split(data, `"`)[3] + "\ndata: " + data + "\n\n"
	}
	return stream
}

func asFrames(events ...string) (stream string) {
	for _, data := range events {
		stream += asFrame(eventstream.Event, "chunk", `{"bytes":"`+base64.StdEncoding.EncodeToString([]byte(data))+`"}`)
	}
	return stream
}

func asFrame(messageType, name, payload string) string {
	var frame bytes.Buffer
	_ = eventstream.Write(&frame, eventstream.Message{Type: messageType, Name: name, Payload: []byte(payload)})
	return frame.String()
}

// serveClaude answers as Anthropic, Bedrock or Vertex AI, depending on the path.
func serveClaude(stream bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		bedrock := strings.HasPrefix(r.URL.Path, "/model/")
		idHeader, contentType, body := "Request-Id", "application/json", claudeAnswer
		switch counts := strings.Contains(r.URL.Path, "count"); {
		case counts && bedrock:
			body = `{"inputTokens":7}`
		case counts:
			body = `{"input_tokens":7}`
		case stream && bedrock:
			contentType, body = eventstream.ContentType, asFrames(claudeEvents...)
		case stream:
			contentType, body = "text/event-stream", asEvents(claudeEvents...)
		}
		if bedrock {
			idHeader = "X-Amzn-Requestid"
		}
		w.Header().Set(idHeader, "request-1")
		w.Header().Set("Content-Type", contentType)
		_, _ = io.WriteString(w, body)
	}
}

func sameJSON(a, b string) bool {
	var x, y any
	return json.Unmarshal([]byte(a), &x) == nil && json.Unmarshal([]byte(b), &y) == nil && reflect.DeepEqual(x, y)
}

func saltedDigest(w *httptest.ResponseRecorder, body string) nhi.Digest {
	salt, _ := hex.DecodeString(w.Header().Get("Creto-Salt"))
	return sha256.Sum256(append(salt, body...))
}

// claudeRequest is a Messages request in the envelope of anthropic, bedrock or vertex.
func claudeRequest(envelope, prefix, model string, stream bool) (path, body, betaHeader string) {
	const beta = "context-1m-2025-08-07"
	body = claudePrompt + `,"max_tokens":100`
	if stream && envelope != "bedrock" {
		body += `,"stream":true`
	}
	switch envelope {
	case "bedrock":
		path = "/model/" + strings.ReplaceAll(model, ":", "%3A") + map[bool]string{false: "/invoke", true: "/invoke-with-response-stream"}[stream]
		return path, `{"anthropic_version":"bedrock-2023-05-31","anthropic_beta":["` + beta + `"],` + body + "}", ""
	case "vertex":
		path = prefix + model + map[bool]string{false: ":rawPredict", true: ":streamRawPredict"}[stream]
		return path, `{"anthropic_version":"vertex-2023-10-16",` + body + "}", beta
	}
	return "/v1/messages", `{"model":"` + model + `",` + body + "}", beta
}

func TestAnyMessagesRouteReachesAnyDeployment(t *testing.T) {
	models := map[string]string{"anthropic": claudeName, "bedrock": bedrockID, "vertex": vertexID}
	for _, stream := range []bool{false, true} {
		h := newHarness(t, claudeDeployments, claudeModels, serveClaude(stream))
		for from := range models {
			for to, model := range models {
				name := fmt.Sprintf("%s to %s, stream %t", from, to, stream)
				path, body, beta := claudeRequest(from, callersModels, to, stream)
				w := h.call(path, body, "Anthropic-Beta", beta)
				want := claudeAnswer
				if stream && from == "bedrock" {
					want = asFrames(claudeEvents...)
				} else if stream {
					want = asEvents(claudeEvents...)
				}
				if w.Code != http.StatusOK || w.Body.String() != want {
					t.Fatalf("%s: got %d %q, want %q", name, w.Code, w.Body, want)
				}
				if framed := w.Header().Get("Content-Type") == eventstream.ContentType; framed != (stream && from == "bedrock") ||
					w.Header().Get("Request-Id") != "request-1" || from == "bedrock" && w.Header().Get("X-Amzn-Requestid") != "request-1" {
					t.Errorf("%s: got header %v", name, w.Header())
				}
				wantPath, wantBody, wantBeta := claudeRequest(to, vertexModels, model, stream)
				if got := h.received[0]; got.uri != wantPath || !sameJSON(got.body, wantBody) || got.header.Get("Anthropic-Beta") != wantBeta ||
					(got.header.Get("Anthropic-Version") == "2023-06-01") != (to == "anthropic") {
					t.Errorf("%s: the provider got %v, want %s %s", name, got, wantPath, wantBody)
				}
				if s := h.settled[0]; s.Cost != 12 || s.RequestID != "request-1" || s.Prompt != saltedDigest(w, body) || s.Response != saltedDigest(w, want) {
					t.Errorf("%s: got settlement %+v", name, s)
				}
			}
		}
	}
}

func TestAnyCountRouteReachesAnyDeployment(t *testing.T) {
	h := newHarness(t, claudeDeployments, claudeModels, serveClaude(false))
	invoke := `{` + claudePrompt + `,"anthropic_version":"bedrock-2023-05-31","max_tokens":1024}`
	bedrockBody := `{"input":{"invokeModel":{"body":"` + base64.StdEncoding.EncodeToString([]byte(invoke)) + `"}}}`
	request := func(envelope, prefix, model string) (path, body, answer string) {
		switch envelope {
		case "bedrock":
			return "/model/" + strings.ReplaceAll(model, ":", "%3A") + "/count-tokens", bedrockBody, `{"inputTokens":7}`
		case "vertex":
			return prefix + "count-tokens:rawPredict", `{"anthropic_version":"vertex-2023-10-16","model":"` + model + `",` + claudePrompt + "}", `{"input_tokens":7}`
		}
		return "/v1/messages/count_tokens", `{"model":"` + model + `",` + claudePrompt + "}", `{"input_tokens":7}`
	}
	models := map[string]string{"anthropic": claudeName, "bedrock": bedrockID, "vertex": vertexID}
	for from := range models {
		for to, model := range models {
			path, body, want := request(from, callersModels, to)
			if w := h.call(path, body); w.Body.String() != want || h.settled[0].Response != saltedDigest(w, want) {
				t.Fatalf("%s to %s: got %d %s", from, to, w.Code, w.Body)
			}
			if path, body, _ = request(to, vertexModels, model); h.received[0].uri != path || !sameJSON(h.received[0].body, body) {
				t.Errorf("%s to %s: the provider got %v, want %s %s", from, to, h.received[0], path, body)
			}
		}
	}
}

func bedrockFails(status int, name string, others http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/model/") {
			others(w, r)
			return
		}
		w.Header().Set("X-Amzn-Errortype", name+":http://internal.amazon.com/")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"message":"No, %s."}`, providerKey)
	}
}

func TestAliasFallsBackAcrossCloudsWithinRegions(t *testing.T) {
	for _, c := range []struct {
		status int
		name   string
		held   bool
	}{
		{429, "ThrottlingException", false}, {503, "ServiceUnavailableException", false}, {403, "AccessDeniedException", false},
		{400, "ServiceQuotaExceededException", false}, {424, "ModelErrorException", true}, {408, "ModelTimeoutException", true},
	} {
		h := newHarness(t, claudeDeployments, claudeModels, bedrockFails(c.status, c.name, serveClaude(true)))
		h.deniedRegion = "europe-west1"
		path, body, _ := claudeRequest("bedrock", "", "claude-haiku-4-5", true)
		w := h.call(path, body)
		if w.Body.String() != asFrames(claudeEvents...) || w.Header().Get("Creto-Deployment") != "vertex" || w.Header().Get("X-Amzn-Errortype") != "" {
			t.Fatalf("%s: got %d %v %q", c.name, w.Code, w.Header(), w.Body)
		}
		if h.dropProbes(); len(h.received) != 2 || h.received[1].uri != vertexModels+vertexID+":streamRawPredict" {
			t.Errorf("%s: the providers got %v", c.name, h.received)
		}
		if len(h.settled) != 2 || h.settled[0].Unresolved != c.held || h.settled[0].Cost != 0 || h.settled[1].Cost != 12 {
			t.Errorf("%s: got settlements %+v and %+v", c.name, h.settled[0], h.settled[1])
		}
	}
}

// expiringSource has a credential for a number of fetches.
type expiringSource struct{ left int }

func (s *expiringSource) Get(context.Context) (cloudauth.Credential, error) {
	if s.left--; s.left < 0 {
		return nil, errors.New("no token for " + providerKey)
	}
	return cloudauth.Key(providerKey), nil
}

func TestMissingCredentialsHoldAndSendNothing(t *testing.T) {
	for fetches := range 2 { // the second case expires during the reservation
		h := newHarness(t, claudeDeployments, claudeModels, serveClaude(false))
		d := h.router.Load().named["bedrock"][0].deployment
		d.Credentials, d.source = cloudauth.AWS, &expiringSource{fetches}
		path, body, _ := claudeRequest("anthropic", "", "claude-haiku-4-5", false)
		if w := h.call(path, body); w.Code != http.StatusOK || len(h.received) != 1 || len(h.reserved) != 1+fetches || h.settled[0].Unresolved {
			t.Errorf("got %d %s after %d requests and %d reservations", w.Code, w.Body, len(h.received), len(h.reserved))
		}
		path, body, _ = claudeRequest("anthropic", "", "bedrock", false)
		if w := h.call(path, body); w.Code != http.StatusServiceUnavailable || len(h.received)+len(h.reserved) > 0 {
			t.Errorf("got %d %s after %d requests and %d reservations", w.Code, w.Body, len(h.received), len(h.reserved))
		}
	}
}

func TestProviderErrorsHaveTheCallersShape(t *testing.T) {
	h := newHarness(t, claudeDeployments, claudeModels, bedrockFails(400, "ValidationException", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/messages" {
			w.WriteHeader(529)
			fmt.Fprint(w, `{"type":"error","error":{"type":"overloaded_error","message":"Busy."}}`)
			return
		}
		w.WriteHeader(429)
		fmt.Fprint(w, `[{"error":{"code":429,"message":"Quota.","status":"RESOURCE_EXHAUSTED"}}]`)
	}))
	for _, c := range []struct {
		from, to        string
		status          int
		exception, body string
	}{
		{"anthropic", "bedrock", 400, "ValidationException", `{"type":"error","error":{"type":"invalid_request_error","message":"No, [redacted]."}}`},
		{"bedrock", "bedrock", 400, "ValidationException", `{"message":"No, [redacted]."}`},
		{"anthropic", "vertex", 429, "", `{"type":"error","error":{"type":"rate_limit_error","message":"Quota."}}`},
		{"bedrock", "vertex", 429, "ThrottlingException", `{"message":"Quota."}`},
		{"bedrock", "anthropic", 503, "ServiceUnavailableException", `{"message":"Busy."}`},
	} {
		path, body, _ := claudeRequest(c.from, callersModels, c.to, true)
		w := h.call(path, body)
		exception, _, _ := strings.Cut(w.Header().Get("X-Amzn-Errortype"), ":")
		if w.Code != c.status || exception != c.exception || w.Body.String() != c.body || h.settled[0].Unresolved {
			t.Errorf("%s to %s: got %d %s %s", c.from, c.to, w.Code, exception, w.Body)
		}
	}
}

func TestOnlyGoogleWaivesInternalErrors(t *testing.T) {
	for to, held := range map[string]bool{"anthropic": true, "bedrock": true, "vertex": false} {
		h := newHarness(t, claudeDeployments, claudeModels, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
		path, body, _ := claudeRequest("anthropic", "", to, false)
		if h.call(path, body); h.settled[0].Unresolved != held {
			t.Errorf("%s: got %+v", to, h.settled[0])
		}
	}
}

func TestRejectedGeminiKeyIsNotTheCallersFault(t *testing.T) {
	h := newHarness(t, "deployments: [{name: a, ENDPOINT, platform: gemini}]", []string{"gemini-3"}, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"error":{"code":400,"message":"API key not valid.","status":"INVALID_ARGUMENT","details":[{"reason":"API_KEY_INVALID"}]}}`)
	})
	if w := h.call("/v1beta/models/gemini-3:generateContent", `{"contents":[{"parts":[{"text":"Hi"}]}]}`); !strings.Contains(w.Body.String(), "Its operator must check") {
		t.Errorf("got %d %s", w.Code, w.Body)
	}
}

func TestGatewayCountsAPromptInTheEnvelope(t *testing.T) {
	h := newHarness(t, claudeDeployments, claudeModels, serveClaude(true))
	path, body, _ := claudeRequest("anthropic", "", "bedrock", true)
	request, err := wire.Parse(wire.Messages, []byte(body))
	check(t, err)
	x := &exchange{r: httptest.NewRequest(http.MethodPost, path, nil), api: wire.Messages, caller: new(caller), request: request}
	for _, name := range []string{"bedrock", "vertex"} {
		if n, _ := h.countPrompt(t.Context(), x, h.router.Load().named[name][0].target, wire.Limits{}); n != 7 {
			t.Errorf("%s: got %d tokens, want 7", name, n)
		}
	}
}

func TestFailedBedrockStreamStaysHeld(t *testing.T) {
	begun, throttled := claudeEvents[:2], asFrame(eventstream.Exception, "throttlingException", `{"message":"Slow down."}`)
	const brokeOff = `upstream_error: The response of deployment \"bedrock\" broke off.`
	last := asFrames(claudeEvents[2])
	for name, c := range map[string]struct{ rest, errorType, exception, message string }{
		"exception":    {throttled, "rate_limit_error", "throttlingException", "Slow down."},
		"early end":    {"", "api_error", "internalServerException", brokeOff},
		"cut frame":    {last[:20], "api_error", "internalServerException", brokeOff},
		"bad checksum": {last[:len(last)-4] + "abcd", "api_error", "internalServerException", brokeOff},
		"bad chunk":    {asFrames("not JSON"), "api_error", "internalServerException", brokeOff},
	} {
		provider := func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", eventstream.ContentType)
			fmt.Fprint(w, asFrames(begun...), c.rest)
		}
		h := newHarness(t, claudeDeployments, claudeModels, provider)
		path, body, _ := claudeRequest("anthropic", "", "bedrock", true)
		got := h.call(path, body).Body.String()
		if rest, ok := strings.CutPrefix(got, asEvents(begun...)+"event: error\n"); !ok || !strings.Contains(rest, c.errorType) ||
			!strings.Contains(rest, c.message) || strings.Count(rest, "data:") != 1 || !h.settled[0].Unresolved {
			t.Errorf("%s: got %q and %+v", name, got, h.settled[0])
		}
		h = newHarness(t, claudeDeployments, claudeModels, provider) // the first one has paused the model
		path, body, _ = claudeRequest("bedrock", "", "bedrock", true)
		w, want := h.call(path, body), asFrames(begun...)+asFrame(eventstream.Exception, c.exception, `{"message":"`+c.message+`"}`)
		if s := h.settled[0]; w.Body.String() != want || !s.Unresolved || s.Response != saltedDigest(w, want) {
			t.Errorf("%s: got %q and %+v, want %q", name, w.Body, s, want)
		}
	}
}

func TestRefusalsOnCloudRoutes(t *testing.T) {
	h := newHarness(t, claudeDeployments, claudeModels, serveClaude(false))
	invoke, body, _ := claudeRequest("bedrock", "", "bedrock", false)
	for _, c := range []struct {
		path, body string
		header     []string
		want       string
	}{
		{invoke, body, []string{"Authorization", "AWS4-HMAC-SHA256 Credential=AKID"}, "Set AWS_BEARER_TOKEN_BEDROCK"},
		{invoke, body, []string{"Authorization", "Bearer creto-access-abc"}, "only at its MCP server"},
		{invoke, body, []string{"X-Amzn-Bedrock-GuardrailIdentifier", "g"}, "cannot apply a guardrail"},
		{invoke, `{"prompt":"Hi","max_gen_len":5}`, nil, "Use Converse"},
		{invoke, `{"anthropic_version":"a","anthropic_version":"b"}`, nil, "duplicate key"},
		{invoke, `{"anthropic_version":"a\r\nb: c"}`, nil, "anthropic_version must be"},
		{invoke, `{"anthropic_version":"a","anthropic_beta":"b"}`, nil, "must be a list"},
		{invoke, `{"anthropic_version":"a","anthropic_beta":["b\r\nc: d"]}`, nil, "beta flag can have only"},
		{"/model/bedrock/count-tokens", `{"input":{"invokeModel":{"body":"?"}}}`, nil, "Base64"},
		{"/model/other/invoke", body, nil, "No deployment serves"},
		{"/model/bedrock/async-invoke", body, nil, "/model/ID/{converse,"},
		{"/v1beta/models/gemini-3:predictLongRunning", "{}", nil, `"NOT_FOUND"`},
		{"/v1beta/models/vertex:generateContent", `{"contents":[{"parts":[{"text":"Hi"}]}]}`, nil, "No deployment serves"},
		{"/v1beta/models/gemini-3:streamGenerateContent", `{"contents":[{"parts":[{"text":"Hi"}]}]}`, nil, "alt=sse"},
	} {
		w := h.call(c.path, c.body, c.header...)
		if w.Code/100 != 4 || !strings.Contains(w.Body.String(), c.want) || len(h.received)+len(h.reserved) > 0 ||
			(w.Header().Get("X-Amzn-Errortype") != "") != strings.HasPrefix(c.path, "/model/") {
			t.Errorf("%s %s: got %d %v %s, want %q", c.path, c.body, w.Code, w.Header(), w.Body, c.want)
		}
	}
	w := httptest.NewRecorder()
	if h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/inference-profiles?type=SYSTEM_DEFINED", nil)); w.Body.String() != `{"inferenceProfileSummaries":[]}` {
		t.Errorf("got %d %s", w.Code, w.Body)
	}
}

func TestNativeRoutes(t *testing.T) {
	const (
		gemini   = `{"contents":[{"role":"user","parts":[{"text":"Hi"}]}]}`
		converse = `{"messages":[{"role":"user","content":[{"text":"Hi"}]}]}`
		global   = "/projects/ours/locations/global/publishers/google/models/gemini-3"
	)
	h := newHarness(t, `
deployments:
  - {name: developer, ENDPOINT, platform: gemini, model: gemini-3}
  - {name: vertex, ENDPOINT, platform: vertex, project: ours, region: global, model: gemini-3}
  - {name: bedrock, ENDPOINT, platform: bedrock, region: us-east-1}
`, []string{"gemini-3", "amazon.nova-pro-v1:0"}, func(w http.ResponseWriter, r *http.Request) {
		const answer = `{"candidates":[{"content":{"parts":[{"text":"Hi"}]},"finishReason":"STOP"}],"usageMetadata":{"promptTokenCount":7,"candidatesTokenCount":5,"totalTokenCount":12}}`
		const usage = `"usage":{"inputTokens":7,"outputTokens":5,"totalTokens":12}`
		switch path := r.URL.Path; {
		case strings.HasSuffix(path, "/converse"):
			fmt.Fprint(w, `{"output":{"message":{"role":"assistant","content":[{"text":"Hi"}]}},"stopReason":"end_turn",`+usage+"}")
		case strings.HasSuffix(path, "/converse-stream"):
			w.Header().Set("Content-Type", eventstream.ContentType)
			fmt.Fprint(w, asFrame(eventstream.Event, "messageStop", `{"stopReason":"end_turn"}`), asFrame(eventstream.Event, "metadata", "{"+usage+"}"))
		case r.URL.Query().Has("alt"):
			fmt.Fprint(w, "data: "+answer+"\r\n\r\n")
		default:
			fmt.Fprint(w, answer)
		}
	})
	for _, c := range []struct {
		path, body, want string
		cost             uint64
	}{
		{"/v1beta/models/developer:generateContent?fields=candidates", gemini, "/v1beta/models/gemini-3:generateContent", 12},
		{"/v1beta1/projects/p/locations/global/publishers/google/models/developer:streamGenerateContent?alt=sse", gemini, "/v1beta/models/gemini-3:streamGenerateContent?alt=sse", 12},
		{"/v1beta/models/vertex:generateContent", gemini, "/v1beta1" + global + ":generateContent", 12},
		{"/v1/publishers/google/models/vertex:countTokens", gemini, "/v1" + global + ":countTokens", 0},
		{"/model/amazon.nova-pro-v1:0/converse", converse, "/model/amazon.nova-pro-v1%3A0/converse", 12},
		{"/model/amazon.nova-pro-v1%3A0/converse-stream", converse, "/model/amazon.nova-pro-v1%3A0/converse-stream", 12},
		{"/model/amazon.nova-pro-v1%3A0/count-tokens", `{"input":{"converse":` + converse + "}}", "/model/amazon.nova-pro-v1%3A0/count-tokens", 0},
	} {
		w := h.call(c.path, c.body, "Authorization", "Bearer another", "X-Goog-Api-Key", agentKey, "X-Goog-User-Project", "theirs")
		if w.Code != http.StatusOK {
			t.Errorf("%s: got %d %s", c.path, w.Code, w.Body)
		} else if got, s := h.received[0], h.settled[0]; got.uri != c.want || got.header.Get("X-Goog-User-Project") != "" || !strings.Contains(fmt.Sprint(got.header), providerKey) ||
			s.Cost != c.cost || s.Unresolved || s.Response != saltedDigest(w, w.Body.String()) {
			t.Errorf("%s: the provider got %v, and the ledger %+v", c.path, got, s)
		}
	}
}

func TestCloudModelIDsFindTheirDeployments(t *testing.T) {
	deployments := map[rune]string{
		'a': "{name: anthropic, url: 'http://a', provider: anthropic}",
		'b': "{name: bedrock, url: 'http://a', platform: bedrock, region: us-east-1}",
		'e': "{name: europe, url: 'http://a', platform: bedrock, region: eu-west-1}",
		'v': "{name: vertex, url: 'http://a', platform: vertex, project: p, region: global}",
		'n': "{name: named, url: 'http://a', model: claude-haiku-4-5}",
	}
	const arn = "arn:aws:bedrock:us-east-1:123456789012:inference-profile/us." + bedrockID
	for _, c := range []struct {
		deployments string
		api         wire.API
		cloudRoute  bool
		model, want string
	}{
		{"abvn", wire.Messages, true, "us." + bedrockID, "bedrock us." + bedrockID},
		{"abvn", wire.Messages, false, arn, "bedrock " + arn},
		{"b", wire.Messages, true, strings.Replace(arn, "us-east-1", "eu-west-1", 1), ""},
		{"be", wire.Converse, true, "eu." + bedrockID, "europe eu." + bedrockID},
		{"eb", wire.Messages, true, "us." + bedrockID, "bedrock us." + bedrockID},
		{"eb", wire.Messages, true, "global." + bedrockID, "europe global." + bedrockID + " bedrock global." + bedrockID},
		{"abvn", wire.Messages, true, "eu." + bedrockID, ""},
		{"abvn", wire.Messages, true, vertexID, "vertex " + vertexID},
		{"avn", wire.Messages, true, "us." + bedrockID, "named claude-haiku-4-5"},
		{"av", wire.Messages, true, bedrockID, "anthropic " + claudeName + " vertex " + vertexID},
		{"an", wire.Messages, false, bedrockID, "anthropic " + bedrockID},
		{"bv", wire.Messages, false, claudeName, "vertex " + vertexID},
		{"bv", wire.Messages, false, "gpt-5.1", ""},
		{"bv", wire.Messages, true, "amazon.nova-pro-v1:0", ""},
		{"bv", wire.Messages, false, "gemini-3", ""},
		{"bv", wire.Messages, false, "claude-x/../../../../../../other", ""},
		{"bv", wire.Messages, false, "claude-x:predict?a=", ""},
		{"bv", wire.Converse, true, "amazon.nova-pro-v1:0", "bedrock amazon.nova-pro-v1:0"},
		{"bv", wire.Converse, true, "..", ""},
		{"bv", wire.GenerateContent, false, "gemini-3", "vertex gemini-3"},
		{"bv", wire.GenerateContent, false, vertexID, ""},
	} {
		settings := "deployments:\n"
		for _, letter := range c.deployments {
			settings += "  - " + deployments[letter] + "\n"
		}
		config, err := loadConfig(t, settings)
		check(t, err)
		r, err := newRouter(config)
		check(t, err)
		var got []string
		for _, m := range r.members(c.api, c.model, c.cloudRoute) {
			got = append(got, m.Name, m.model)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s for %s on %s: got %q, want %q", c.model, c.api, c.deployments, got, c.want)
		}
	}
}

func TestCallersCannotSelectGooglesBillingOptions(t *testing.T) {
	const models = "/v1beta1/projects/ours/locations/global/publishers/google/models/"
	h := newHarness(t, claudeDeployments[:strings.Index(claudeDeployments, "aliases:")]+
		"  - {name: gemini, ENDPOINT, platform: vertex, project: ours, region: global, model: gemini-3}\n",
		[]string{vertexID, "gemini-3"}, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) })
	claudePath, claudeBody, _ := claudeRequest("vertex", callersModels, "vertex", false)
	for _, c := range []struct{ path, body, want string }{
		{claudePath, claudeBody, vertexModels + vertexID + ":rawPredict"},
		{"/v1beta/models/gemini:generateContent", `{"contents":[{"parts":[{"text":"Hi"}]}]}`, models + "gemini-3:generateContent"},
	} {
		w := h.call(c.path+"?key=theirs&$userProject=theirs&api-version=theirs", c.body,
			"X-Goog-User-Project", "theirs", "X-Goog-Request-Params", "theirs")
		if len(h.received) != 1 || h.received[0].uri != c.want || strings.Contains(fmt.Sprint(h.received[0]), "theirs") {
			t.Errorf("%s: got %d %s, and the provider got %v", c.path, w.Code, w.Body, h.received)
		}
	}
}
