package openid

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/time/rate"
)

// DeviceGrantType is the grant type of RFC 8628.
const DeviceGrantType = "urn:ietf:params:oauth:grant-type:device_code"

const googleIssuer = "https://accounts.google.com"

// ErrNoDeviceFlow means that the provider publishes no device authorization endpoint.
var ErrNoDeviceFlow = errors.New("the provider has no device authorization endpoint")

// Session is a person's sign-in at the provider.
type Session struct {
	Subject      string `cbor:"1,keyasint"`
	RefreshToken string `cbor:"2,keyasint"` // empty if the provider issued none
	Device       bool   `cbor:"3,keyasint"` // it began with the device flow
}

type tokens struct {
	Access  string `json:"access_token"`
	Refresh string `json:"refresh_token"`
	ID      string `json:"id_token"`
}

func (p *Provider) requestTokens(ctx context.Context, limit *rate.Limiter, form url.Values, device bool) (*metadata, *tokens, error) {
	m, err := p.discover(ctx)
	if err != nil {
		return nil, nil, err
	}
	if !limit.Allow() {
		return nil, nil, ErrBusy
	}
	t := new(tokens)
	return m, t, p.post(ctx, m.Endpoint().TokenURL, form, device, t)
}

// Redeem exchanges an authorization code for the person's identity.
func (p *Provider) Redeem(ctx context.Context, code string, a Attempt) (*Identity, Session, error) {
	form := url.Values{"grant_type": {"authorization_code"}, "code": {code}, "redirect_uri": {p.RedirectURI}, "code_verifier": {a.Verifier}}
	return p.signIn(ctx, p.codes, form, false, expected{nonce: a.Nonce, cli: a.CLI})
}

// signIn redeems an authorization code or a device code.
func (p *Provider) signIn(ctx context.Context, limit *rate.Limiter, form url.Values, device bool, want expected) (*Identity, Session, error) {
	m, t, err := p.requestTokens(ctx, limit, form, device)
	if !device { // a provider can refuse the device flow to a client that works
		p.noteClient(err)
	}
	if IsOutage(err) {
		p.health.suspectOutage() // anybody can start a sign-in and choose its code, so this proves nothing
	}
	if m == nil {
		return nil, Session{}, err
	}
	if err != nil {
		return nil, Session{}, withScopes(err, p.scopes(m, want.cli))
	}
	who, err := p.identify(ctx, m, t, want)
	p.health.noteGrant(who, err)
	if err != nil {
		return nil, Session{}, err
	}
	return who, Session{Subject: who.Subject, RefreshToken: t.Refresh, Device: device}, nil
}

// DeviceRequest is a device authorization that waits for a person.
type DeviceRequest struct {
	// DeviceCode is the argument of PollDevice: the provider's code and, after a newline, any PKCE verifier.
	DeviceCode, UserCode string
	URI, CompleteURI     string
	Lifetime, Interval   time.Duration
}

// StartDevice begins the device flow.
func (p *Provider) StartDevice(ctx context.Context) (*DeviceRequest, error) {
	m, err := p.discover(ctx)
	switch {
	case err != nil:
		return nil, err
	case m.Endpoint().DeviceAuthURL == "":
		return nil, ErrNoDeviceFlow
	case !p.deviceStarts.Allow():
		return nil, ErrBusy
	}
	var r struct {
		DeviceCode  string      `json:"device_code"`
		UserCode    string      `json:"user_code"`
		URI         string      `json:"verification_uri"`
		URL         string      `json:"verification_url"` // Google's name for it
		CompleteURI string      `json:"verification_uri_complete"`
		ExpiresIn   json.Number `json:"expires_in"`
		Interval    json.Number `json:"interval"`
	}
	form := url.Values{"client_id": {p.ClientID}, "scope": {strings.Join(p.scopes(m, true), " ")}}
	var verifier string
	if slices.Contains(m.PKCE, "S256") { // a Keycloak client that requires PKCE requires it here too
		verifier = oauth2.GenerateVerifier()
		form.Set("code_challenge", oauth2.S256ChallengeFromVerifier(verifier))
		form.Set("code_challenge_method", "S256")
	}
	if err := p.post(ctx, m.Endpoint().DeviceAuthURL, form, true, &r); err != nil {
		return nil, withScopes(err, p.scopes(m, true))
	}
	d := &DeviceRequest{
		DeviceCode: r.DeviceCode, UserCode: r.UserCode, URI: cmp.Or(r.URI, r.URL), CompleteURI: r.CompleteURI,
		Lifetime: seconds(r.ExpiresIn, 10*time.Minute), Interval: seconds(r.Interval, 5*time.Second),
	}
	if d.DeviceCode == "" || d.UserCode == "" || d.URI == "" {
		return nil, errors.New("the device authorization response lacks device_code, user_code or verification_uri")
	}
	if verifier != "" {
		d.DeviceCode += "\n" + verifier
	}
	return d, nil
}

// seconds returns a duration of at most an hour, or fallback if n is not a positive integer.
func seconds(n json.Number, fallback time.Duration) time.Duration {
	if s, err := n.Int64(); err == nil && s > 0 {
		return time.Duration(min(s, 3600)) * time.Second
	}
	return fallback
}

// PollDevice asks once whether the person has approved. Until then it returns a pending *Error.
func (p *Provider) PollDevice(ctx context.Context, deviceCode string) (*Identity, Session, error) {
	code, verifier, pkce := strings.Cut(deviceCode, "\n")
	form := url.Values{"grant_type": {DeviceGrantType}, "device_code": {code}}
	if pkce {
		form.Set("code_verifier", verifier)
	}
	return p.signIn(ctx, p.devicePolls, form, true, expected{cli: true})
}

// Refresh asks the provider for the person's current identity. The returned session replaces s even
// after an error, because the provider may already have rotated the refresh token.
func (p *Provider) Refresh(ctx context.Context, s Session) (*Identity, Session, error) {
	m, t, err := p.requestTokens(ctx, p.refreshes, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {s.RefreshToken}}, s.Device)
	p.noteClient(err)
	if err != nil {
		p.health.noteRefusal(s.Subject, err)
		p.health.noteGrant(nil, err)
		return nil, s, err
	}
	s.RefreshToken = cmp.Or(t.Refresh, s.RefreshToken)
	who, err := p.identify(ctx, m, t, expected{subject: s.Subject})
	p.health.noteGrant(who, err)
	return who, s, err
}

// Revoke ends a session at the provider (RFC 7009). It does nothing if the provider has no
// revocation endpoint, or is Google, which would end the person's sessions on all their machines.
func (p *Provider) Revoke(ctx context.Context, s Session) error {
	if p.Issuer == googleIssuer {
		return nil
	}
	m, err := p.discover(ctx)
	if err != nil || m.Revocation == "" {
		return err
	}
	if !p.refreshes.Allow() {
		return ErrBusy
	}
	err = p.post(ctx, m.Revocation, url.Values{"token": {s.RefreshToken}, "token_type_hint": {"refresh_token"}}, s.Device, nil)
	if e, ok := errors.AsType[*Error](err); ok && (e.Denied() || e.Code == "invalid_token") {
		return nil // it has already ended
	}
	return err
}
