package gateway

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/pricebook/litellm"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
)

const (
	geminiPrompt = `"contents":[{"parts":[{"text":"Hi"}]}]`
	invokeBody   = `{"anthropic_version":"bedrock-2023-05-31","max_tokens":9,` + claudePrompt + "}"
	vertexBody   = `{"anthropic_version":"vertex-2023-10-16","max_tokens":9,` + claudePrompt + "}"
)

// choiceBook charges 10 for an input token, 5 in the flex tier and 20 in the priority tier.
func choiceBook(t *testing.T) *book {
	t.Helper()
	const (
		plain = `"input_cost_per_token": 10e-9, "output_cost_per_token": 0`
		tiers = plain + `, "input_cost_per_token_flex": 5e-9, "input_cost_per_token_priority": 20e-9`
	)
	prices, _, err := litellm.Convert([]byte(`{
		"vertex_ai/gemini-3": {`+tiers+`}, "vertex_ai/gemini-2": {`+plain+`}, "vertex_ai/`+vertexID+`": {`+plain+`},
		"us.`+bedrockID+`": {`+tiers+`}, "eu.`+bedrockID+`": {`+plain+`}, "`+claudeName+`": {`+plain+`},
		"gpt-4o": {`+plain+`}, "gpt-6": {`+plain+`},
		"gpt-5.5": {`+tiers+`, "regional_processing_uplift_multiplier_eu": 1.1,
			"regional_processing_uplift_multiplier_us": 1.2, "fedramp_uplift_multiplier": 1.3}}`), "list", time.Unix(0, 0))
	check(t, err)
	return &book{Book: prices, hash: nhi.Digest{1}, rates: map[string]rates{}}
}

// choiceHarness has one deployment for each entry. Its provider counts 7 input tokens, and reports the
// tier of the request's header.
func choiceHarness(t *testing.T, aliases string, deployments ...string) *harness {
	t.Helper()
	settings := "deployments:\n"
	for i, d := range deployments {
		settings += fmt.Sprintf("  - {name: d%d, ENDPOINT, %s}\n", i, d)
	}
	h := newHarness(t, settings+aliases, []string{"unused"}, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, ":generateContent"):
			traffic := strings.TrimSuffix("ON_DEMAND_"+strings.ToUpper(r.Header.Get(vertexTierHeader)), "_")
			fmt.Fprintf(w, `{"candidates":[{"finishReason":"STOP"}],"usageMetadata":{"promptTokenCount":7,"totalTokenCount":7,"trafficType":%q}}`, traffic)
		default:
			w.Header().Set(bedrockTierHeader, cmp.Or(r.Header.Get("X-Claude-Code-Test-Served"), r.Header.Get(bedrockTierHeader)))
			serveClaude(strings.HasSuffix(r.URL.Path, "stream"))(w, r)
		}
	})
	h.books.current.Store(choiceBook(t))
	return h
}

