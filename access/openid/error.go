package openid

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/redact"
)

// Error is a provider's error response (RFC 6749, sections 4.1.2.1 and 5.2). Its text is safe to
// show and to log.
type Error struct {
	Status            int // 0 for a redirect
	Code, Description string
	Scopes            string // that the sign-in requested; empty for a refresh or a revocation
}

// newError also removes each word that is long enough to be a token, such as one that the provider issued.
func newError(status int, code, description string, secrets redact.Secrets) *Error {
	clean := func(text string) string { return longWord.ReplaceAllString(secrets.Text(text), redact.Mark) }
	return &Error{Status: status, Code: fmt.Sprintf("%.64s", clean(code)), Description: fmt.Sprintf("%.200s", clean(description))}
}

func (e *Error) Error() string {
	text := fmt.Sprintf("the identity provider answered %q", e.Code)
	if e.Code == "" {
		text = fmt.Sprintf("the identity provider answered HTTP %d", e.Status)
	}
	if e.Description != "" {
		text += fmt.Sprintf(": %q", e.Description)
	}
	if e.Scopes != "" {
		text += fmt.Sprintf(" (scopes sent: %q)", e.Scopes)
	}
	return text
}

// Advice says how to fix the error, or returns fallback if the provider's answer does not tell.
func (e *Error) Advice(fallback string) string {
	switch {
	case e.Code == "invalid_scope" || strings.HasPrefix(e.Description, "AADSTS650053"): // Entra ID's unknown scope
		return "ask an operator to remove the unknown scope from console.oidc in node.yaml"
	case e.Code == "not_allowed": // Keycloak
		return "ask the provider's administrator to allow offline_access for you and for Creto's client"
	}
	return fallback
}

// Temporary reports whether the provider is failing or overloaded.
func (e *Error) Temporary() bool {
	return e.Status >= 500 || e.Status == http.StatusTooManyRequests || e.Code == "server_error" || e.Code == "temporarily_unavailable"
}

// Denied reports whether the provider refused the person or the grant. It is false for an outage and
// for a fault of the client, such as a wrong secret.
func (e *Error) Denied() bool {
	return !e.Temporary() && !e.clientRejected() && slices.Contains([]string{
		"invalid_grant", "access_denied", "expired_token", "interaction_required", "login_required", "consent_required",
		"authorization_declined", "bad_verification_code", // Entra ID's device flow
	}, e.Code)
}

// Pending reports whether a device grant still waits for the person.
func (e *Error) Pending() bool { return e.Code == "authorization_pending" || e.Code == "slow_down" }

// clientRejected reports whether client authentication failed. RFC 6749 prescribes invalid_client,
// but some providers say so only in the status or the description.
func (e *Error) clientRejected() bool {
	switch {
	case e.Temporary() || e.Code == "invalid_grant":
		return false
	case e.Code == "invalid_client" || e.Status == http.StatusUnauthorized:
		return true
	case e.Code == "access_denied":
		return e.Description == "Unauthorized" // Auth0
	}
	return (e.Code == "invalid_request" || e.Code == "unauthorized_client") && aboutCredentials.MatchString(e.Description)
}

var (
	aboutCredentials = regexp.MustCompile(`(?i)client[ _](id|secret|auth|credential)`)
	longWord         = regexp.MustCompile(`[\w.~+/%-]{41,}`)
)

// withScopes adds the scopes of a sign-in to the provider's error.
func withScopes(err error, scopes []string) error {
	if e, ok := errors.AsType[*Error](err); ok {
		e.Scopes = strings.Join(scopes, " ")
	}
	return err
}

// CallbackError returns the error in the query of the provider's redirect, or nil if it has none.
func (p *Provider) CallbackError(ctx context.Context, query url.Values, a Attempt) error {
	switch {
	case query.Get("error") == "":
		return nil
	case !p.codes.Allow(): // anybody can cause this error, and callers log it
		return ErrBusy
	}
	m, err := p.discover(ctx)
	if err != nil {
		return err
	}
	return withScopes(newError(0, query.Get("error"), query.Get("error_description"), redact.Secrets{query.Get("state")}), p.scopes(m, a.CLI))
}
