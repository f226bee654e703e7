package connection

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/connection/authservertest"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

func TestDiscovery(t *testing.T) {
	w := newWorld(t, authservertest.Options{})
	type fields = map[string]any
	registered := Client{ID: authservertest.ClientID, SecretFile: "secret", Issuer: w.auth.Issuer}
	for name, c := range map[string]struct {
		options    authservertest.Options
		client     Client
		scope, err string
	}{
		"challenge":          {scope: "read offline_access"},
		"well-known URL":     {options: authservertest.Options{NoChallenge: true}, scope: "read write offline_access"},
		"no scopes":          {options: authservertest.Options{NoChallenge: true, Resource: fields{"scopes_supported": nil}}},
		"no offline access":  {options: authservertest.Options{Metadata: fields{"scopes_supported": nil}}, scope: "read"},
		"configured scopes":  {client: Client{Scopes: []string{"admin"}}, scope: "admin offline_access"},
		"secret in the form": {options: authservertest.Options{Metadata: fields{"token_endpoint_auth_methods_supported": []string{secretInForm}}}, client: registered, scope: "read offline_access"},
		"configured issuer":  {options: authservertest.Options{Resource: fields{"authorization_servers": []string{w.auth.Issuer + "/other"}}}, client: registered, scope: "read offline_access"},
		"PKCE as at Entra":   {options: authservertest.Options{Metadata: fields{"code_challenge_methods_supported": nil}}, client: registered, scope: "read offline_access"},
		"no issuer named":    {options: authservertest.Options{Resource: fields{"authorization_servers": nil}}, client: registered, scope: "read offline_access"},

		"another resource":      {options: authservertest.Options{Resource: fields{"resource": w.auth.MCPURL + "/other"}}, err: "set oauth.issuer"},
		"large metadata":        {options: authservertest.Options{Resource: fields{"a": strings.Repeat("a", maxResponse)}}, err: "unexpected EOF"},
		"another issuer":        {options: authservertest.Options{Metadata: fields{"issuer": w.auth.Issuer + "/other"}}, err: "does not match"},
		"no metadata":           {client: Client{Issuer: w.auth.Issuer + "/other"}, err: "publishes no metadata"},
		"no PKCE":               {options: authservertest.Options{Metadata: fields{"code_challenge_methods_supported": []string{"plain"}}}, err: "PKCE"},
		"PKCE not stated":       {options: authservertest.Options{Metadata: fields{"code_challenge_methods_supported": nil}}, err: "set oauth.client_id"},
		"no PKCE for a client":  {options: authservertest.Options{Metadata: fields{"code_challenge_methods_supported": []string{}}}, client: registered, err: "PKCE"},
		"fixed parameter":       {client: Client{Parameters: map[string]string{"code_challenge": ""}}, err: "oauth.parameters cannot change code_challenge"},
		"script as an endpoint": {options: authservertest.Options{Metadata: fields{"authorization_endpoint": "javascript:alert(1)"}}, err: "scheme"},
		"no token endpoint":     {options: authservertest.Options{Metadata: fields{"token_endpoint": ""}}, err: "not an https URL"},
		"no registration":       {options: authservertest.Options{Metadata: fields{"registration_endpoint": ""}}, err: pageURL + "/tickets/callback"},
		"secret without issuer": {client: Client{ID: authservertest.ClientID, SecretFile: "secret"}, err: "oauth.issuer"},
	} {
		w.auth.Set(c.options)
		a := w.ada
		a.Server.Client = c.client
		page, _, err := w.node().Begin(t.Context(), a, session)
		if c.err != "" {
			if !errors.As(err, new(*ConsentError)) || !strings.Contains(err.Error(), c.err) {
				t.Errorf("%s: got %v, want an error with %q", name, err, c.err)
			}
			continue
		}
		if got := must(url.Parse(page)).Query().Get("scope"); err != nil || got != c.scope {
			t.Fatalf("%s: got the scope %q and error %v, want %q", name, got, err, c.scope)
		}
		w.connect(a, name)
		w.advance(lifetime)
		w.wantUser(w.node(), a, "", name)
	}
}

