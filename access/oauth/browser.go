package oauth

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/oauth2"

	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

const (
	stateLifetime = 15 * time.Minute // for the person to sign in at the provider
	codeLifetime  = 5 * time.Minute

	// The client's state and redirect URI travel in the state that the provider receives.
	maxState = 256 // bytes
)

// authorization is a browser sign-in in progress. Sealed, it is first the state that the provider
// receives, and then the client's authorization code.
type authorization struct {
	RedirectURI string         `cbor:"1,keyasint"`
	Challenge   string         `cbor:"2,keyasint"` // the client's PKCE challenge
	Attempt     openid.Attempt `cbor:"3,keyasint"`
	State       string         `cbor:"4,keyasint,omitempty"` // the client's
	Code        string         `cbor:"5,keyasint,omitempty"` // the provider's
	// Server is set if an MCP client signs in. Consent is the value of the cookie that the person's
	// browser got when they allowed that.
	Server  string `cbor:"6,keyasint,omitempty"`
	Consent string `cbor:"7,keyasint,omitempty"`
}

// loopbackURI matches the redirect URIs of RFC 8252, section 7.3. It is stricter than a URL parser,
// so that no browser can read another host in it.
var loopbackURI = regexp.MustCompile(`^http://(?:127\.0\.0\.1|\[::1\]):([1-9][0-9]{0,4})` + redirectPath)

const redirectPath = `(?:/[A-Za-z0-9._~/-]{0,100})?$`

// isRedirectURI reports whether a URI matches a pattern whose only group is the port.
func isRedirectURI(pattern regexp.Regexp, uri string) bool {
	match := pattern.FindStringSubmatch(uri)
	if match == nil {
		return false
	}
	_, err := strconv.ParseUint(match[1], 10, 16)
	return err == nil || match[1] == ""
}

func (s *Server) authorize(r *request) error {
	a := authorization{
		RedirectURI: r.params.Get("redirect_uri"), Challenge: r.params.Get("code_challenge"), State: r.params.Get("state"),
		Attempt: openid.Attempt{Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), CLI: true},
	}
	if err := r.checkRedirect(a); err != nil {
		return err
	}
	// From here on the client gets errors too, so that it does not wait for a browser that has stopped.
	if err := s.begin(r, a); err != nil {
		s.redirectError(r, a, err)
	}
	return nil
}

// checkRedirect checks the client, and what a redirect to it would contain.
func (r *request) checkRedirect(a authorization) error {
	switch err := r.checkClient(); {
	case r.isMCPClient() && !isRedirectURI(mcpRedirectURI, a.RedirectURI):
		return invalidRequest(mcpRedirectRule)
	case r.isMCPClient() && (len(a.State) > maxMCPState || !utf8.ValidString(a.State)):
		return invalidRequest("state must be text of at most %d bytes", maxMCPState)
	case r.isMCPClient(): // it can rely on PKCE and send no state
	case err != nil:
		return err
	case !isRedirectURI(loopbackURI, a.RedirectURI):
		return invalidRequest("redirect_uri must be http://127.0.0.1:PORT/PATH or http://[::1]:PORT/PATH, without a query")
	case a.State == "" || len(a.State) > maxState || !utf8.ValidString(a.State):
		return invalidRequest("state must be text of 1 to %d bytes", maxState)
	}
	return nil
}

// begin sends the browser to the provider, or first asks for consent if an MCP client signs in.
func (s *Server) begin(r *request, a authorization) error {
	if err := s.bindResource(r, r.isMCPClient()); err != nil {
		return err
	}
	if r.params.Get("response_type") != "code" {
		return failure(http.StatusBadRequest, "unsupported_response_type", "response_type must be code")
	}
	digest, err := base64.RawURLEncoding.DecodeString(a.Challenge)
	if err != nil || len(digest) != sha256.Size || r.params.Get("code_challenge_method") != "S256" {
		return invalidRequest("PKCE is required: send code_challenge with code_challenge_method=S256")
	}
	p, err := s.provider(r)
	if err != nil {
		return err
	}
	if a.Server = r.server; a.Server != "" {
		return s.askConsent(r, p, a)
	}
	return s.redirectToProvider(r, p, a)
}

