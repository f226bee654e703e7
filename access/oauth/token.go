package oauth

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/nhi"
)

// The identifiers of RFC 8693.
const (
	exchangeGrantType = "urn:ietf:params:oauth:grant-type:token-exchange"
	tokenTypeJWT      = "urn:ietf:params:oauth:token-type:jwt"
	tokenTypeID       = "urn:ietf:params:oauth:token-type:id_token"
	tokenTypeAccess   = "urn:ietf:params:oauth:token-type:access_token"
)

const noRefreshWarning = "the identity provider issued no refresh token, so this sign-in ends with its first token, within an hour; " +
	"ask an operator to allow the refresh token grant and the offline_access scope for Creto's client"

type tokenResponse struct {
	AccessToken     string  `json:"access_token"`
	TokenType       string  `json:"token_type"`
	ExpiresIn       int64   `json:"expires_in"`
	RefreshToken    string  `json:"refresh_token,omitempty"`
	IssuedTokenType string  `json:"issued_token_type,omitempty"`
	Creto           profile `json:"creto"`
}

// profile is what a client needs to use its token.
type profile struct {
	Tenant       string `json:"tenant"`
	Person       string `json:"person,omitempty"`
	PersonName   string `json:"person_name,omitempty"`
	Agent        string `json:"agent"`
	AgentName    string `json:"agent_name,omitempty"`
	Account      string `json:"account,omitempty"`
	Link         string `json:"link,omitempty"`
	InferenceURL string `json:"inference_url,omitempty"`
	OwnLogin     bool   `json:"own_login,omitempty"`
	Cluster
	Roles   []string `json:"roles,omitempty"`   // of a role token, which has no agent
	Warning string   `json:"warning,omitempty"` // for the person to read
	Notice  string   `json:"notice,omitempty"`  // likewise, about their team
}

// optionalID returns the text of an ID, or "" for the zero ID.
func optionalID[T interface {
	comparable
	fmt.Stringer
}](id T) string {
	if id == *new(T) {
		return ""
	}
	return id.String()
}

func (s *Server) token(r *request) error {
	response, err := s.grant(r)
	if err == nil {
		writeJSON(r.w, http.StatusOK, response)
	}
	return err
}

func (s *Server) grant(r *request) (*tokenResponse, error) {
	if err := r.require("grant_type"); err != nil {
		return nil, err
	}
	var grant func(*request, *openid.Provider) (*tokenResponse, error)
	switch grantType := r.params.Get("grant_type"); {
	case grantType == "authorization_code":
		grant = s.codeGrant
	case grantType == openid.DeviceGrantType:
		grant = s.deviceGrant
	case grantType == "refresh_token":
		grant = s.refreshGrant
	case grantType == exchangeGrantType && s.cfg.Exchange != nil:
		return s.exchangeGrant(r)
	default:
		return nil, failure(http.StatusBadRequest, "unsupported_grant_type", "grant_type %.80q is not supported", grantType)
	}
	p, err := s.provider(r)
	if err != nil {
		return nil, err
	}
	if err := s.bindResource(r, false); err != nil {
		return nil, err
	}
	if err := r.parseRole(); err != nil {
		return nil, err
	}
	return grant(r, p)
}

func (r *request) isRefresh() bool { return r.params.Get("grant_type") == "refresh_token" }

// parseRole reads the role that the client asks for. An agent can get at its person's refresh
// token, so a role needs a new sign-in.
func (r *request) parseRole() (err error) {
	if !r.params.Has("role") {
		return nil
	}
	if r.isRefresh() || r.isMCPClient() {
		return invalidRequest("a role needs a new sign-in; run `creto login --role NAME`")
	}
	if r.role, err = kind.ParseLoginRole(r.params.Get("role")); err != nil {
		return invalidRequest("%v", err)
	}
	return nil
}

func (s *Server) exchangeGrant(r *request) (*tokenResponse, error) {
	if err := r.require("subject_token", "subject_token_type"); err != nil {
		return nil, err
	}
	exchange := s.cfg.Exchange
	switch given, wanted := r.params.Get("subject_token_type"), r.params.Get("requested_token_type"); {
	case r.params.Has("subagent"):
		sub := accessapi.SubAgent{Name: r.params.Get("subagent"), Scope: strings.Fields(r.params.Get("scope")), Budget: r.params.Get("budget")}
		if given != tokenTypeAccess || len(sub.Scope) == 0 || s.cfg.StartSubAgent == nil {
			return nil, invalidRequest("subagent requires scope, and its parent's token with the subject_token_type %s", tokenTypeAccess)
		}
		exchange = func(ctx context.Context, tenant nhi.ID, token string) (*accessapi.Grant, error) {
			return s.cfg.StartSubAgent(ctx, tenant, token, sub)
		}
	case given != tokenTypeJWT && given != tokenTypeID:
		return nil, invalidRequest("subject_token_type must be %s or %s", tokenTypeJWT, tokenTypeID)
	case wanted != "" && wanted != tokenTypeAccess:
		return nil, invalidRequest("requested_token_type must be %s", tokenTypeAccess)
	case r.params.Has("actor_token"):
		return nil, invalidRequest("actor_token is not supported")
	}
	grant, err := exchange(r.Context(), r.tenant, r.params.Get("subject_token"))
	if err != nil {
		return nil, err
	}
	response, err := s.newTokenResponse(grant)
	if err != nil {
		return nil, err
	}
	response.IssuedTokenType = tokenTypeAccess
	return response, nil
}

