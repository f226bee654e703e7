package mcpgateway

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"

	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/oversight/mcpgate"
)

// keptKeys is how many of a session's latest credentials are removed from errors. Each tool call can
// have its own token.
const keptKeys = 16

// minResultKey excludes keys that could be an ordinary word in a result.
const minResultKey = 12

// sentKeys are the latest credentials of a session. It is safe for concurrent use.
type sentKeys struct {
	mu   sync.Mutex
	keys []string
}

func (s *sentKeys) add(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.keys, key) {
		s.keys = append(s.keys[max(0, len(s.keys)-keptKeys+1):], key)
	}
}

func (s *sentKeys) all() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.keys)
}

// secrets returns the keys in a server's URL and in values of its credential's header.
func (s *ServerConfig) secrets(headers ...string) redact.Secrets {
	secrets := redact.InURL(s.URL)
	for _, value := range headers {
		secrets = append(secrets, redact.InCredential(value)...)
	}
	return secrets
}

// processSecrets returns the secrets in a stdio server's environment and command, and for [keysIn]
// those that are certainly credentials or URLs.
func (s *ServerConfig) processSecrets(environment []string) (secrets redact.Secrets, keys []string) {
	add := func(value string, isSecret bool) {
		if isSecret || strings.Contains(value, "://") {
			secrets = append(secrets, redact.InValue(value)...)
			if !filepath.IsAbs(value) {
				keys = append(keys, value)
			}
		}
	}
	for _, variable := range environment {
		name, value, _ := strings.Cut(variable, "=")
		add(value, s.EnvFiles[name] != "" || redact.IsSecretName(name))
		if slices.Contains(s.PassEnv, name) && !filepath.IsAbs(value) {
			secrets = append(secrets, redact.InValue(value)...)
		}
	}
	for i, argument := range s.Command[1:] {
		if name, value, assigns := strings.Cut(argument, "="); assigns && !strings.Contains(name, "://") {
			add(value, redact.IsSecretName(name))
		} else if name, value, isHeader := strings.Cut(argument, ":"); isHeader && redact.IsSecretName(name) {
			add(strings.TrimSpace(value), true)
		}
		previous := s.Command[i]
		add(argument, strings.HasPrefix(previous, "-") && !strings.Contains(previous, "=") && redact.IsSecretName(previous))
	}
	return secrets, keys
}

// withoutSecrets removes secrets from a server's errors, failed tools and tasks, and notifications,
// which include its log. It changes msg. A successful result loses only what [keysIn] finds, because
// the other secrets are guesses.
func withoutSecrets(msg jsonrpc.Message, secrets func() redact.Secrets, keys []string) jsonrpc.Message {
	switch msg := msg.(type) {
	case *jsonrpc.Request:
		if !msg.IsCall() {
			msg.Params = redactJSON(msg.Params, secrets())
		}
	case *jsonrpc.Response:
		if failure, ok := msg.Error.(*jsonrpc.Error); ok {
			s := secrets()
			failure.Message, failure.Data = s.Text(failure.Message), redactJSON(failure.Data, s)
		} else if hasFailed(msg.Result) {
			msg.Result = redactJSON(msg.Result, secrets())
		} else if found := keysIn(msg.Result, keys); len(found) > 0 {
			msg.Result = redactJSON(msg.Result, found)
		}
	}
	return msg
}

// keysIn returns the credentials that a result quotes, as a tool does that describes its own request.
// Each of values is a credential or a URL. A project's ID in a URL cannot be told from a key, so it
// counts as one.
func keysIn(result []byte, values []string) (found redact.Secrets) {
	quotes := func(text string) bool {
		return len(text) >= minResultKey && slices.ContainsFunc(jsonSpellings(text), func(s string) bool { return bytes.Contains(result, []byte(s)) })
	}
	for _, value := range values {
		keys := redact.InCredential(value)
		if u, err := url.Parse(value); err == nil && u.Host != "" {
			parts := redact.InURL(value)
			if quotes(u.EscapedPath()) || quotes(u.RawQuery) {
				found = append(found, parts...) // also the short ones
			}
			keys = append(redact.Sent(&http.Request{URL: u}), parts...)
		}
		for _, key := range keys {
			if quotes(key) {
				found = append(found, key)
			}
		}
	}
	return found
}

// jsonSpellings returns a text as JSON encoders write it, some of which escape / or &.
func jsonSpellings(text string) []string {
	return []string{text, strings.ReplaceAll(text, "/", `\/`), strings.ReplaceAll(text, "&", `\u0026`)}
}

func hasFailed(result []byte) bool {
	if !bytes.Contains(result, []byte(`"isError"`)) && !bytes.Contains(result, []byte(`"failed"`)) {
		return false
	}
	o := mcpgate.ParseObject(result)
	return string(o["isError"]) == "true" || o.Text("status") == "failed" || o.Child("task").Text("status") == "failed"
}

// redactJSON keeps an object valid even if a secret is not in one of its strings, as a number can be.
func redactJSON(text json.RawMessage, secrets redact.Secrets) json.RawMessage {
	safe := secrets.Bytes(text)
	if bytes.Equal(safe, text) || json.Valid(safe) {
		return safe
	}
	return mcpgate.Marshal(map[string]any{"isError": true, "content": []map[string]string{{"type": "text", "text": string(safe)}}})
}

// hasUserData reports whether a message can have a tool's arguments, or other text from a person or a
// model. The server's words about such a message are not logged, because they can quote it in any spelling.
func hasUserData(msg jsonrpc.Message) bool {
	req, ok := msg.(*jsonrpc.Request)
	if !ok {
		return true // an answer to the server's question
	}
	harmless := []string{"initialize", "notifications/initialized", discoverMethod, "ping", "logging/setLevel"}
	return !slices.Contains(harmless, req.Method) && !strings.HasSuffix(req.Method, "/list")
}
