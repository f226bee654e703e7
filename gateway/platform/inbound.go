package platform

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"github.com/creto-systems/creto/gateway/eventstream"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// headerWord matches a version or a beta flag that can move from the body to a header.
var headerWord = regexp.MustCompile(`^[A-Za-z0-9._-]{1,128}$`)

const maxBetaFlags = 64

// Parse removes the envelope from a request and validates it. It moves Claude's version and beta
// flags from the body to the request's header, and sets r.API if the body decides it. The error is a
// *[wire.Error].
func (r *Route) Parse(req *http.Request, body []byte) (*wire.Request, error) {
	if req.Header.Get("X-Amzn-Bedrock-Guardrailidentifier") != "" {
		return nil, invalid("The gateway cannot apply a guardrail that a caller's header names. Remove guardrailIdentifier; the gateway's operator can set a guardrail on the deployment.")
	}
	if r.Platform == Azure {
		return r.parseAzure(body)
	}
	if r.API == wire.ConverseCount {
		root, _ := parseObject(body)
		if input := root.child("input"); len(input) == 1 && input[0].name == "invokeModel" {
			body = nil
			if json.Unmarshal(input.child("invokeModel").get("body"), &body) != nil {
				return nil, invalid("input.invokeModel.body must be a request body in Base64.")
			}
			r.API = wire.CountTokens
		}
	}
	if !r.API.Anthropic() {
		asArray := r.Platform == Gemini && r.Stream && req.URL.Query().Get("alt") != "sse"
		return wire.ParseRoute(r.API, wire.Route{Model: r.Model, Stream: r.Stream, JSONArray: asArray}, body)
	}
	o, ok := parseObject(body)
	if !ok {
		return wire.Parse(r.API, body) // it says what is wrong
	}
	if r.readInvoke(o); r.API.CloudEmbeddings() {
		return wire.ParseRoute(r.API, wire.Route{Model: r.Model}, body)
	}
	if err := r.moveToHeader(&o, req.Header); err != nil {
		return nil, err
	}
	if r.Model != "" {
		o.set("model", marshal(r.Model))
	}
	if o.remove("stream"); r.Stream {
		o.set("stream", marshal(true))
	}
	if r.API.Counts() { // Bedrock counts a whole request, and the others refuse these fields
		o.remove("max_tokens", "metadata", "stop_sequences", "temperature", "top_k", "top_p")
	}
	return wire.Parse(r.API, o.encode())
}

func (r *Route) moveToHeader(o *object, h http.Header) error {
	version := o.text("anthropic_version")
	switch {
	case version == "" && r.Platform == Bedrock:
		return invalid("InvokeModel serves only Claude's Messages format, which has anthropic_version, and Titan's and Cohere's embeddings. Use Converse to generate text with other models.")
	case version == "", version == firstVersionNames[r.Platform]:
		version = firstVersion
	case !headerWord.MatchString(version):
		return invalid("anthropic_version must be a version such as %s.", firstVersionNames[r.Platform])
	}
	var flags []string
	if text := o.get("anthropic_beta"); text != nil && json.Unmarshal(text, &flags) != nil || len(flags) > maxBetaFlags {
		return invalid("anthropic_beta must be a list of at most %d beta flags.", maxBetaFlags)
	}
	if r.Platform == Bedrock { // Bedrock ignores the header, and Claude Code has flags there that it refuses
		h.Del("Anthropic-Beta")
	}
	flags = splitFlags(append(flags, h.Values("Anthropic-Beta")...))
	for _, flag := range flags {
		if !headerWord.MatchString(flag) {
			return invalid("A beta flag can have only letters, digits, periods, hyphens and underscores.")
		}
	}
	h.Set("Anthropic-Version", version)
	if len(flags) > 0 {
		h.Set("Anthropic-Beta", strings.Join(flags, ","))
	}
	o.remove("anthropic_version", "anthropic_beta")
	return nil
}

// invokes reports whether the caller used InvokeModel or its token count.
func (r Route) invokes() bool { return r.Platform == Bedrock && r.API.Anthropic() }

// WrapResponse puts a whole response in the caller's envelope. It changes the status and the header
// of resp, and returns the new body.
func (r Route) WrapResponse(resp *http.Response, body []byte) []byte {
	if !r.invokes() {
		return body
	}
	copyRequestID(resp.Header)
	switch {
	case resp.StatusCode/100 != 2:
		return toBedrockError(resp, body)
	case r.API.Counts():
		return renameCount(body, "input_tokens", "inputTokens")
	}
	return body
}

// WrapStream puts a stream in the caller's envelope. It changes the header of the response. Each
// write to the result must be one whole event.
func (r Route) WrapStream(h http.Header, w io.Writer) io.Writer {
	if !r.invokes() {
		return w
	}
	copyRequestID(h)
	h.Set("Content-Type", eventstream.ContentType)
	h.Set("X-Amzn-Bedrock-Content-Type", "application/json")
	return frameWriter{w}
}

func copyRequestID(h http.Header) {
	if id := h.Get("Request-Id"); id != "" {
		h.Set(requestIDHeader, id)
	}
}

// renameCount converts between the token counts of Anthropic and Bedrock.
func renameCount(body []byte, from, to string) []byte {
	o, _ := parseObject(body)
	if n := o.get(from); n != nil {
		return object{{to, n}}.encode()
	}
	return body
}