// signIn issues a token to a person whom the provider has just identified.
func (s *Server) signIn(r *request, p *openid.Provider, who *openid.Identity, c credential) (*tokenResponse, error) {
	if c.Server != "" && r.role != 0 {
		return nil, invalidRequest("a sign-in for an MCP server cannot have a role")
	}
	if s.cfg.BeforeSignIn != nil {
		err := s.cfg.BeforeSignIn(r.Context(), r.tenant, who)
		if refusal, ok := errors.AsType[*accessapi.Refusal](err); ok {
			return nil, accessDenied("%s", refusal.Message)
		} else if err != nil {
			return nil, err
		}
	}
	if who.GroupsErr != nil {
		return nil, s.providerFailed(r, who.GroupsErr)
	}
	person := accessapi.Person{
		Issuer: p.Issuer, Subject: who.Subject, Name: who.Name, Email: who.Email, UserName: who.UserName,
		Groups: who.Groups, Device: c.Session.Device, Agent: c.Agent,
		Role: r.role, RoleRefresh: r.isRefresh() && c.Agent.IsZero(), NeedsAgent: r.isMCPClient() || c.Server != "",
	}
	if c.Server != "" {
		c.Login = cmp.Or(c.Login, sha256.Sum256([]byte(rand.Text()))) // the provider may issue no refresh token to derive it from
	}
	person.Server, person.Login = c.Server, c.login(p).ID
	grant, err := s.cfg.Ledger.SignIn(r.Context(), r.tenant, person)
	if refusal, ok := errors.AsType[*accessapi.Refusal](err); ok {
		message := who.Explain(refusal.Message)
		s.cfg.Logger.Warn("sign-in refused", "tenant", r.tenant.String(), "reason", message)
		return nil, accessDenied("%s", message)
	}
	if err != nil {
		return nil, err
	}
	response, err := s.respondWith(r, p, grant, c)
	if err != nil {
		return nil, err
	}
	if r.role != 0 {
		return response, nil // it ends with its token, because the person's agents may find it
	}
	if c.Session.RefreshToken == "" {
		response.Creto.Warning = noRefreshWarning
		s.cfg.Logger.Warn("the identity provider issued no refresh token; allow the refresh token grant and offline_access", "tenant", r.tenant.String())
		return response, nil
	}
	c.Agent = grant.Agent
	c.Groups = placeOfGroups(who)
	response.RefreshToken, err = newSealer[credential](s, r, p, purposeRefresh).seal(c, refreshLifetime)
	return response, err
}

// respondWith returns the response for a login's grant, without a refresh token.
func (s *Server) respondWith(r *request, p *openid.Provider, grant *accessapi.Grant, c credential) (*tokenResponse, error) {
	response, err := s.newTokenResponse(grant)
	if err == nil && c.Server != "" {
		response.AccessToken, err = newSealer[clientToken](s, r, p, purposeAccess).seal(clientToken{grant.Token, c.Server}, grant.Lifetime)
	}
	return response, err
}

func (s *Server) newTokenResponse(g *accessapi.Grant) (*tokenResponse, error) {
	cluster, err := s.cfg.Cluster()
	if err != nil {
		return nil, err
	}
	var granted []string
	for _, role := range g.Roles.Roles() {
		granted = append(granted, role.String())
	}
	return &tokenResponse{
		AccessToken: g.Token, TokenType: "Bearer", ExpiresIn: int64(g.Lifetime / time.Second),
		Creto: profile{
			Tenant: g.Tenant.String(), Person: optionalID(g.Person), PersonName: g.PersonName, Agent: optionalID(g.Agent), AgentName: g.AgentName,
			Account: optionalID(g.Account), Link: optionalID(g.Link), InferenceURL: g.InferenceURL, Cluster: cluster, Roles: granted,
			OwnLogin: g.OwnLogin, Notice: g.Notice,
		},
	}, nil
}
