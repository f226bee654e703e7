package console

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approver"
	"github.com/creto-systems/creto/oversight/kind"
)

var providerClient = &http.Client{Timeout: 10 * time.Second}

var (
	errProvider  = failure(http.StatusBadGateway, "The identity provider could not be reached, or its answer was not valid. The node's log has the details.")
	errNotLinked = failure(http.StatusForbidden, "Your account at the identity provider is not linked to anybody here. Ask a tenant admin for an invitation.")
)

// Provider is a tenant's OpenID Connect provider.
type Provider struct {
	Issuer, ClientID string
	ClientSecret     func() (string, error) // nil for a public client
	GroupsClaim      string
	Scopes           []string // in addition to openid

	discovered atomic.Pointer[oidc.Provider]
}

// discover fetches the provider's metadata on first use, so that a node starts while it is down.
func (p *Provider) discover(ctx context.Context) (*oidc.Provider, error) {
	if d := p.discovered.Load(); d != nil {
		return d, nil
	}
	d, err := oidc.NewProvider(oidc.ClientContext(ctx, providerClient), p.Issuer)
	if err != nil {
		return nil, fmt.Errorf("discovery: %w", err)
	}
	p.discovered.Store(d)
	return d, nil
}

func (p *Provider) oauth(d *oidc.Provider, redirectURI string) *oauth2.Config {
	scopes := slices.DeleteFunc(slices.Clone(p.Scopes), func(s string) bool { return s == oidc.ScopeOpenID })
	return &oauth2.Config{ClientID: p.ClientID, Endpoint: d.Endpoint(), RedirectURL: redirectURI, Scopes: append([]string{oidc.ScopeOpenID}, scopes...)}
}

// identify redeems an authorization code and returns the subject and groups of its ID token.
func (p *Provider) identify(ctx context.Context, redirectURI, code string, state *ceremony) (subject string, groups []string, err error) {
	d, err := p.discover(ctx)
	if err != nil {
		return "", nil, err
	}
	config := p.oauth(d, redirectURI)
	if p.ClientSecret == nil {
		config.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	} else if config.ClientSecret, err = p.ClientSecret(); err != nil {
		return "", nil, err
	}
	token, err := config.Exchange(oidc.ClientContext(ctx, providerClient), code, oauth2.VerifierOption(state.Verifier))
	if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its description can repeat the secret
		return "", nil, fmt.Errorf("the token endpoint answered %s %.64q", refused.Response.Status, refused.ErrorCode)
	}
	if err != nil {
		return "", nil, err
	}
	raw, _ := token.Extra("id_token").(string)
	id, err := d.Verifier(&oidc.Config{ClientID: p.ClientID}).Verify(ctx, raw)
	if err != nil {
		return "", nil, err
	}
	var claims map[string]any
	if err := id.Claims(&claims); err != nil {
		return "", nil, err
	}
	switch {
	case id.Nonce != hex.EncodeToString(state.Challenge[:]):
		return "", nil, errors.New("the ID token has the wrong nonce")
	case len(id.Audience) > 1 && claims["azp"] != p.ClientID:
		return "", nil, errors.New("the ID token was issued to another client")
	case id.Subject == "":
		return "", nil, errors.New("the ID token has no subject")
	}
	groups, ok := parseGroups(claims[p.GroupsClaim])
	if !ok {
		return "", nil, fmt.Errorf("the claim %q is not a string or a list of strings", p.GroupsClaim)
	}
	return id.Subject, groups, nil
}

