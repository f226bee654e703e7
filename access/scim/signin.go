package scim

import (
	"context"
	"errors"
	"slices"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/provision"
	"github.com/creto-systems/creto/nhi"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

// BeforeSignIn applies provisioning to a person whom the provider has just identified. It links a
// user at their first sign-in, adds their SCIM groups to who, and records a new user name. It returns
// an *accessapi.Refusal for a user who cannot sign in, and for a person who is held.
func (s *Server) BeforeSignIn(ctx context.Context, tenant nhi.ID, who *openid.Identity) error {
	t := s.tenants[tenant]
	if t == nil {
		return nil
	}
	account := accessapi.Account{Subject: t.subject(who.Subject), Email: who.Email, UserName: who.UserName}
	if t.Token != nil {
		var err error
		if account.JustLinked, err = t.applyUser(ctx, who); err != nil {
			return err
		}
	}
	return t.Access.HoldSecondAccount(ctx, tenant, account, func() { t.recordProfile(ctx, who) })
}

// subject returns the digest of an account at the provider.
func (t *tenant) subject(sub string) nhi.Digest { return oversight.SubjectDigest(t.id, t.Issuer, sub) }

// applyUser links, refuses or gives groups to a sign-in that belongs to a user.
func (t *tenant) applyUser(ctx context.Context, who *openid.Identity) (justLinked bool, err error) {
	subject := t.subject(who.Subject)
	var provisioned bool
	var groups []string
	err = t.commit(ctx, func(s State) (e event, err error) {
		human, linked := people.Find(s, people.BySubject, subject)
		if !linked {
			human = t.userOf(s, who)
		}
		u := provision.GetUser(s, human)
		if provisioned = false; u == nil {
			return e, nil
		}
		if !u.Active {
			return e, &accessapi.Refusal{Message: "your identity provider has deactivated your access; ask its administrator"}
		}
		if !linked {
			if ok, err := t.mayLink(ctx, s, human, who); !ok {
				return e, err
			}
			e.body = &kind.SCIMLinkBody{Human: human, Subject: subject}
			justLinked = true
		}
		provisioned, groups = true, groupNames(s, human, nhi.ID{})
		return e, nil
	})
	if err == nil && !provisioned {
		return false, nil
	}
	if who.Groups = slices.Compact(slices.Sorted(slices.Values(append(groups, who.Groups...)))); errors.Is(who.GroupsErr, openid.ErrGroupOverage) {
		who.GroupsErr = nil
	}
	return justLinked, err
}
