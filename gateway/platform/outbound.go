package platform

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/creto-systems/creto/gateway/eventstream"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

const (
	requestIDHeader = "X-Amzn-Requestid"
	// maxRewritten is the most bytes that are read of an error or a token count.
	maxRewritten = 64 << 10
	// countOutput is the output limit in a token count. Bedrock requires one above the thinking budget.
	countOutput = 1024
)

// Endpoint is where a deployment runs.
type Endpoint struct {
	Platform        Name
	Base            *url.URL
	Project, Region string
	// BetaFlags are flags that the platform accepts besides those that the gateway knows.
	BetaFlags []string
}

// Call is a plain request for a deployment.
type Call struct {
	From   Route // the caller's
	API    wire.API
	Model  string // the deployment's name for it
	Stream bool
	Header http.Header
	Body   []byte
}

// Wraps reports whether the endpoint has an envelope for an API.
func (e Endpoint) Wraps(api wire.API) bool {
	return api.Anthropic() && e.Platform.HostsClaude() || api.Family() == wire.Converse || api.Family() == wire.GenerateContent
}

var versionSuffix = regexp.MustCompile(`(/v1|/v1beta|/v1beta1)?/*$`)

// URL returns the address of a call that the endpoint wraps. The model is always one path segment.
func (e Endpoint) URL(c Call) string {
	model, query := escape(c.Model), e.Base.Query()
	location := "/projects/" + escape(e.Project) + "/locations/" + escape(e.Region)
	var path string
	switch {
	case c.API.Family() == wire.GenerateContent:
		version := "/v1beta"
		if e.Platform == Vertex {
			version = "/v1beta1"
		}
		if c.From.stable {
			version = "/v1"
		}
		if path = version; e.Platform == Vertex {
			path += location + "/publishers/google"
		}
		if path += "/models/" + model + ":" + action(geminiActions, c); c.Stream {
			query.Set("alt", "sse")
		}
	case e.Platform == Vertex && c.API == wire.CountTokens:
		path = "/v1" + location + "/publishers/anthropic/models/" + vertexCounter + ":rawPredict"
	case e.Platform == Vertex && c.API == wire.Messages:
		path = "/v1" + location + "/publishers/anthropic/models/" + model + ":" + action(claudeActions, c)
	case c.API == wire.BedrockEmbeddings:
		path = "/model/" + model + "/invoke"
	case c.API.Counts():
		path = "/model/" + escape(foundationModel(c.Model)) + "/count-tokens"
	default:
		path = "/model/" + model + "/" + action(bedrockActions, c)
	}
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	return e.Base.Scheme + "://" + e.Base.Host + versionSuffix.ReplaceAllString(e.Base.EscapedPath(), "") + path
}

func action(actions map[string]Route, c Call) string {
	for name, r := range actions {
		if r.API == c.API && r.Stream == c.Stream {
			return name
		}
	}
	return ""
}

// escape leaves only unreserved characters and the @ of Vertex AI's versions.
func escape(segment string) string {
	if strings.Trim(segment, ".") == "" {
		return strings.Repeat("%252E", len(segment)) // servers resolve dots, even if they are escaped once
	}
	return strings.NewReplacer("+", "%20", "%40", "@").Replace(url.QueryEscape(segment))
}