func (s *Server) redirectToProvider(r *request, p *openid.Provider, a authorization) error {
	state, err := newSealer[authorization](s, r, p, purposeState).seal(a, stateLifetime)
	if err != nil {
		return err
	}
	target, err := p.AuthURL(r.Context(), state, a.Attempt)
	if err != nil {
		return s.providerFailed(r, err)
	}
	http.Redirect(r.w, r.Request, target, http.StatusFound)
	return nil
}

// Callback returns the handler of the provider's redirect URI, whose pattern must have {tenant}.
// It continues the sign-ins that began here and passes all others to console.
func (s *Server) Callback(console http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if !strings.HasPrefix(req.URL.Query().Get("state"), string(purposeState)) {
			console.ServeHTTP(w, req)
			return
		}
		setHeaders(w)
		r := &request{Request: req, w: w}
		if err := s.callback(r); err != nil {
			e := s.explain(r, err)
			http.Error(w, "Sign-in failed: "+e.Description+".", e.status)
		}
	})
}

// callback does not redeem the provider's code. The token endpoint does, after the client has proved
// that it began this sign-in.
func (s *Server) callback(r *request) error {
	if err := r.parse(http.MethodGet); err != nil {
		return err
	}
	p, err := s.provider(r)
	if err != nil {
		return err
	}
	a, err := newSealer[authorization](s, r, p, purposeState).open(r.params.Get("state"))
	if err != nil {
		return openFailed("sign-in attempt", err)
	}
	if code, err := s.newCode(r, p, a); err != nil {
		s.redirectError(r, a, err)
	} else {
		s.redirect(r, a, url.Values{"code": {code}})
	}
	return nil
}

func (s *Server) newCode(r *request, p *openid.Provider, a authorization) (string, error) {
	if a.Server != "" && !s.takeConsent(r, a) {
		return "", accessDenied("this browser did not allow the sign-in; start it again from your MCP client, with cookies enabled")
	}
	if err := p.CallbackError(r.Context(), r.params, a.Attempt); err != nil {
		if answer, ok := errors.AsType[*openid.Error](err); ok && !answer.Temporary() {
			s.logProviderError(r, err)
			return "", accessDenied("%v; %s", answer, answer.Advice("check that you may use Creto's client there"))
		}
		return "", s.providerFailed(r, err)
	}
	if a.State, a.Code = "", r.params.Get("code"); a.Code == "" || !utf8.ValidString(a.Code) {
		return "", invalidRequest("the identity provider returned no valid authorization code")
	}
	return newSealer[authorization](s, r, p, purposeCode).seal(a, codeLifetime)
}

func (s *Server) redirect(r *request, a authorization, params url.Values) {
	if params.Set("iss", s.issuer(r)); a.State != "" { // RFC 9207
		params.Set("state", a.State)
	}
	http.Redirect(r.w, r.Request, a.RedirectURI+"?"+params.Encode(), http.StatusFound)
}

func (s *Server) redirectError(r *request, a authorization, err error) {
	e := s.explain(r, err)
	s.redirect(r, a, url.Values{"error": {e.Code}, "error_description": {e.Description}})
}

func (s *Server) codeGrant(r *request, p *openid.Provider) (*tokenResponse, error) {
	if err := r.require("code", "code_verifier", "redirect_uri"); err != nil {
		return nil, err
	}
	a, err := newSealer[authorization](s, r, p, purposeCode).open(r.params.Get("code"))
	if err != nil {
		return nil, openFailed("authorization code", err)
	}
	if subtle.ConstantTimeCompare([]byte(oauth2.S256ChallengeFromVerifier(r.params.Get("code_verifier"))), []byte(a.Challenge)) != 1 {
		return nil, invalidGrant("code_verifier does not match the code_challenge of the authorization request")
	}
	if r.params.Get("redirect_uri") != a.RedirectURI {
		return nil, invalidGrant("redirect_uri differs from that of the authorization request")
	}
	c := credential{Server: a.Server}
	if err := s.bindClient(r, &c); err != nil {
		return nil, err
	}
	who, session, err := p.Redeem(r.Context(), a.Code, a.Attempt)
	if err != nil {
		return nil, s.providerFailed(r, err)
	}
	c.Session = session
	return s.signIn(r, p, who, c)
}
