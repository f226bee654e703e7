package connection

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/modelcontextprotocol/go-sdk/oauthex"

	"github.com/creto-systems/creto/access/connection/authservertest"
)

func TestParameters(t *testing.T) {
	type values = map[string]string
	const (
		google = "https://accounts.google.com/o/oauth2/v2/auth"
		entra  = "https://login.microsoftonline.com/tenant/oauth2/v2.0/authorize"
		other  = "https://accounts.google.com.example.org/authorize"
	)
	for name, c := range map[string]struct {
		endpoint, scope string
		client          Client
		want            values
	}{
		"OpenID Connect":    {other, offlineAccess, Client{}, values{"resource": "r", "prompt": "consent"}},
		"plain OAuth":       {other, "read", Client{}, values{"resource": "r", "access_type": "offline"}},
		"Google":            {google, "read", Client{}, values{"resource": "r", "access_type": "offline", "prompt": "consent"}},
		"Entra":             {entra, offlineAccess, Client{}, values{"resource": "r"}},
		"Entra with scopes": {entra, offlineAccess, Client{Scopes: []string{"api://a/read"}}, values{}},
		"configured": {
			google, "read", Client{Parameters: values{"prompt": "", "resource": "own", "hd": "example.org"}},
			values{"resource": "own", "access_type": "offline", "hd": "example.org"},
		},
	} {
		d := &discovery{&oauthex.AuthServerMeta{AuthorizationEndpoint: c.endpoint}, "r", []string{c.scope}}
		if diff := cmp.Diff(c.want, d.parameters(Server{Client: c.client})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestRefusedResource(t *testing.T) {
	w := newWorld(t, authservertest.Options{NoResource: true})
	s := w.node()
	attempt, query := w.begin(s, w.ada, "ada")
	err := s.Finish(t.Context(), w.ada, session, attempt, query)
	if want := `oauth.parameters: {resource: ""}`; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %s", err, want)
	}
	w.ada.Server.Parameters = map[string]string{"resource": ""}
	w.connect(w.ada, "ada")
	w.advance(lifetime)
	w.wantUser(s, w.ada, "", "ada")
}