func TestTierHeadersAreHonored(t *testing.T) {
	const (
		gemini, prompt = "/v1/models/gemini-3:generateContent", "{" + geminiPrompt + "}"
		invoke         = "/model/us." + bedrockID + "/invoke"
	)
	h := choiceHarness(t, "", "platform: vertex, project: p, region: global", "platform: bedrock, region: us-east-1")
	for _, c := range []struct {
		path, body     string
		header         []string
		sent           string // the tier headers at the provider
		reserved, paid uint64 // for an input token
		refusal        string
	}{
		{path: gemini, body: prompt, reserved: 10, paid: 10},
		{path: gemini, body: prompt, header: []string{vertexTierHeader, "flex"}, sent: "flex", reserved: 10, paid: 5},
		{path: gemini, body: prompt, header: []string{vertexTierHeader, "Priority", vertexCapacityHeader, "shared"}, sent: "priority shared", reserved: 20, paid: 20},
		{path: gemini, body: `{"serviceTier":"flex",` + geminiPrompt + "}", sent: "flex", reserved: 10, paid: 5},
		{path: invoke, body: invokeBody, header: []string{bedrockTierHeader, "priority"}, sent: "priority", reserved: 20, paid: 20},
		{path: invoke + "-with-response-stream", body: invokeBody, header: []string{bedrockTierHeader, "flex"}, sent: "flex", reserved: 10, paid: 5},
		{path: invoke, body: invokeBody, header: []string{bedrockTierHeader, "priority", "X-Claude-Code-Test-Served", "default"}, sent: "priority", reserved: 20, paid: 10},
		{path: invoke, body: invokeBody, header: []string{bedrockTierHeader, "reserved"}, sent: "reserved", reserved: 10, paid: 10},
		{path: gemini, body: prompt, header: []string{vertexTierHeader, "offpeak"}, refusal: `no price for service_tier \"offpeak\"`},
		{path: "/v1/models/gemini-2:generateContent", body: prompt, header: []string{vertexTierHeader, "priority"}, refusal: "model_not_priced"},
		{path: gemini, body: prompt, header: []string{vertexTierHeader, "flex, priority"}, refusal: "must name one service tier"},
		{path: gemini, body: `{"serviceTier":"priority",` + geminiPrompt + "}", header: []string{vertexTierHeader, "flex"}, refusal: "agree with the body"},
	} {
		w := h.call(c.path, c.body, c.header...)
		if c.refusal != "" {
			if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), c.refusal) || len(h.reserved) > 0 {
				t.Errorf("%+v: got %d %s and %d reservations", c, w.Code, w.Body, len(h.reserved))
			}
			continue
		}
		if w.Code != http.StatusOK || len(h.settled) != 1 {
			t.Fatalf("%+v: got %d %s", c, w.Code, w.Body)
		}
		header, r := h.received[0].header, h.reserved[0]
		sent := strings.TrimSpace(header.Get(vertexTierHeader) + header.Get(bedrockTierHeader) + " " + header.Get(vertexCapacityHeader))
		if reserved := r.MaxCost / r.Bounds["llm_tokens_input"]; sent != c.sent || reserved != c.reserved || h.settled[0].Cost != 7*c.paid {
			t.Errorf("%+v: sent %q, reserved %d for a token and charged %d", c, sent, reserved, h.settled[0].Cost)
		}
	}
}

func TestFallbackDoesNotDropTheHeaderTier(t *testing.T) {
	h := newHarness(t, `
deployments:
  - {name: a, ENDPOINT, platform: bedrock, region: us-east-1, model: 'us.`+bedrockID+`'}
  - {name: b, ENDPOINT, model: `+claudeName+`}
aliases: [{name: claude, deployments: [{name: a}, {name: b}]}]
`, []string{"unused"}, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/invoke") {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		serveClaude(false)(w, r)
	})
	h.books.current.Store(choiceBook(t))
	w := h.call("/model/claude/invoke", invokeBody, bedrockTierHeader, "flex")
	if w.Code != http.StatusTooManyRequests || len(h.received) != 1 || h.received[0].header.Get(bedrockTierHeader) != "flex" {
		t.Errorf("got %d %s after %v, want no attempt without the tier", w.Code, w.Body, h.received)
	}
}

func TestDroppedChoiceIsRefused(t *testing.T) {
	const (
		anthropic = "model: " + claudeName
		bedrock   = "platform: bedrock, region: us-east-1, model: 'us." + bedrockID + "'"
		messages  = `{"model":"d0","max_tokens":9,` + claudePrompt + "}"
	)
	type request struct{ path, body, header, value, want string }
	for deployment, requests := range map[string][]request{
		anthropic: {
			{header: vertexTierHeader, value: "flex", want: vertexTierHeader},
			{header: vertexCapacityHeader, value: "dedicated", want: vertexCapacityHeader},
			{header: bedrockTierHeader, value: "flex", want: bedrockTierHeader},
			{header: "x-policy-id", value: "strict", want: "X-Policy-Id"},
			{header: "x-ms-spillover-deployment", value: "other", want: "X-Ms-Spillover-Deployment"},
			{header: "x-openai-fedramp", value: "true", want: "X-Openai-Fedramp"},
			{header: residencyHeader, value: "us", want: residencyHeader},
			{path: "/v1/messages?service_tier=flex", want: "query parameter"},
			{path: "/model/eu." + bedrockID + "/invoke", body: invokeBody, want: "eu."},
			{path: strings.Replace(callersModels, "global", "asia-east1", 1) + vertexID + ":rawPredict", body: vertexBody, want: "asia-east1"},
			{body: `{"speed":"fast",` + messages[1:], want: "speed"},
			{body: `{"service_tier":"priority",` + messages[1:], want: "service_tier"},
		},
		bedrock + ", beta_flags: [-dangerous-tool-use-2026-09-03]": {
			{header: "X-Amzn-Bedrock-PerformanceConfig-Latency", value: "optimized", want: "Latency"},
			{header: "X-Amzn-Bedrock-GuardrailIdentifier", value: "g", want: "Guardrailidentifier"},
			{header: "X-Amzn-Bedrock-Trace", value: "ENABLED", want: "Trace"},
			{header: "Anthropic-Beta", value: "oauth-2025-04-20,evaluate-safeguards-2026-11-21", want: "evaluate-safeguards"},
			{header: "Anthropic-Beta", value: "dangerous-tool-use-2026-09-03", want: "dangerous-tool-use"},
		},
	} {
		h := choiceHarness(t, "", deployment)
		for _, c := range requests {
			path, body, header := cmp.Or(c.path, "/v1/messages"), cmp.Or(c.body, messages), cmp.Or(c.header, "Accept")
			if w := h.call(path, body, header, c.value); w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), c.want) || len(h.reserved) > 0 {
				t.Errorf("%+v: got %d %s and %d reservations", c, w.Code, w.Body, len(h.reserved))
			}
		}
	}
}

