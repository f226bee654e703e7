package oauth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"hash/maphash"
	"net/http"
	"strings"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/access/seal"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/nhi"
)

// refreshLifetime ends a credential that is not used. Each refresh returns a new one.
const refreshLifetime = signin.LoginLifetime

// credential is the content of the client's refresh token.
type credential struct {
	Session openid.Session `cbor:"1,keyasint"`
	// Agent is the personal agent of the sign-in. Revoking that agent ends the credential. It is
	// zero if the sign-in has role tokens.
	Agent nhi.ID `cbor:"2,keyasint"`
	// Login keeps the login's ID after the provider has rotated its token.
	Login nhi.Digest `cbor:"3,keyasint,omitzero"`
	// Server is the only MCP server for which the credential gets tokens, or empty for `creto login`.
	Server string `cbor:"4,keyasint,omitempty"`
	// Groups is from the last sign-in or refresh that gave access.
	Groups groupsPlace `cbor:"5,keyasint,omitzero"`
}

// groupsPlace says whether the provider's tokens had a person's groups. It is zero if that is unknown.
type groupsPlace uint8

const (
	groupsInToken groupsPlace = iota + 1
	groupsNotInToken
)

func placeOfGroups(who *openid.Identity) groupsPlace {
	if who.GroupsInToken {
		return groupsInToken
	}
	return groupsNotInToken
}

// needsUserInfo reports whether a token without groups is normal for the login. Otherwise it can
// mean that the person has left their last group.
func (c credential) needsUserInfo(p *openid.Provider) bool {
	return c.Groups == groupsNotInToken || c.Groups == 0 && p.NeedsUserInfo()
}

func (c credential) login(p *openid.Provider) accessapi.Login {
	first := sha256.Sum256([]byte("creto/oauth/login/v1\x00" + c.Session.RefreshToken))
	return accessapi.Login{ID: cmp.Or(c.Login, first), Issuer: p.Issuer, Subject: c.Session.Subject}
}

func (s *Server) refreshGrant(r *request, p *openid.Provider) (*tokenResponse, error) {
	if err := r.require("refresh_token"); err != nil {
		return nil, err
	}
	sealer := newSealer[credential](s, r, p, purposeRefresh)
	sealed, err := sealer.openEnvelope(r.params.Get("refresh_token"))
	if err != nil {
		return nil, openFailed("refresh token", err)
	}
	// Only a successful refresh moves the expiry, so it tells when the provider last confirmed the person.
	old, expires := sealed.Value, time.Unix(sealed.Expires, 0)
	if err := s.bindClient(r, &old); err != nil {
		return nil, err
	}
	if !s.people.allow(r.tenant, old.Session.Subject) {
		return nil, s.providerFailed(r, openid.ErrBusy)
	}
	login := old.login(p)
	if err := s.cfg.Ledger.CheckLogin(r.Context(), r.tenant, login); err != nil {
		return nil, err
	}
	old.Login = login.ID
	var response *tokenResponse
	who, session, err := p.Refresh(r.Context(), old.Session)
	current := old
	current.Session = session
	if answer, ok := errors.AsType[*openid.Error](err); ok && answer.Denied() {
		// The refusal counts even if the client hangs up.
		if err := s.cfg.Ledger.EndLogin(context.WithoutCancel(r.Context()), r.tenant, login, true); err != nil {
			return nil, err
		}
	}
	if err == nil && openid.IsOutage(who.GroupsErr) && old.needsUserInfo(p) {
		err = who.GroupsErr
	}
	switch {
	case err == nil:
		if response, err = s.signIn(r, p, who, current); err == nil {
			return response, nil
		}
	case openid.IsOutage(err) && mayExtend(p, current, expires.Add(-refreshLifetime)):
		s.logProviderError(r, err)
		response, err = s.extend(r, p, current)
	default:
		err = s.providerFailed(r, err)
	}
	unconfirmed, sealErr := sealer.sealUntil(current, expires)
	if sealErr != nil {
		return nil, sealErr
	}
	if err == nil {
		response.RefreshToken = unconfirmed
		return response, nil
	}
	e := s.explain(r, err)
	if current != old && e.Code != "invalid_grant" {
		e.RefreshToken = unconfirmed
	}
	return nil, e
}