func TestPeopleShareARegistration(t *testing.T) {
	w := newWorld(t, authservertest.Options{})
	s := w.node()
	w.begin(s, w.ada, "ada")
	w.begin(s, w.bob, "bob")
	w.advance(2 * registrationLifetime)
	s.sweep(t.Context())
	w.begin(s, w.bob, "bob")
	if got := w.auth.Stats().Registrations; got != 2 {
		t.Errorf("got %d registrations, want 2", got)
	}
}

func TestCallbackIsChecked(t *testing.T) {
	w := newWorld(t, authservertest.Options{})
	s := w.node()
	attempt, query := w.begin(s, w.ada, "ada")
	otherServer := w.ada
	otherServer.Server.Name = "wiki"
	for name, err := range map[string]error{
		"another person":  s.Finish(t.Context(), w.bob, session, attempt, query),
		"another session": s.Finish(t.Context(), w.ada, nhi.Digest{2}, attempt, query),
		"another server":  s.Finish(t.Context(), otherServer, session, attempt, query),
		"no attempt":      s.Finish(t.Context(), w.ada, session, "", query),
	} {
		if !errors.Is(err, ErrAttempt) {
			t.Errorf("%s: got %v, want %v", name, err, ErrAttempt)
		}
	}
	for want, change := range map[string]func(url.Values){
		"another session": func(q url.Values) { q.Set("state", "guess") },
		"does not come":   func(q url.Values) { q.Del("iss") },
		"RFC 9207":        func(q url.Values) { q.Set("iss", w.auth.Issuer+"/"); q.Set("error", "shown") },
		`"access_denied"`: func(q url.Values) { q.Set("error", "access_denied") },
		`"invalid_grant"`: func(q url.Values) { q.Set("code", "guess") },
	} {
		changed := must(url.ParseQuery(query.Encode()))
		change(changed)
		if err := s.Finish(t.Context(), w.ada, session, attempt, changed); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %s", err, want)
		}
	}

	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a token request followed a redirect") }))
	defer elsewhere.Close()
	w.auth.Set(authservertest.Options{Redirect: elsewhere.URL})
	if err := s.Finish(t.Context(), w.ada, session, attempt, query); err == nil || !strings.Contains(err.Error(), "307") {
		t.Errorf("got %v, want the status 307", err)
	}
	w.advance(AttemptLifetime)
	if err := s.Finish(t.Context(), w.ada, session, attempt, query); !errors.Is(err, ErrAttempt) {
		t.Errorf("got %v for an old attempt, want %v", err, ErrAttempt)
	}
	w.wantEvents()
}

func TestCheckURL(t *testing.T) {
	for address, want := range map[string][2]bool{ // for a remote server and for a local one
		"https://id.test/token": {true, true}, "http://id.test/token": {}, "ftp://localhost/": {}, "/token": {}, "http://localhost.id.test": {},
		"http://localhost:1": {false, true}, "https://127.0.0.1": {false, true}, "http://[::1]/": {false, true},
	} {
		if got := [2]bool{checkURL(address, false) == nil, checkURL(address, true) == nil}; got != want {
			t.Errorf("%s: got %v, want %v", address, got, want)
		}
	}
}

func TestOnlyNodesRecordFromLevel5(t *testing.T) {
	w := newWorld(t, authservertest.Options{})
	w.Want(verify.OutcomeUnauthorized, w.Submit(w.Event(w.Authority, kind.Disconnect, &kind.DisconnectBody{Human: w.ada.Person, Server: "tickets"}))...)
	w.Want(verify.OutcomeInvalid, w.Submit(w.Event(w.Node, kind.Connect, &kind.ConnectBody{Human: w.ada.Person, Server: "tickets"}))...)
	if class := ledger.ClassOf(kind.Connect); class != ledger.Permanent {
		t.Errorf("got the retention class %v, want grants never to be pruned", class)
	}

	old := newWorldAt(t, level.V4, authservertest.Options{})
	if _, err := old.record(t.Context(), old.Tenant, &kind.DisconnectBody{Human: old.ada.Person, Server: "tickets"}); err == nil {
		t.Error("level 4 accepted a disconnect")
	}
}