func TestDefaultsOfClientsAreNotRefused(t *testing.T) {
	h := choiceHarness(t, "", "platform: vertex, project: p, region: europe-west1, allow_fields: [speed]")
	header := []string{
		"Anthropic-Beta", "claude-code-20250219,mid-conversation-tool-changes-2026-07-01,effort-2025-11-24,dangerous-tool-use-2026-09-03,afk-mode-2026-01-31",
		"Anthropic-Dangerous-Direct-Browser-Access", "true", "Anthropic-Routing-Hint", "a", "X-Codex-Routing-Hint", "model=m",
		"Openai-Organization", "o", "X-Goog-User-Project", "p", "X-Goog-Api-Client", "genai", "Priority", "u=1", "Cloudfront-Viewer-Country-Region", "CA",
		"X-Amzn-Bedrock-Accept", "*/*", "X-Amzn-Bedrock-Trace", "DISABLED", bedrockTierHeader, "default",
	}
	at := func(location string) string {
		return strings.Replace(callersModels, "global", location, 1) + vertexID + ":rawPredict"
	}
	for path, body := range map[string]string{
		at("global"): vertexBody, at("eu"): vertexBody, at("europe-west1"): `{"speed":"fast",` + vertexBody[1:],
		"/model/us." + bedrockID + "/invoke": invokeBody, "/model/eu." + bedrockID + "/invoke": invokeBody,
	} {
		if w := h.call(path, body, header...); w.Code != http.StatusOK {
			t.Errorf("%s: got %d %s", path, w.Code, w.Body)
		}
	}
	w := h.call("/v1/messages?beta=true", `{"model":"`+claudeName+`","max_tokens":9,`+claudePrompt+"}", header...)
	const want = "claude-code-20250219,mid-conversation-tool-changes-2026-07-01,dangerous-tool-use-2026-09-03"
	if w.Code != http.StatusOK || h.received[0].header.Get("Anthropic-Beta") != want {
		t.Errorf("got %d and the requests %v, want the flags %s", w.Code, h.received, want)
	}
}

func TestAliasFallsBackToTheCallersLocation(t *testing.T) {
	const vertex = "platform: vertex, project: p, model: '" + vertexID + "', region: "
	h := choiceHarness(t, "aliases: [{name: claude, deployments: [{name: d0}, {name: d1}]}]", vertex+"europe-west2", vertex+"europe-west4")
	w := h.call("/v1/projects/p/locations/eu/publishers/anthropic/models/claude:rawPredict", vertexBody)
	if w.Code != http.StatusOK || len(h.reserved) != 1 || h.reserved[0].Region != "europe-west4" {
		t.Errorf("got %d %s and the reservations %v, want one in europe-west4", w.Code, w.Body, h.reserved)
	}
}

func TestBetaFlagsRemovesFlag(t *testing.T) {
	h := choiceHarness(t, "", "beta_flags: [-a], model: "+claudeName, "beta_flags: [-a], platform: vertex, project: p, region: global, model: '"+vertexID+"'")
	for _, model := range []string{"d0", "d1"} {
		if w := h.call(callersModels+model+":rawPredict", vertexBody, "Anthropic-Beta", "a,b"); w.Code != http.StatusOK || h.received[0].header.Get("Anthropic-Beta") != "b" {
			t.Errorf("%s: got %d and the requests %v, want only the flag b", model, w.Code, h.received)
		}
	}
}