// mayExtend reports whether a new token would end within the provider's grace period. A login that has
// only reading roles stops no work, and is not extended.
func mayExtend(p *openid.Provider, c credential, confirmed time.Time) bool {
	return p.OutageGrace > 0 && !c.Agent.IsZero() && time.Since(confirmed)+signin.TokenLifetime <= p.OutageGrace
}

// extend issues a token without the provider, from what that last said about the person.
func (s *Server) extend(r *request, p *openid.Provider, c credential) (*tokenResponse, error) {
	person := accessapi.Person{
		Issuer: p.Issuer, Subject: c.Session.Subject, Device: c.Session.Device, Agent: c.Agent, Login: c.login(p).ID, Server: c.Server,
	}
	grant, err := s.cfg.Ledger.Extend(r.Context(), r.tenant, person)
	if refusal, ok := errors.AsType[*accessapi.Refusal](err); ok {
		return nil, accessDenied("%s", refusal.Message)
	} else if err != nil {
		return nil, err
	}
	s.cfg.Logger.Warn("extended a login while the identity provider is unreachable", "tenant", r.tenant.String(), "person", grant.Person.String())
	return s.respondWith(r, p, grant, c)
}

// tokenStatus tells a client whether it must refresh before its token expires.
func (s *Server) tokenStatus(r *request) error {
	if err := r.require("token"); err != nil {
		return err
	}
	ended, err := s.cfg.Ledger.TokenEnded(r.Context(), s.agentToken(r))
	if err != nil && status.Code(err) != codes.NotFound {
		return err
	}
	writeJSON(r.w, http.StatusOK, map[string]bool{"refresh": ended})
	return nil
}

// revoke implements RFC 7009, under which an invalid token, even of an unknown tenant, is not an error.
func (s *Server) revoke(r *request) error {
	if err := r.require("token"); err != nil {
		return err
	}
	var err error
	if token := r.params.Get("token"); strings.HasPrefix(token, string(purposeRefresh)) {
		err = s.revokeSession(r, token)
	} else {
		err = s.cfg.Ledger.EndToken(r.Context(), s.agentToken(r))
	}
	if _, refused := errors.AsType[*accessapi.Refusal](err); err != nil && !refused && status.Code(err) != codes.NotFound {
		return err
	}
	r.w.WriteHeader(http.StatusOK)
	return nil
}

func (s *Server) revokeSession(r *request, token string) error {
	p := s.cfg.Providers[r.tenant]
	if p == nil {
		return nil
	}
	c, err := newSealer[credential](s, r, p, purposeRefresh).open(token)
	switch {
	case errors.Is(err, seal.ErrInvalid) || errors.Is(err, errExpired):
		return nil
	case err != nil:
		return err
	case !s.people.allow(r.tenant, c.Session.Subject):
		return s.providerFailed(r, openid.ErrBusy)
	}
	// Some providers cannot revoke, so the ledger ends the login too.
	err = s.cfg.Ledger.EndLogin(r.Context(), r.tenant, c.login(p), false)
	if err := p.Revoke(r.Context(), c.Session); err != nil {
		return s.providerFailed(r, err)
	}
	return err
}

// personLimits keeps one person's credential from using up the tenant's refreshes. People share a
// fixed number of limiters by hash, which bounds the memory.
type personLimits struct {
	seed     maphash.Seed
	limiters [1024]*rate.Limiter
}

const personBurst = 30

func newPersonLimits() *personLimits {
	l := &personLimits{seed: maphash.MakeSeed()}
	for i := range l.limiters {
		l.limiters[i] = rate.NewLimiter(1, personBurst)
	}
	return l
}

func (l *personLimits) allow(tenant nhi.ID, subject string) bool {
	return l.limiters[maphash.String(l.seed, tenant.String()+subject)%uint64(len(l.limiters))].Allow()
}
