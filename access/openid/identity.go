package openid

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

var (
	// ErrGroupOverage means that the provider sent a reference to the groups instead of the groups,
	// as Entra ID does for a person in more than 200.
	ErrGroupOverage = errors.New("the identity provider left the groups out of the ID token because there are too many; " +
		"ask its administrator to send only the groups that are assigned to the application")
	// ErrSubject means that the provider's answers were about different people, or named nobody.
	ErrSubject = errors.New("the identity provider did not confirm the subject who signed in")
)

// Identity is what the provider says about a person.
type Identity struct {
	Subject string
	Name    string // only a label; may be empty
	// Email and UserName are the claims email and preferred_username. Either may be empty, and the
	// person may have chosen both.
	Email, UserName string
	Groups          []string // sorted and unique, otherwise as the provider sent them
	// GroupsErr says why the groups are unknown, which differs from a person without groups.
	GroupsErr error
	// GroupsInToken means that a token had the groups claim, so UserInfo was not asked for it.
	GroupsInToken bool

	groupsSource string // the groups claim and the scopes of the sign-in
}

// Explain adds to the message of a refused sign-in where Creto looked for groups, if it found none.
func (who *Identity) Explain(message string) string {
	if len(who.Groups) > 0 {
		return message
	}
	return message + " (" + who.groupsSource + ")"
}

// expected is what a token response must match.
type expected struct {
	nonce   string // of a code grant
	subject string // of a refresh, which need not return an ID token
	cli     bool   // of a sign-in for the CLI, which asks UserInfo if the ID token has no name
}

// identify reads the person from the ID token, and from UserInfo what the ID token lacks.
func (p *Provider) identify(ctx context.Context, m *metadata, t *tokens, want expected) (*Identity, error) {
	scopes := strings.Join(p.scopes(m, want.cli || want.subject != ""), " ")
	who := &Identity{Subject: want.subject, groupsSource: fmt.Sprintf("groups claim: %q, scopes sent: %q", p.GroupsClaim, scopes)}
	var claims map[string]any
	if t.ID != "" || want.subject == "" {
		var err error
		if who.Subject, claims, err = p.verifyIDToken(ctx, m, t.ID, want); err != nil {
			return nil, err
		}
	} else if m.UserInfoEndpoint() == "" {
		return nil, ErrSubject
	}
	who.addNames(claims)
	groups, overage := findClaim(claims, p.GroupsClaim), hasOverage(claims, p.GroupsClaim)
	if groups == nil {
		groups, who.GroupsErr = p.accessTokenRoles(ctx, m, t.Access, who.Subject)
	}
	if who.GroupsInToken = groups != nil; who.GroupsInToken {
		p.groupsInToken.Store(true)
	}

	// Entra ID leaves the claim out for a person without groups, and its UserInfo never has any.
	lacksGroups := groups == nil && (m.EntraCloud == "" || claims == nil)
	if m.UserInfoEndpoint() != "" && (lacksGroups && !overage || want.cli && who.Name == "") {
		info, err := p.userInfo(ctx, m, t.Access, who.Subject)
		switch {
		case err == nil:
			p.userInfoAnswered.Store(true)
		case claims == nil:
			return nil, err
		case lacksGroups:
			who.GroupsErr = err
		}
		if groups == nil {
			groups, overage = findClaim(info, p.GroupsClaim), overage || hasOverage(info, p.GroupsClaim)
		}
		who.addNames(info)
	}
	if groups != nil {
		who.GroupsErr = nil
	} else if overage {
		who.GroupsErr = ErrGroupOverage
	}
	var ok bool
	if who.Groups, ok = parseGroups(groups); !ok {
		return nil, fmt.Errorf("the claim %q is not a string, a list of names or a map of roles; check groups_claim", p.GroupsClaim)
	}
	return who, nil
}

// NeedsUserInfo reports whether the provider has sent this process no groups in its tokens.
// Otherwise a token without groups can mean that the person has left the last one.
func (p *Provider) NeedsUserInfo() bool { return p.userInfoAnswered.Load() && !p.groupsInToken.Load() }

func (p *Provider) verifyIDToken(ctx context.Context, m *metadata, raw string, want expected) (subject string, claims map[string]any, err error) {
	if raw == "" {
		return "", nil, errors.New("the token response has no ID token")
	}
	id, err := m.Verifier(&oidc.Config{ClientID: p.ClientID}).Verify(ctx, raw)
	if err != nil {
		return "", nil, err
	}
	if err := id.Claims(&claims); err != nil {
		return "", nil, err
	}
	switch {
	case want.nonce != "" && id.Nonce != want.nonce:
		return "", nil, errors.New("the ID token has the wrong nonce")
	case len(id.Audience) > 1 && claims["azp"] != p.ClientID:
		return "", nil, errors.New("the ID token was issued to another client")
	case id.Subject == "" || want.subject != "" && id.Subject != want.subject:
		return "", nil, fmt.Errorf("ID token: %w", ErrSubject)
	}
	return id.Subject, claims, nil
}

// userInfo returns the claims of the UserInfo endpoint, if they are about subject.
func (p *Provider) userInfo(ctx context.Context, m *metadata, accessToken, subject string) (claims map[string]any, err error) {
	info, err := m.UserInfo(oidc.ClientContext(ctx, p.client), oauth2.StaticTokenSource(&oauth2.Token{AccessToken: accessToken}))
	if _, network := errors.AsType[*url.Error](err); network {
		return nil, fmt.Errorf("UserInfo: %w", err)
	}
	if err != nil { // after the status comes the response body, which can repeat the token
		status, _, _ := strings.Cut(strings.TrimPrefix(err.Error(), "oidc: "), ":")
		if err = fmt.Errorf("UserInfo: %.64s", status); strings.HasPrefix(status, "5") {
			err = outageError{err}
		}
		return nil, err
	}
	if info.Subject != subject {
		return nil, fmt.Errorf("UserInfo: %w", ErrSubject)
	}
	err = info.Claims(&claims)
	return claims, err
}

// addNames sets the names that are still empty.
func (who *Identity) addNames(claims map[string]any) {
	text := func(name string) string {
		s, _ := claims[name].(string)
		return s
	}
	who.Email, who.UserName = cmp.Or(who.Email, text("email")), cmp.Or(who.UserName, text("preferred_username"))
	who.Name = cmp.Or(who.Name, who.UserName, who.Email, text("name"))
}