func TestCallRegion(t *testing.T) {
	for _, c := range []struct{ platform, url, region, model, geo, want string }{
		{"bedrock", "", "eu-central-1", "eu." + bedrockID, "", "eu"},
		{"bedrock", "", "eu-west-2", "eu." + bedrockID, "", "eu+eu-west-2"},
		{"bedrock", "", "eu-central-2", "eu." + bedrockID, "", "eu+eu-central-2"},
		{"bedrock", "", "eu-west-2", "arn:aws:bedrock:eu-west-2:1:inference-profile/eu." + bedrockID, "", "eu+eu-west-2"},
		{"bedrock", "", "ap-southeast-2", "au." + bedrockID, "", "au"},
		{"bedrock", "", "ap-southeast-6", "au." + bedrockID, "", "au+ap-southeast-6"},
		{"bedrock", "", "sa-east-1", "latam." + bedrockID, "", "latam+sa-east-1"},
		{"bedrock", "", "us-east-1", "us." + bedrockID, "global", "us"},
		{"", "https://bedrock-runtime.eu-west-2.amazonaws.com/openai/v1", "eu", "eu.openai.gpt-5.5", "", "eu+eu-west-2"},
		{"", "https://api.anthropic.com", "us", claudeName, "", "us"},
		{"", "https://api.anthropic.com", "us", claudeName, "global", "global"},
		{"", "https://api.anthropic.com", "", claudeName, "US", "us"},
		{"", "https://proxy.example", "eu", claudeName, "us", "global"},
		{"", "https://proxy.example", "", claudeName, "us", ""},
		{"", "https://api.openai.com", "", "gpt-5.5", "", ""},
		{"", "https://api.openai.com", "eu", "gpt-5.5", "", "global"},
		{"", "https://eu.api.openai.com", "eu", "gpt-5.5", "", "eu+efta"},
		{"", "https://mtls-us.api.openai.com", "", "gpt-5.5", "", "us"},
		{"", "https://gb.api.openai.com", "uk", "gpt-5.5", "", "global"},
	} {
		d := DeploymentConfig{Name: "d", Platform: c.platform, URL: c.url, Region: c.region, KeyEnv: "KEY", CountTokens: true}
		check(t, d.Complete())
		var field string
		if c.geo != "" {
			field = `"inference_geo":"` + c.geo + `",`
		}
		req, err := wire.Parse(wire.Messages, []byte(`{"model":"m",`+field+claudePrompt+"}"))
		check(t, err)
		to := target{deployment: &deployment{DeploymentConfig: d}, model: c.model}
		if got := to.callRegion(req); got != c.want || to.mayCount(req) != (c.geo != "US") {
			t.Errorf("%+v: got %q, and counting is %t", c, got, to.mayCount(req))
		}
	}
}

func TestOpenAIRegionalPrices(t *testing.T) {
	b := choiceBook(t)
	req, err := wire.Parse(wire.Chat, []byte(`{"model":"m","max_tokens":1,`+claudePrompt+"}"))
	check(t, err)
	for _, c := range []struct {
		host, model    string
		reserved, paid uint64 // the reservation covers the priority tier
		unpriced       bool
	}{
		{"", "gpt-5.5", 20, 10, false},
		{"eu.", "gpt-5.5", 22, 11, false},
		{"jp.", "gpt-5.5", 22, 11, false},
		{"us.", "gpt-5.5", 24, 12, false},
		{"gov.", "gpt-5.5", 26, 13, false},
		{"eu.", "gpt-4o", 10, 10, false},
		{"eu.", "gpt-6", 10, 10, true},
	} {
		to := target{deployment: &deployment{DeploymentConfig: DeploymentConfig{URL: "https://" + c.host + "api.openai.com/v1"}}, model: c.model}
		q, refused := b.quote(to, req, wire.Limits{ContextWindow: 1000})
		if refused != nil {
			t.Fatal(refused)
		}
		u, err := b.bill(to, genai.Call{Tokens: genai.Tokens{Input: 1}})
		check(t, err)
		unpriced := b.unpricedChoices(to, req)
		if rate, _ := money.Units(q.rates.input); rate != c.reserved || u.cost != c.paid || (len(unpriced) > 0) != c.unpriced {
			t.Errorf("%+v: reserved %d and charged %d; unpriced: %v", c, rate, u.cost, unpriced)
		}
	}
}
