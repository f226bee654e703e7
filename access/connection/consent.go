package connection

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/url"
	"time"

	"golang.org/x/oauth2"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/nhi"
)

const (
	// AttemptLifetime is how long a person has to consent.
	AttemptLifetime = 15 * time.Minute

	maxAttempt   = 4000 // bytes; browsers drop a larger cookie
	attemptLabel = "creto/connection/attempt/v1"
)

// ErrAttempt means that a callback does not belong to an unexpired attempt of the session.
var ErrAttempt = errors.New("the attempt has expired or was started in another session")

// ConsentError is a failure at the MCP server or its authorization server. Its text is for the person.
type ConsentError struct {
	Server string
	Err    error
}

func (e *ConsentError) Error() string {
	return fmt.Sprintf("cannot connect to %s: %v", e.Server, e.Err)
}

// attempt is the state of a consent in progress. The browser carries it, so any node can finish it.
type attempt struct {
	Expires     int64  `cbor:"1,keyasint"` // Unix milliseconds
	State       string `cbor:"2,keyasint"`
	Verifier    string `cbor:"3,keyasint"` // PKCE
	Issuer      string `cbor:"4,keyasint"`
	SendsIssuer bool   `cbor:"5,keyasint,omitempty"` // RFC 9207
	Grant       grant  `cbor:"6,keyasint"`           // without tokens
}

// RedirectURI differs by server, so that one authorization server cannot obtain the codes of another.
func (s *Service) RedirectURI(tenant nhi.ID, server string) string {
	return s.cfg.PageURL(tenant) + "/" + url.PathEscape(server) + "/callback"
}

// Begin returns the authorization server's page where a person consents, and the encrypted attempt
// that Finish needs. session identifies the person's browser session.
func (s *Service) Begin(ctx context.Context, a Account, session nhi.Digest) (page, sealed string, err error) {
	fail := func(err error) (string, string, error) { return "", "", &ConsentError{a.Server.Name, err} }
	if err := a.Server.Check(); err != nil {
		return fail(err)
	}
	d, err := discover(ctx, a.Server)
	if err != nil {
		return fail(err)
	}
	redirectURI := s.RedirectURI(a.Tenant, a.Server.Name)
	client, err := s.register(ctx, a.Server, d, redirectURI)
	if err != nil {
		return fail(err)
	}
	parameters := d.parameters(a.Server)
	at := attempt{
		Expires: s.now().Add(AttemptLifetime).UnixMilli(), State: rand.Text(), Verifier: oauth2.GenerateVerifier(),
		Issuer: d.Issuer, SendsIssuer: d.AuthorizationResponseIssParameterSupported,
		Grant: grant{Client: client, Resource: parameters["resource"], TokenURL: d.TokenEndpoint, RevocationURL: d.RevocationEndpoint},
	}
	if sealed = newKey(s.cfg.Secret(), attemptLabel).Seal(a.binding()+string(session[:]), at); len(sealed) > maxAttempt {
		return fail(errors.New("the authorization server's URLs and client credentials do not fit a cookie"))
	}
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(at.Verifier)}
	for name, value := range parameters {
		options = append(options, oauth2.SetAuthURLParam(name, value))
	}
	config := oauth2.Config{ClientID: client.ID, Endpoint: oauth2.Endpoint{AuthURL: d.AuthorizationEndpoint}, RedirectURL: redirectURI, Scopes: d.scopes}
	return config.AuthCodeURL(at.State, options...), sealed, nil
}

// Finish redeems the code in a callback's query, and records the connection.
func (s *Service) Finish(ctx context.Context, a Account, session nhi.Digest, sealed string, query url.Values) (err error) {
	var at attempt
	if newKey(s.cfg.Secret(), attemptLabel).Open(a.binding()+string(session[:]), sealed, &at) != nil || s.passed(at.Expires) ||
		subtle.ConstantTimeCompare([]byte(query.Get("state")), []byte(at.State)) != 1 {
		return ErrAttempt
	}
	g := at.Grant
	switch {
	case (at.SendsIssuer || query.Has("iss")) && query.Get("iss") != at.Issuer:
		err = fmt.Errorf("the response does not come from the authorization server %.200q (RFC 9207)", at.Issuer)
	case query.Has("error") || query.Get("code") == "":
		err = fmt.Errorf("the authorization server answered %.64q: %.200q%s",
			query.Get("error"), query.Get("error_description"), advice(a.Server, query.Get("error")))
	default:
		g.Tokens, err = s.requestTokens(ctx, a.Server, &g, url.Values{
			"grant_type": {"authorization_code"}, "code": {query.Get("code")}, "code_verifier": {at.Verifier},
			"redirect_uri": {s.RedirectURI(a.Tenant, a.Server.Name)},
		})
	}
	if err != nil {
		return &ConsentError{a.Server.Name, err}
	}
	if g.Tokens.Refresh == "" && g.Tokens.Expires != 0 {
		s.cfg.Logger.Warn("the authorization server issued no refresh token, so the connection ends with its access "+
			"token; ask for one with oauth.scopes or oauth.parameters", "server", a.Server.Name)
	}
	rand.Read(g.Key[:]) // never fails
	addendum := nhi.Addendum{Data: []byte(newKey(s.cfg.Secret(), grantLabel).Seal(a.binding(), g))}
	rand.Read(addendum.Salt[:])
	_, err = s.cfg.Record(ctx, a.Tenant, &kind.ConnectBody{Human: a.Person, Server: a.Server.Name}, addendum)
	return err
}

// Disconnect ends a connection, and reports whether the authorization server revoked its token.
func (s *Service) Disconnect(ctx context.Context, a Account) (revoked bool, err error) {
	e, err := s.lock(ctx, a)
	if err != nil {
		return false, err
	}
	defer e.unlock()
	if err := s.load(ctx, e, true); err != nil || e.row.Index == 0 {
		return false, err
	}
	if _, err := s.cfg.Record(ctx, a.Tenant, &kind.DisconnectBody{Human: a.Person, Server: a.Server.Name}); err != nil {
		return false, err
	}
	g := e.grant
	if e.state = (state{}); g == nil {
		return false, nil
	}
	if err = s.revoke(ctx, a.Server, g); err != nil {
		s.cfg.Logger.Warn("a disconnected token was not revoked", "server", a.Server.Name, "person", a.Person.String(), "err", err)
	}
	return err == nil, nil
}