// parseGroups returns the sorted groups of a claim, without names that no chain can contain.
func parseGroups(claim any) (groups []string, ok bool) {
	list, isList := claim.([]any)
	if !isList && claim != nil {
		list = []any{claim}
	}
	for _, item := range list {
		name, ok := item.(string)
		if !ok {
			return nil, false
		}
		if kind.CheckGroups([]string{name}) == nil {
			groups = append(groups, name)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups), true
}

// limitGroups returns groups if they fit in a session, and otherwise those that the policy names.
func limitGroups(s *approvalapi.State, groups []string) ([]string, error) {
	if len(groups) <= kind.MaxGroups {
		return groups, nil
	}
	named := make(map[string]bool)
	for _, chain := range oversight.CurrentPolicy(s.View).Chains {
		for _, step := range chain.Steps {
			for _, group := range step.Groups {
				named[group] = true
			}
		}
	}
	if groups = slices.DeleteFunc(groups, func(g string) bool { return !named[g] }); len(groups) > kind.MaxGroups {
		return nil, failure(http.StatusForbidden, "You are in %d of the policy's groups; the limit is %d.", len(groups), kind.MaxGroups)
	}
	return groups, nil
}

// redirectURI differs by tenant, so that one tenant's provider cannot obtain the codes of another's.
func (c *Console) redirectURI(tenant nhi.ID) string {
	return c.origin.String() + Prefix + "oidc/" + tenant.String() + "/callback"
}

func (c *Console) providerFailed(tenant nhi.ID, err error) error {
	c.cfg.Logger.Warn("OpenID Connect sign-in failed", "tenant", tenant.String(), "error", err)
	return errProvider
}

func (c *Console) beginOIDC(r *request) error {
	tenant, err := nhi.ParseID(r.PathValue("tenant"))
	if err != nil || c.cfg.Providers[tenant] == nil {
		return errNotFound
	}
	return c.visitProvider(r, &ceremony{Tenant: tenant, Next: safeNext(r.URL.Query().Get("next"))})
}

// visitProvider redirects to the provider of the ceremony's tenant.
func (c *Console) visitProvider(r *request, state *ceremony) error {
	p := c.cfg.Providers[state.Tenant]
	d, err := p.discover(r.Context())
	if err != nil {
		return c.providerFailed(state.Tenant, err)
	}
	state.State, state.Verifier = rand.Text(), oauth2.GenerateVerifier()
	c.beginCeremony(r, oidcCookie, state)
	return r.redirect(p.oauth(d, c.redirectURI(state.Tenant)).AuthCodeURL(state.State,
		oidc.Nonce(hex.EncodeToString(state.Challenge[:])), oauth2.S256ChallengeOption(state.Verifier)))
}

// finishOIDC identifies people by issuer and subject only. An e-mail claim proves nothing here.
func (c *Console) finishOIDC(r *request) error {
	state, err := c.resumeCeremony(r, oidcCookie)
	if err != nil {
		return err
	}
	query, tenant, p := r.URL.Query(), state.Tenant, c.cfg.Providers[state.Tenant]
	if p == nil || r.PathValue("tenant") != tenant.String() || subtle.ConstantTimeCompare([]byte(query.Get("state")), []byte(state.State)) != 1 {
		return errCeremony
	}
	c.setCookie(r, oidcCookie, "", 0)
	if code := query.Get("error"); code != "" {
		return failure(http.StatusForbidden, "The identity provider refused the sign-in with %.64q.", code)
	}
	user, groups, err := p.identify(r.Context(), c.redirectURI(tenant), query.Get("code"), state)
	if err != nil {
		return c.providerFailed(tenant, err)
	}
	subject := kind.SubjectDigest(tenant, p.Issuer, user)
	if state.Invitation != "" {
		if _, err := c.redeem(r, invitation{tenant, state.Invitation}, state.Passkey, subject); err != nil {
			return err
		}
	}
	session := kind.SessionBody{Method: kind.SignInOIDC, Challenge: state.Challenge}
	err = c.readAnonymously(r, tenant, errNotLinked, func(s *approvalapi.State) (err error) {
		var linked bool
		if session.Human, linked = approver.Find(s.View, approver.BySubject, subject); !linked {
			return errNotLinked
		}
		if session.Groups, err = limitGroups(s, groups); err != nil {
			return err
		}
		return checkSignIn(s, session.Human, state.Challenge)
	})
	if err != nil {
		return err
	}
	return c.startSession(r, tenant, session, state.Next)
}
