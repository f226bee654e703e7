package connection

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/connection/authservertest"
)

// wantStatus asks a node that has not seen the connection before.
func (w *world) wantStatus(a Account, want bool) {
	w.T.Helper()
	if since, err := w.node().Connected(w.T.Context(), a); err != nil || since.IsZero() == want {
		w.T.Errorf("got a connection since %v and error %v, want connected: %t", since, err, want)
	}
}

func TestFailedRefresh(t *testing.T) {
	const link, later = pageURL, "try again later"
	for name, c := range map[string]struct {
		status     int
		code, want string
	}{
		"Atlassian":       {403, "unauthorized_client", link},
		"GitHub":          {200, "bad_refresh_token", link},
		"invalid request": {400, "invalid_request", link},
		"rate limit":      {429, "too_many_requests", later},
		"maintenance":     {400, "temporarily_unavailable", later},
		"server error":    {500, "invalid_grant", later},
		"proxy":           {403, "", later},
		"wrong secret":    {401, "invalid_client", "oauth.client_secret_file"},
		"GitHub's secret": {200, "incorrect_client_credentials", "oauth.client_secret_file"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, authservertest.Options{DeadToken: &authservertest.Refusal{Status: c.status, Code: c.code}})
			w.ada.Server.Client = Client{ID: authservertest.ClientID, SecretFile: "secret", Issuer: w.auth.Issuer}
			w.connect(w.ada, "ada")
			w.auth.RevokeAll()
			w.advance(lifetime)
			s := w.node()
			for range 2 {
				_, err := w.token(s, w.ada, "")
				if err == nil || !strings.Contains(err.Error(), c.want) || errors.As(err, new(*NotConnectedError)) != (c.want == link) {
					t.Errorf("got %v, want an error with %q", err, c.want)
				}
			}
			if got := w.auth.Stats().Refreshes; got != 1 {
				t.Errorf("got %d refreshes, want 1", got)
			}
			w.wantStatus(w.ada, c.want != link)
			w.connect(w.ada, "ada")
			w.wantUser(s, w.ada, "", "ada")
		})
	}
}

func TestRefusalByMistakeEnds(t *testing.T) {
	w := newWorld(t, authservertest.Options{})
	w.connect(w.ada, "ada")
	s := w.node()
	w.advance(lifetime)
	w.auth.Set(authservertest.Options{NoResource: true})
	w.wantNotConnected(s, w.ada)
	w.auth.Set(authservertest.Options{})
	w.advance(refusalDelay)
	w.wantUser(s, w.ada, "", "ada")
}

func TestConnectedTriesTheToken(t *testing.T) {
	w := newWorld(t, authservertest.Options{})
	w.connect(w.ada, "ada")
	w.wantStatus(w.ada, true)
	if got := w.auth.Stats().Refreshes; got != 0 {
		t.Errorf("got %d refreshes of a valid token, want none", got)
	}
	w.auth.RevokeAccess()
	w.wantStatus(w.ada, true)

	w.auth.RevokeAll()
	w.auth.Set(authservertest.Options{Status: http.StatusBadGateway})
	w.wantStatus(w.ada, true)
	w.auth.Set(authservertest.Options{})
	w.wantStatus(w.ada, false)

	w.auth.Set(authservertest.Options{NoRefresh: true})
	w.connect(w.bob, "bob")
	w.wantStatus(w.bob, true)
	w.auth.RevokeAccess()
	w.wantStatus(w.bob, false)
}