// WrapRequest returns the body of a call that the endpoint wraps, and changes c.Header.
func (e Endpoint) WrapRequest(c Call) ([]byte, error) {
	switch {
	case c.API == wire.GeminiCount && e.Platform == Vertex:
		return wire.VertexCountBody(c.Body), nil
	case c.API == wire.GeminiCount:
		return wire.GeminiCountBody(c.Body, c.Model), nil
	case c.API.CloudEmbeddings() && c.API.Family() == wire.GenerateContent:
		return e.embeddingBody(c), nil
	case !c.API.Anthropic():
		return c.Body, nil
	}
	o, ok := parseObject(c.Body)
	if !ok {
		return nil, invalid("The request body must be a JSON object.")
	}
	version := cmp.Or(c.Header.Get("Anthropic-Version"), firstVersion)
	if version == firstVersion {
		version = firstVersionNames[e.Platform]
	}
	o.set("anthropic_version", marshal(version))
	c.Header.Del("Anthropic-Version")
	flags := e.takeFlags(c, &o)

	if e.Platform == Vertex {
		if len(flags) > 0 {
			c.Header.Set("Anthropic-Beta", strings.Join(flags, ","))
		}
		if !c.API.Counts() {
			o.remove("model")
		}
		return o.encode(), nil
	}
	if o.remove("model", "stream"); len(flags) > 0 {
		o.set("anthropic_beta", marshal(flags))
	}
	if !c.API.Counts() {
		return o.encode(), nil
	}
	var budget uint32
	_ = json.Unmarshal(o.child("thinking").get("budget_tokens"), &budget) // Bedrock refuses another type
	o.set("max_tokens", marshal(max(countOutput, uint64(budget)+1)))
	return marshal(map[string]any{"input": map[string]any{"invokeModel": map[string]any{"body": o.encode()}}}), nil
}

// takeFlags removes the beta flags from a call's header and body, and returns those to send.
func (e Endpoint) takeFlags(c Call, body *object) []string {
	body.remove("anthropic_beta") // the reservation saw only the flags of the header
	flags := splitFlags(c.Header.Values("Anthropic-Beta"))
	if c.From.Platform != e.Platform { // a platform's own client knows what it accepts
		flags = e.acceptedFlags(flags)
		removeHints(body, flags)
	}
	c.Header.Del("Anthropic-Beta")
	return flags
}

// embeddingBody removes the caller's model from a request for Google's embeddings. The Developer API
// needs the deployment's in each element of a batch.
func (e Endpoint) embeddingBody(c Call) []byte {
	root, _ := parseObject(c.Body) // package wire has validated it
	root.remove("model")
	var requests []json.RawMessage
	if c.API == wire.BatchEmbedContents && json.Unmarshal(root.get("requests"), &requests) == nil {
		for i := range requests {
			request, _ := parseObject(requests[i])
			if request.remove("model"); e.Platform != Vertex {
				request.set("model", marshal("models/"+strings.TrimPrefix(c.Model, "models/")))
			}
			requests[i] = request.encode()
		}
		root.set("requests", marshal(requests))
	}
	return root.encode()
}

// UnwrapResponse removes the endpoint's envelope from a response.
func (e Endpoint) UnwrapResponse(api wire.API, resp *http.Response) {
	h := resp.Header
	if id := h.Get(requestIDHeader); id != "" && h.Get("Request-Id") == "" {
		h.Set("Request-Id", id)
	}
	switch {
	case !api.Anthropic() || !e.Wraps(api):
	case resp.StatusCode/100 != 2:
		rewrite(resp, func(body []byte) []byte { return toMessagesError(resp, body) })
	case e.Platform != Bedrock:
	case api.Counts():
		rewrite(resp, func(body []byte) []byte { return renameCount(body, "inputTokens", "input_tokens") })
	case strings.HasPrefix(h.Get("Content-Type"), eventstream.ContentType):
		h.Set("Content-Type", "text/event-stream")
		h.Del("X-Amzn-Bedrock-Content-Type")
		resp.Body = readCloser{&eventReader{frames: eventstream.NewReader(resp.Body, wire.MaxEventSize)}, resp.Body}
	}
}

type readCloser struct {
	io.Reader
	io.Closer
}

// rewrite replaces a small body. Part of a body is in no format, so convert leaves it as it is.
func rewrite(resp *http.Response, convert func([]byte) []byte) {
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxRewritten))
	var rest io.Reader = resp.Body
	if err != nil {
		rest = failedReader{err}
	}
	resp.Body = readCloser{io.MultiReader(bytes.NewReader(convert(body)), rest), resp.Body}
}

type failedReader struct{ err error }

func (r failedReader) Read([]byte) (int, error) { return 0, r.err }
