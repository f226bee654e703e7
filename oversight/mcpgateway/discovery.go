package mcpgateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/creto-systems/creto/access/connection"
	"github.com/creto-systems/creto/oversight/mcpgate"
)

// listTimeout keeps a slow authorization server from delaying the list of servers.
const listTimeout = 500 * time.Millisecond

// challenge returns the WWW-Authenticate header of a request without a valid token.
func (g *Gateway) challenge(r *http.Request) string {
	text := `Bearer realm="creto"`
	if r.Header.Get("Authorization") != "" {
		text += `, error="invalid_token"`
	}
	if name := r.PathValue("server"); g.Issuer != "" && mcpgate.CheckName(name) == nil {
		text += fmt.Sprintf(`, resource_metadata="%s%s%s/%s"`, g.Origin, MetadataPrefix, Prefix, name)
	}
	return text
}

// serveMetadata answers for any valid name, so that strangers do not learn the servers' names.
func (g *Gateway) serveMetadata(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("server")
	if g.Issuer == "" || mcpgate.CheckName(name) != nil {
		http.NotFound(w, r)
		return
	}
	writeJSON(w, http.StatusOK, map[string]any{
		"resource": g.Origin + Prefix + "/" + name, "authorization_servers": []string{g.Issuer}, "bearer_methods_supported": []string{"header"},
	})
}

// serveList tells a client such as `creto run` which servers there are.
func (g *Gateway) serveList(w http.ResponseWriter, r *http.Request, c *caller) error {
	if err := c.authenticate(r.Context()); err != nil {
		return err
	}
	if g.canRelay(r) && g.relay.toHome(w, r, c.agent) { // only that node refreshes the person's tokens
		return nil
	}
	type entry struct {
		Name       string `json:"name"`
		URL        string `json:"url"`
		ConnectURL string `json:"connect_url,omitempty"` // set until the person has consented
	}
	ctx, cancel := context.WithTimeout(r.Context(), listTimeout)
	defer cancel()
	servers := []entry{}
	for _, s := range g.config.Load().Servers {
		e := entry{Name: s.Name, URL: g.Origin + Prefix + "/" + s.Name}
		if s.Auth == authOAuth {
			_, err := accessToken(ctx, g.Tokens, c, &s, "")
			if missing, ok := errors.AsType[*connection.NotConnectedError](err); ok {
				e.ConnectURL = missing.URL
			} else if c.unaccepted {
				e.ConnectURL = g.ConnectionsURL
			}
		}
		servers = append(servers, e)
	}
	writeJSON(w, http.StatusOK, map[string]any{"servers": servers})
	return nil
}
