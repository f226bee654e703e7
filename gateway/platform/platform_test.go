package platform

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/creto-systems/creto/gateway/wire"
)

var routes = map[string]Route{
	"/model/us.anthropic.claude-v1:0/invoke":                                         {Bedrock, wire.Messages, "us.anthropic.claude-v1:0", false, false},
	"/v1/model/arn%3Aaws%3Aprofile%2Fa/converse-stream":                              {Bedrock, wire.Converse, "arn:aws:profile/a", true, false},
	"/model/arn:aws:profile/a/count-tokens":                                          {Bedrock, wire.ConverseCount, "arn:aws:profile/a", false, false},
	"/projects/p/locations/l/publishers/anthropic/models/c%401:streamRawPredict":     {Vertex, wire.Messages, "c@1", true, false},
	"/v1/projects/p/locations/l/publishers/anthropic/models/count-tokens:rawPredict": {Vertex, wire.CountTokens, "", false, false},
	"/v1/models/g:countTokens":                                                       {Gemini, wire.GeminiCount, "g", false, true},
	"/v1/v1beta/models/g%3AgenerateContent":                                          {Gemini, wire.GenerateContent, "g", false, false},

	"/model//invoke": {}, "/model/a%0Ab/invoke": {}, "/model/a%/invoke": {}, "/model/a/other": {}, "/v1/models/g:rawPredict": {},
	"/v1/publishers/anthropic/models/c:generateContent": {}, "/v1/publishers/meta/models/m:rawPredict": {}, "/v1/messages": {},
}

func TestParseRoute(t *testing.T) {
	for path, want := range routes {
		if got, ok := ParseRoute(path); got != want || ok != (want != Route{}) {
			t.Errorf("%s: got %+v, want %+v", path, got, want)
		}
	}
}

// FuzzRoute checks that the model of any route stays one segment of the deployment's URL.
func FuzzRoute(f *testing.F) {
	for path := range routes {
		f.Add(path)
	}
	for _, model := range []string{"..", "%2E", "..%2F..%2Fa", "a%3Fb%23c", "a;b", "a%3Apredict", "%252F", "a+b"} {
		f.Add("/model/" + model + "/invoke")
		f.Add("/v1/publishers/anthropic/models/" + model + ":rawPredict")
		f.Add("/v1beta/models/" + model + ":generateContent")
	}
	f.Fuzz(func(t *testing.T, path string) {
		Describe(path)
		r, ok := ParseRoute(path)
		if !ok || r.Model == "" {
			return
		}
		for _, name := range []Name{Bedrock, Vertex, Gemini} {
			e := Endpoint{Platform: name, Base: &url.URL{Scheme: "https", Host: "host", Path: "/prefix/v1"}, Project: "p", Region: "r"}
			if !e.Wraps(r.API) {
				continue
			}
			c := Call{From: r, API: r.API, Model: "MODEL", Stream: r.Stream}
			before, after, _ := strings.Cut(e.URL(c), c.Model)
			c.Model = r.Model
			address := e.URL(c)
			segment := strings.TrimSuffix(strings.TrimPrefix(address, before), after)
			plain, err := url.PathUnescape(segment)
			if !strings.HasPrefix(before, "https://host/prefix/") || before+segment+after != address || strings.ContainsAny(segment, `/\?#:;`) ||
				err != nil || strings.Trim(plain, ".") == "" {
				t.Fatalf("%q became %s", path, address)
			}
			if u, err := url.Parse(address); err != nil || u.String() != address {
				t.Fatalf("%s does not survive parsing: %v", address, err)
			}
			if e.Accepts(r.API, r.Model) && !r.API.Counts() && plain != r.Model {
				t.Fatalf("model %q became %q", r.Model, plain)
			}
		}
	})
}

// FuzzObject checks that editing an object keeps the bytes of its values.
func FuzzObject(f *testing.F) {
	for _, text := range []string{`{}`, ` { "a" : [ 1.0, "\u00e9<" ] , "\u0062":null } `, `{"a":1,"a":2}`, `{"a":1}{}`, `{"a":1,}`, `{"a"`, `[]`} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		o, ok := parseObject(text)
		if !ok {
			return
		}
		var before, after map[string]json.RawMessage
		if !utf8.Valid(text) || json.Unmarshal(text, &before) != nil || json.Unmarshal(o.encode(), &after) != nil || len(before) != len(o) || len(after) != len(o) {
			t.Fatalf("%q became %q", text, o.encode())
		}
		for name, value := range before {
			if !bytes.Equal(after[name], value) {
				t.Fatalf("%q became %q", text, o.encode())
			}
		}
	})
}

func TestWrapRequest(t *testing.T) {
	const (
		flags = "oauth-2025-04-20, advanced-tool-use-2025-11-20,prompt-caching-scope-2026-01-05,new-1,tool-search-tool-2025-10-19"
		hints = `"diagnostics":{},"system":[{"cache_control":{"type":"ephemeral","scope":"global"}}]`
		body  = `{"model":"m","stream":true,"inference_geo":"us","anthropic_beta":["context-1m-2025-08-07"],` + hints + "}"
		plain = `"system":[{"cache_control":{"type":"ephemeral"}}]`
	)
	for _, c := range []struct {
		from, to                      Name
		version, wantBody, wantHeader string
	}{
		{"", Bedrock, "2023-06-01", `{"inference_geo":"us",` + plain + `,"anthropic_version":"bedrock-2023-05-31","anthropic_beta":["tool-search-tool-2025-10-19","new-1"]}`, ""},
		{Bedrock, Vertex, "2026-10-21", `{"stream":true,"inference_geo":"us",` + plain + `,"anthropic_version":"2026-10-21"}`, "tool-search-tool-2025-10-19,new-1"},
		{Vertex, Vertex, "", `{"stream":true,"inference_geo":"us",` + hints + `,"anthropic_version":"vertex-2023-10-16"}`, strings.ReplaceAll(flags, " ", "")},
	} {
		h := http.Header{"Anthropic-Beta": {flags}, "Anthropic-Version": {c.version}}
		got, err := Endpoint{Platform: c.to, BetaFlags: []string{"new-1"}}.WrapRequest(Call{From: Route{Platform: c.from}, API: wire.Messages, Header: h, Body: []byte(body)})
		if err != nil || string(got) != c.wantBody || h.Get("Anthropic-Beta") != c.wantHeader {
			t.Errorf("%q to %s: got %s, %v and %v", c.from, c.to, got, h, err)
		}
	}
}

func TestBedrockCountsAFoundationModelAboveTheThinkingBudget(t *testing.T) {
	e := Endpoint{Platform: Bedrock, Base: &url.URL{Scheme: "https", Host: "host"}}
	c := Call{API: wire.CountTokens, Model: "eu.anthropic.claude-v1:0", Header: http.Header{}, Body: []byte(`{"thinking":{"budget_tokens":4000}}`)}
	body, err := e.WrapRequest(c)
	var got struct {
		Input struct{ InvokeModel struct{ Body []byte } }
	}
	if err != nil || json.Unmarshal(body, &got) != nil || !bytes.HasSuffix(got.Input.InvokeModel.Body, []byte(`"max_tokens":4001}`)) ||
		e.URL(c) != "https://host/model/anthropic.claude-v1%3A0/count-tokens" {
		t.Errorf("got %s for %s, and %v", got.Input.InvokeModel.Body, e.URL(c), err)
	}
}
