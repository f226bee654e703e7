package console

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/oauth2"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

// CallbackRoute is the pattern of the redirect URI that a tenant registers at its provider.
const CallbackRoute = "GET " + Prefix + "oidc/{tenant}/callback"

var (
	errProvider  = failure(http.StatusBadGateway, "The identity provider could not be reached, or its answer was not valid. The node's log has the details.")
	errNotLinked = failure(http.StatusForbidden, "Your account at the identity provider is not linked to anybody here. Ask a tenant admin for an invitation.")
)

// RedirectURI differs by tenant, so that one tenant's provider cannot obtain the codes of another's.
func RedirectURI(origin string, tenant nhi.ID) string {
	return origin + Prefix + "oidc/" + tenant.String() + "/callback"
}

func (c *Console) providerFailed(tenant nhi.ID, err error) error {
	if errors.Is(err, openid.ErrBusy) {
		return failure(http.StatusTooManyRequests, "There are too many sign-in requests. Try again in a moment.")
	}
	c.cfg.Logger.Warn("OpenID Connect sign-in failed", "tenant", tenant.String(), "error", err)
	answer, answered := errors.AsType[*openid.Error](err)
	if !answered {
		return errProvider
	}
	status, advice := http.StatusBadGateway, "try again, or ask an operator to check the client's ID, secret and grant types"
	if answer.Status == 0 { // the provider ended the sign-in on its own page
		status, advice = http.StatusForbidden, "try again, or check that you may use Creto's client there"
	}
	return failure(status, "%s %s", sentence(answer.Error()), sentence(answer.Advice(advice)))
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
	state.State, state.Verifier = rand.Text(), oauth2.GenerateVerifier()
	c.beginCeremony(r, oidcCookie, state)
	target, err := c.cfg.Providers[state.Tenant].AuthURL(r.Context(), state.State, state.attempt())
	if err != nil {
		return c.providerFailed(state.Tenant, err)
	}
	return r.redirect(target)
}

func (state *ceremony) attempt() openid.Attempt {
	return openid.Attempt{Nonce: hex.EncodeToString(state.Challenge[:]), Verifier: state.Verifier}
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
	if err := p.CallbackError(r.Context(), query, state.attempt()); err != nil {
		return c.providerFailed(tenant, err)
	}
	who, _, err := p.Redeem(r.Context(), query.Get("code"), state.attempt())
	if err != nil {
		return c.providerFailed(tenant, err)
	}
	subject := kind.SubjectDigest(tenant, p.Issuer, who.Subject)
	if state.Invitation != "" {
		account := accessapi.Account{Subject: subject, Email: who.Email, UserName: who.UserName}
		if err := redeemWithAccount(c, r, state, account); err != nil {
			return err
		}
	}
	if c.cfg.BeforeSignIn != nil {
		if err := c.cfg.BeforeSignIn(r.Context(), tenant, who); err != nil {
			return signInFailure(err)
		}
	}
	if err := c.applyRules(r, tenant, p, who); err != nil {
		return err
	}
	session := kind.SessionBody{Method: kind.SignInOIDC, Challenge: state.Challenge}
	err = c.readAnonymously(r, tenant, errNotLinked, func(s *approvalapi.State) (err error) {
		var linked bool
		if session.Human, linked = people.Find(s.View, people.BySubject, subject); !linked {
			return errNotLinked
		}
		if session.Groups, err = accessapi.ChainGroups(s.View, who.Groups); err != nil {
			return failure(http.StatusForbidden, "%s", sentence(err.Error()))
		}
		return checkSignIn(s, session.Human, state.Challenge)
	})
	if err != nil {
		return err
	}
	if who.GroupsErr != nil {
		c.warnNoGroups(r, tenant, session.Human, who.GroupsErr)
	}
	return c.startSession(r, tenant, session, state.Next)
}

// redeemWithAccount uses up an invitation, and holds the person if that gave a colleague a second account.
func redeemWithAccount(c *Console, r *request, state *ceremony, account accessapi.Account) error {
	var earlier nhi.ID
	err := c.readAnonymously(r, state.Tenant, errInvitation, func(s *approvalapi.State) error {
		earlier, _ = people.Find(s.View, people.BySubject, account.Subject)
		return nil
	})
	if err != nil {
		return err
	}
	human, err := c.redeem(r, invitation{state.Tenant, state.Invitation}, state.Passkey, account.Subject)
	if err != nil || human == earlier {
		return err
	}
	account.JustLinked = true
	return signInFailure(c.cfg.Access.HoldSecondAccount(r.Context(), state.Tenant, account, func() {}))
}

// signInFailure shows a refusal to the person, and returns any other error unchanged.
func signInFailure(err error) error {
	if refusal, ok := errors.AsType[*accessapi.Refusal](err); ok {
		return failure(http.StatusForbidden, "%s", sentence(refusal.Message))
	}
	return err
}

// applyRules creates a person without an invitation if their groups have a sign-in rule or a role, or
// approve. At their later sign-ins it updates the roles that the rules grant.
func (c *Console) applyRules(r *request, tenant nhi.ID, p *openid.Provider, who *openid.Identity) error {
	var applies bool
	err := c.readAnonymously(r, tenant, errNotLinked, func(s *approvalapi.State) error {
		if human, linked := people.Find(s.View, people.BySubject, kind.SubjectDigest(tenant, p.Issuer, who.Subject)); linked {
			applies = signin.GetPerson(s.View, human).Created
		} else {
			applies = len(signin.Rules(s.View).Rules) > 0 || len(signin.GroupRoles(s.View).Groups) > 0 || signin.Approves(s.View, who.Groups)
		}
		return nil
	})
	if err != nil || !applies {
		return err
	}
	if errors.Is(who.GroupsErr, openid.ErrGroupOverage) {
		return failure(http.StatusForbidden, "%s", sentence(who.GroupsErr.Error()))
	}
	if who.GroupsErr != nil {
		return c.providerFailed(tenant, who.GroupsErr)
	}
	_, err = c.cfg.Enroll(r.Context(), tenant, accessapi.Person{
		Issuer: p.Issuer, Subject: who.Subject, Name: who.Name, Email: who.Email, UserName: who.UserName, Groups: who.Groups,
	})
	if refusal, ok := errors.AsType[*accessapi.Refusal](err); ok {
		message := who.Explain(refusal.Message)
		c.cfg.Logger.Warn("sign-in refused", "tenant", tenant.String(), "reason", message)
		return failure(http.StatusForbidden, "%s", sentence(message))
	}
	if err != nil {
		c.cfg.Logger.Warn("enrollment by sign-in rule failed", "tenant", tenant.String(), "error", err)
		return failure(http.StatusServiceUnavailable, "The cluster could not complete your sign-in. Try again in a moment.")
	}
	return nil
}

// warnNoGroups reports a sign-in whose groups are unknown. An invited person still gets in, because a
// tenant admin may have assigned the groups that they need, but loses the provider's earlier groups.
func (c *Console) warnNoGroups(r *request, tenant, human nhi.ID, cause error) {
	c.cfg.Logger.Warn("OpenID Connect sign-in without groups", "tenant", tenant.String(), "person", human.String(), "error", cause)
	advice := "They could not be read. Sign in again to restore them."
	if errors.Is(cause, openid.ErrGroupOverage) {
		advice = sentence(cause.Error())
	}
	c.setCookie(r, noticeCookie, url.QueryEscape("You are signed in without your groups from the identity provider. "+advice), time.Minute)
}
