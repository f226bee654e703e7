package oauth

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/openid"
)

// errorResponse is an error of RFC 6749, section 5.2.
type errorResponse struct {
	status      int
	Code        string `json:"error"`
	Description string `json:"error_description"`
	// RefreshToken replaces the client's credential if the provider rotated it before the failure.
	RefreshToken string `json:"refresh_token,omitempty"`
}

func (e *errorResponse) Error() string { return e.Code + ": " + e.Description }

func failure(status int, code, format string, args ...any) *errorResponse {
	return &errorResponse{status: status, Code: code, Description: fmt.Sprintf(format, args...)}
}

func invalidRequest(format string, args ...any) *errorResponse {
	return failure(http.StatusBadRequest, "invalid_request", format, args...)
}

func invalidGrant(format string, args ...any) *errorResponse {
	return failure(http.StatusBadRequest, "invalid_grant", format, args...)
}

func accessDenied(format string, args ...any) *errorResponse {
	return failure(http.StatusBadRequest, "access_denied", format, args...)
}

// unavailable tells the client to keep its credential and retry.
func unavailable(format string, args ...any) *errorResponse {
	return failure(http.StatusServiceUnavailable, "temporarily_unavailable", format, args...)
}

func (e *errorResponse) write(w http.ResponseWriter) {
	if e.status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "2")
	}
	writeJSON(w, e.status, e)
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has gone
}

// explain returns the response for an error. An error of unknown type is the cluster's.
func (s *Server) explain(r *request, err error) *errorResponse {
	if e, ok := errors.AsType[*errorResponse](err); ok {
		return e
	}
	if refusal, ok := errors.AsType[*accessapi.Refusal](err); ok {
		if r.params.Get("grant_type") == exchangeGrantType { // RFC 8693, section 2.2.2
			return invalidRequest("%s", refusal.Message)
		}
		return invalidGrant("%s", refusal.Message)
	}
	if errors.Is(err, accessapi.ErrUncertified) || errors.Is(err, accessapi.ErrDiskFull) || errors.Is(err, accessapi.ErrUnconfirmed) {
		return unavailable("%v", err)
	}
	s.cfg.Logger.Warn("OAuth request failed", "route", r.Pattern, "tenant", r.tenant.String(), "error", err)
	return unavailable("the cluster could not complete the request; try again, or ask an operator to check the node's log")
}

// providerFailed returns the response for an error of the provider. Only the provider's refusal of
// the person ends a sign-in: an outage or a wrong client secret must not sign everybody out.
func (s *Server) providerFailed(r *request, err error) *errorResponse {
	if errors.Is(err, openid.ErrBusy) {
		return unavailable("too many sign-in requests; try again in a moment")
	}
	s.logProviderError(r, err)
	answer, answered := errors.AsType[*openid.Error](err)
	switch {
	case errors.Is(err, openid.ErrGroupOverage):
		return accessDenied("%v", err)
	case errors.Is(err, openid.ErrSubject):
		return invalidGrant("%v; run `creto login` again", openid.ErrSubject)
	case !answered:
		return unavailable("the identity provider could not be reached, or its answer was not valid; try again, or ask an operator to check the node's log")
	case answer.Temporary():
		return unavailable("%v; try again", answer)
	case answer.Denied():
		return invalidGrant("%v; the sign-in has expired or was revoked, or your account is disabled", answer)
	case answer.Code == "not_allowed": // Keycloak has used up the code, so a retry would hide this error
		return accessDenied("%v; %s", answer, answer.Advice(""))
	}
	return unavailable("%v; %s", answer, answer.Advice("ask an operator to check the client's ID, secret and grant types"))
}

func (s *Server) logProviderError(r *request, err error) {
	s.cfg.Logger.Warn("OpenID Connect sign-in failed", "tenant", r.tenant.String(), "error", err)
}
