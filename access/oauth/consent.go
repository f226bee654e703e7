package oauth

import (
	"crypto/rand"
	"crypto/subtle"
	_ "embed"
	"html/template"
	"net/http"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/openid"
)

// All MCP clients share Creto's one client at the identity provider, which therefore signs in any of
// them without a question. So Creto asks, and accepts the provider's answer only in the browser that
// consented. Otherwise a program could consent itself, and open the provider's URL in the person's browser.

//go:embed consent.html
var consentHTML string

var consentPage = template.Must(template.New("consent").Parse(consentHTML))

func (s *Server) askConsent(r *request, p *openid.Provider, a authorization) error {
	sealed, err := newSealer[authorization](s, r, p, purposeConsent).seal(a, stateLifetime)
	if err != nil {
		return err
	}
	header := r.w.Header()
	header.Set("Content-Type", "text/html; charset=utf-8")
	header.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; frame-ancestors 'none'")
	header.Set("Referrer-Policy", "same-origin") // with no-referrer, the form's Origin would be null
	// It fails only if the browser has gone.
	_ = consentPage.Execute(r.w, map[string]string{"Server": a.Server, "RedirectURI": a.RedirectURI, "Request": sealed})
	return nil
}

// consent handles the consent page's form.
func (s *Server) consent(r *request) error {
	if new(http.CrossOriginProtection).Check(r.Request) != nil {
		return failure(http.StatusForbidden, "access_denied", "only Creto's own page can allow a sign-in")
	}
	p, err := s.provider(r)
	if err != nil {
		return err
	}
	a, err := newSealer[authorization](s, r, p, purposeConsent).open(r.params.Get("request"))
	if err != nil {
		http.Error(r.w, "This sign-in has expired. Start it again from your MCP client.", http.StatusBadRequest)
		return nil
	}
	if r.params.Get("choice") != "allow" {
		s.redirectError(r, a, accessDenied("the sign-in was declined"))
		return nil
	}
	a.Consent = rand.Text()
	http.SetCookie(r.w, s.consentCookie(a, a.Consent, stateLifetime))
	if err := s.redirectToProvider(r, p, a); err != nil {
		s.redirectError(r, a, err)
	}
	return nil
}

// takeConsent reports whether the request's browser allowed a sign-in, and deletes its cookie.
func (s *Server) takeConsent(r *request, a authorization) bool {
	deleted := s.consentCookie(a, "", -time.Second)
	http.SetCookie(r.w, deleted)
	cookie, err := r.Cookie(deleted.Name)
	return err == nil && a.Consent != "" && subtle.ConstantTimeCompare([]byte(cookie.Value), []byte(a.Consent)) == 1
}

// consentCookie has a name for each sign-in, because a client can start one for every server at once.
func (s *Server) consentCookie(a authorization, value string, lifetime time.Duration) *http.Cookie {
	c := &http.Cookie{
		Name: "creto-consent-" + a.Attempt.Nonce, Value: value, Path: "/", MaxAge: int(lifetime / time.Second),
		HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: strings.HasPrefix(s.cfg.Origin, "https://"),
	}
	if c.Secure {
		c.Name = "__Host-" + c.Name
	}
	return c
}
