// Package openid is the client of a tenant's OpenID Connect provider. The console and the endpoints
// behind `creto login` share it, so a tenant registers one client with one redirect URI.
//
// Errors never contain tokens or the client secret.
package openid

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"golang.org/x/time/rate"

	"github.com/creto-systems/creto/internal/outproxy"
)

// ErrBusy means that the node did not call the provider because of a rate limit.
var ErrBusy = errors.New("too many requests to the identity provider")

// Config is a client registration at a provider.
type Config struct {
	Issuer, ClientID string
	ClientSecret     func() (string, error) // nil for a public client
	RedirectURI      string
	GroupsClaim      string
	Scopes           []string // in addition to openid
	// OutageGrace is how long a login outlasts its last refresh while the provider is unreachable.
	OutageGrace time.Duration
}

// Provider calls one provider. It is safe for concurrent use.
type Provider struct {
	Config
	client     *http.Client
	discovered atomic.Pointer[metadata]
	health     health
	// What this process has seen of the provider; see [Provider.NeedsUserInfo].
	groupsInToken, userInfoAnswered atomic.Bool

	// The client authentication that last worked. Device grants can need a different one.
	browserAuth, deviceAuth atomic.Int32

	// Anybody can cause the first four kinds of call. Each has its own limit, so that a flood of one
	// kind blocks neither the others nor the people who are already signed in.
	discoveries, codes, deviceStarts, devicePolls, refreshes *rate.Limiter
}

// New returns a provider's client. It makes no request, so a node starts while the provider is down.
func New(cfg Config) *Provider {
	return &Provider{
		Config: cfg, client: &http.Client{Transport: outproxy.Default(), Timeout: 10 * time.Second},
		discoveries: rate.NewLimiter(1, 20), codes: rate.NewLimiter(10, 100), deviceStarts: rate.NewLimiter(1, 30),
		devicePolls: rate.NewLimiter(20, 100), refreshes: rate.NewLimiter(50, 500),
	}
}

// metadata is the provider's discovery document.
type metadata struct {
	*oidc.Provider `json:"-"`
	Scopes         []string `json:"scopes_supported"`
	PKCE           []string `json:"code_challenge_methods_supported"`
	Revocation     string   `json:"revocation_endpoint"`
	EntraCloud     string   `json:"cloud_instance_name"` // only Microsoft Entra ID sets it
}

func (m *metadata) supports(scope string) bool {
	return len(m.Scopes) == 0 || slices.Contains(m.Scopes, scope)
}

func (p *Provider) discover(ctx context.Context) (*metadata, error) {
	if m := p.discovered.Load(); m != nil {
		return m, nil
	}
	if !p.discoveries.Allow() {
		return nil, ErrBusy
	}
	d, err := oidc.NewProvider(oidc.ClientContext(ctx, p.client), p.Issuer)
	m := &metadata{Provider: d}
	if err == nil {
		err = d.Claims(m)
	}
	if err != nil {
		return nil, outageError{fmt.Errorf("discovery: %w", err)}
	}
	p.discovered.Store(m)
	return m, nil
}

// scopes returns the scopes to request. The CLI also asks for a name and a refresh token.
func (p *Provider) scopes(m *metadata, cli bool) []string {
	wanted := slices.Clone(p.Scopes)
	for _, scope := range []string{"profile", "email", oidc.ScopeOfflineAccess} {
		if cli && m.supports(scope) {
			wanted = append(wanted, scope)
		}
	}
	scopes := []string{oidc.ScopeOpenID}
	for _, scope := range wanted {
		if !slices.Contains(scopes, scope) {
			scopes = append(scopes, scope)
		}
	}
	return scopes
}

// Attempt ties an authorization code to the request that asked for it.
type Attempt struct {
	Nonce    string `cbor:"1,keyasint"`
	Verifier string `cbor:"2,keyasint"` // PKCE
	CLI      bool   `cbor:"3,keyasint"` // the sign-in is for the CLI, which needs a refresh token
}

// AuthURL returns the provider's page that starts a sign-in and then redirects with state.
func (p *Provider) AuthURL(ctx context.Context, state string, a Attempt) (string, error) {
	m, err := p.discover(ctx)
	if err != nil {
		return "", err
	}
	options := []oauth2.AuthCodeOption{oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier)}
	// OpenID Connect Core, section 11, requires prompt=consent for offline access. Entra ID does not,
	// and with it stops people who may not consent for themselves.
	if a.CLI && m.EntraCloud == "" {
		options = append(options, oauth2.SetAuthURLParam("prompt", "consent"))
	}
	if a.CLI && !m.supports(oidc.ScopeOfflineAccess) {
		options = append(options, oauth2.AccessTypeOffline) // Google's form of offline_access
	}
	config := oauth2.Config{ClientID: p.ClientID, Endpoint: m.Endpoint(), RedirectURL: p.RedirectURI, Scopes: p.scopes(m, a.CLI)}
	return config.AuthCodeURL(state, options...), nil
}

// HasDeviceFlow reports whether the provider publishes a device authorization endpoint.
func (p *Provider) HasDeviceFlow(ctx context.Context) (bool, error) {
	m, err := p.discover(ctx)
	return err == nil && m.Endpoint().DeviceAuthURL != "", err
}
