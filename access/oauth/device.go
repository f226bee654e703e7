package oauth

import (
	"errors"
	"net/http"
	"time"

	"github.com/creto-systems/creto/access/openid"
)

// deviceResponse is defined in RFC 8628, section 3.2.
type deviceResponse struct {
	DeviceCode  string `json:"device_code"`
	UserCode    string `json:"user_code"`
	URI         string `json:"verification_uri"`
	CompleteURI string `json:"verification_uri_complete,omitempty"`
	ExpiresIn   int64  `json:"expires_in"`
	Interval    int64  `json:"interval"`
}

// device relays the provider's device flow, so the person enters the code on the provider's page.
func (s *Server) device(r *request) error {
	if err := r.checkClient(); err != nil {
		return err
	}
	p, err := s.provider(r)
	if err != nil {
		return err
	}
	d, err := p.StartDevice(r.Context())
	if answer, ok := errors.AsType[*openid.Error](err); ok && !answer.Temporary() || errors.Is(err, openid.ErrNoDeviceFlow) {
		advice := "use a browser, or ask an operator to check the client's secret and that it may use the device authorization grant"
		if ok {
			s.logProviderError(r, err)
			advice = answer.Advice(advice)
		}
		return failure(http.StatusBadRequest, "unauthorized_client", "cannot sign in with a device code: %v; %s", err, advice)
	}
	if err != nil {
		return s.providerFailed(r, err)
	}
	code, err := newSealer[string](s, r, p, purposeDevice).seal(d.DeviceCode, d.Lifetime)
	if err != nil {
		return err
	}
	writeJSON(r.w, http.StatusOK, deviceResponse{
		DeviceCode: code, UserCode: d.UserCode, URI: d.URI, CompleteURI: d.CompleteURI,
		ExpiresIn: int64(d.Lifetime / time.Second), Interval: int64(d.Interval / time.Second),
	})
	return nil
}

func (s *Server) deviceGrant(r *request, p *openid.Provider) (*tokenResponse, error) {
	if err := r.require("device_code"); err != nil {
		return nil, err
	}
	expired := failure(http.StatusBadRequest, "expired_token", "the device code has expired; run `creto login` again")
	code, err := newSealer[string](s, r, p, purposeDevice).open(r.params.Get("device_code"))
	if errors.Is(err, errExpired) {
		return nil, expired
	}
	if err != nil {
		return nil, openFailed("device code", err)
	}
	who, session, err := p.PollDevice(r.Context(), code)
	answer, answered := errors.AsType[*openid.Error](err)
	switch {
	case err == nil:
		return s.signIn(r, p, who, credential{Session: session, Server: r.server})
	case errors.Is(err, openid.ErrBusy):
		return nil, failure(http.StatusBadRequest, "slow_down", "too many sign-in requests; poll less often")
	case answered && answer.Pending():
		return nil, failure(http.StatusBadRequest, answer.Code, "the sign-in is not yet complete at the identity provider")
	case answered && answer.Code == "expired_token":
		return nil, expired
	case answered && (answer.Code == "access_denied" || answer.Code == "authorization_declined"):
		s.logProviderError(r, err)
		return nil, accessDenied("the sign-in was declined: %v", answer)
	}
	return nil, s.providerFailed(r, err)
}
