package mcpgateway

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/mask"
	"github.com/creto-systems/creto/oversight/mcpgate"
	"github.com/creto-systems/creto/oversight/tooldef"
)

// ToolServer returns the server that approvals of an entry's tools cover: its URL, or its command and
// env. Only a secret that is named as one can change without a new approval. Any other part that
// resembles a key is hidden from readers but still counts, because it can be what tells a test system
// from a live one.
func (s *ServerConfig) ToolServer() tooldef.Server {
	if s.URL != "" {
		identity := urlWithoutKeys(s.URL)
		return tooldef.NewServer(s.secrets().Text(identity), identity)
	}
	var words, environment []string
	for _, name := range slices.Sorted(maps.Keys(s.Env)) {
		environment = append(environment, name+"="+s.Env[name])
	}
	all := slices.Concat(environment, s.Command)
	for i, word := range all {
		words = append(words, wordWithoutKeys(all[max(i-1, 0)], word))
	}
	secrets, _ := s.processSecrets(environment)
	return tooldef.NewServer(mask.Value("command", secrets.Text(strings.Join(words, " "))), fmt.Sprintf("%q", words))
}

// wordWithoutKeys removes the named secrets from a word of a command, given the word before it.
func wordWithoutKeys(previous, word string) string {
	if strings.HasPrefix(previous, "-") && !strings.Contains(previous, "=") && redact.IsSecretName(previous) {
		return redact.Mark
	}
	if name, value, assigns := strings.Cut(word, "="); assigns && !strings.Contains(name, ":") {
		if redact.IsSecretName(name) {
			return name + "=" + redact.Mark
		}
		return name + "=" + wordWithoutKeys("", value)
	}
	if name, _, isHeader := strings.Cut(word, ":"); isHeader && redact.IsSecretName(name) {
		return name + ":" + redact.Mark
	}
	return urlWithoutKeys(word)
}

// urlWithoutKeys removes a URL's password and the values of its secret parameters. It returns any
// other text as it is.
func urlWithoutKeys(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return address
	}
	if _, hasPassword := u.User.Password(); hasPassword {
		u.User = url.User(u.User.Username())
	}
	parameters := strings.Split(u.RawQuery, "&")
	for i, parameter := range parameters {
		if name, _, ok := strings.Cut(parameter, "="); ok && redact.IsSecretName(name) {
			parameters[i] = name + "=" + redact.Mark
		}
	}
	u.RawQuery = strings.Join(parameters, "&")
	return u.String()
}

// toolRecorder records a result of tools/list before its caller gets it.
type toolRecorder func(ctx context.Context, c *caller, result json.RawMessage)

// toolRecorder returns the recorder of a server. A failure does not stop the listing: approvals
// do not depend on the record, and the next listing tries again.
func (g *Gateway) toolRecorder(name string, server tooldef.Server) toolRecorder {
	return func(ctx context.Context, c *caller, result json.RawMessage) {
		var tools []json.RawMessage
		if g.RecordTools == nil || json.Unmarshal(mcpgate.ParseObject(result)["tools"], &tools) != nil {
			return
		}
		l := &tooldef.Listing{Name: name, Server: server, Tools: make(map[string][]byte, len(tools))}
		l.Agent, _ = nhi.ParseID(c.agent)   // the cluster has sent it
		l.Person, _ = nhi.ParseID(c.person) // it can be empty
		for tool, text := range tooldef.ByName(tools) {
			l.Tools[mcpgate.Operation(name, tool)] = tooldef.Canonical(text)
		}
		ctx, cancel := context.WithTimeout(ctx, g.Timeout)
		defer cancel()
		if err := g.RecordTools(ctx, g.Tenant, l); err != nil {
			g.Log.Error("cannot record the definitions of an MCP server's tools", "server", name, "err", err)
		}
	}
}
