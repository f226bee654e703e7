package gateway

import (
	"bytes"
	"encoding/json/jsontext"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/creto-systems/creto/gateway/eventstream"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/redact"
)

// The transport removes secrets from a response with an error status. This file finds the errors that
// have a successful status. A model's output stays as it is, whatever it contains.

const (
	// maxErrorDepth is how deep providers put an error, as in {"choices": [{"error": {}}]}. A tool's
	// arguments are deeper.
	maxErrorDepth = 3
	// minRealKey excludes keys such as "ollama", which can be an ordinary word.
	minRealKey = 16
)

// secretsInURL returns the parts of a deployment's URL that can be a key.
func secretsInURL(base url.URL) redact.Secrets {
	query := base.Query()
	for _, name := range queryParameters {
		query.Del(name)
	}
	base.RawQuery = query.Encode()
	return redact.InURL(base.String())
}

// withoutSecrets is for a whole body, or a server-sent event, of a successful response. isOutput means
// that the model has answered. Without that, a body in an unknown format can be an error too.
func (a *attempt) withoutSecrets(resp *http.Response, text []byte, isOutput bool) []byte {
	hasKey := func(key string) bool { return len(key) >= minRealKey && bytes.Contains(text, []byte(key)) }
	if isError(text) || !isOutput && slices.ContainsFunc(a.keys, hasKey) {
		return redact.Sent(resp.Request).Bytes(text)
	}
	return text
}

// frameWithoutSecrets is withoutSecrets for a frame of Converse, which has checksums.
func frameWithoutSecrets(resp *http.Response, frame []byte) []byte {
	if !bytes.Contains(frame, []byte(":exception-type")) && !bytes.Contains(frame, []byte(":error-code")) {
		return frame
	}
	m, err := eventstream.NewReader(bytes.NewReader(frame), wire.MaxEventSize).Next()
	if err != nil || m.Type == eventstream.Event {
		return frame
	}
	safe := redact.Sent(resp.Request).Bytes(m.Payload)
	if bytes.Equal(safe, m.Payload) {
		return frame
	}
	var out bytes.Buffer
	m.Payload = safe
	_ = eventstream.Write(&out, m) // a frame that cannot be written is left out
	return out.Bytes()
}

// isError reports whether a body or an event is an error, or is not JSON.
func isError(text []byte) bool {
	start := bytes.IndexByte(text, '{')
	if start < 0 {
		return !bytes.HasPrefix(text, []byte("data: [DONE]\n"))
	}
	fields := bytes.TrimSpace(text[:start])
	if len(fields) > 0 && !bytes.HasSuffix(fields, []byte("data:")) || bytes.Contains(fields, []byte("error")) {
		return true
	}
	count := func(s string) int { return bytes.Count(text, []byte(s)) }
	named := count(`"error"`)
	mayBeError := named > 0 && named > count(`"error":null`)+count(`"error": null`) || count(`Exception"`) > 0
	return mayBeError && namesError(text[start:])
}

// namesError reports whether JSON has an error's name near its top, or is malformed.
func namesError(text []byte) bool {
	d := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true))
	for {
		token, err := d.ReadToken()
		switch {
		case err != nil:
			return true
		case d.StackDepth() == 0:
			return false
		case token.Kind() != '"' || d.StackDepth() > maxErrorDepth:
			continue
		}
		name := token.String()
		// Only a type at the top names an error. Deeper values can be the model's text.
		container, length := d.StackIndex(d.StackDepth())
		isName := container == '{' && length%2 == 1
		if (isName || d.StackDepth() == 1) && (name == "error" || strings.HasSuffix(name, "Exception")) && d.PeekKind() != 'n' {
			return true
		}
	}
}
