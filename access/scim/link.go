package scim

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/provision"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/nhi"
)

// subjectSample is how many linked users show whether the provider's external IDs are subjects.
const subjectSample = 15

// userOf returns the user to whom a new account belongs, or zero: the one who has its subject as
// their external ID, or else an unlinked one with its user name.
func (t *tenant) userOf(s State, who *openid.Identity) nhi.ID {
	byID := provision.UsersByExternalID(s, t.digest(who.Subject))
	// Unlike the digest, a subject is case-sensitive.
	named := slices.DeleteFunc(slices.Clone(byID), func(id nhi.ID) bool {
		return !provision.IsUser(s, id) || externalIDOf(s, id) != who.Subject
	})
	for _, human := range named {
		if provision.GetUser(s, human).Active && !isLinked(s, human) {
			return human
		}
	}
	if len(named) > 0 {
		return named[0]
	}
	for _, human := range byID {
		if provision.GetUser(s, human).Deleted && !isLinked(s, human) {
			return human
		}
	}
	human := provision.UserByName(s, t.digest(who.UserName))
	u := provision.GetUser(s, human)
	if u == nil || isLinked(s, human) || u.ExternalID != (nhi.Digest{}) && t.externalIDsAreSubjects(s) {
		return nhi.ID{}
	}
	return human
}

func externalIDOf(s State, human nhi.ID) string { return text(attributesOf(s, human), "externalId") }

// externalIDsAreSubjects reports whether a user's external ID names their account, so that an account
// with only the same name is somebody else's. In Entra ID it does not, because each application gets
// its own subjects. Without the setting, the majority of some linked users decides.
func (t *tenant) externalIDsAreSubjects(s State) bool {
	if t.ExternalIDIsSubject {
		return true
	}
	var sampled, equal int
	for _, human := range provision.Users(s) {
		subject := people.Get(s, human).Subject
		if subject == (nhi.Digest{}) || provision.GetUser(s, human).ExternalID == (nhi.Digest{}) {
			continue
		}
		if subject == t.subject(externalIDOf(s, human)) {
			equal++
		}
		if sampled++; sampled == subjectSample {
			break
		}
	}
	return equal > sampled/2
}

// checkRelink returns a refusal unless a user can move to the account that their external ID names.
func (t *tenant) checkRelink(s State, human nhi.ID) error {
	t.Logger.Warn("a SCIM user was linked to an account other than their externalId; review the person's "+
		"activity, and set scim_external_id_is_subject", "tenant", t.id.String(), "person", human.String())
	if provision.Relinkable(s, human) {
		return nil
	}
	return &accessapi.Refusal{Message: fmt.Sprintf("another account is linked to your user, the person %s; "+
		"ask a tenant admin to review that person's activity and to invite you as that person", human)}
}

// mayLink reports whether a first sign-in becomes a user without an administrator. Otherwise it is
// held or refused, so that it never becomes a second person whom SCIM cannot suspend.
func (t *tenant) mayLink(ctx context.Context, s State, human nhi.ID, who *openid.Identity) (bool, error) {
	if isLinked(s, human) {
		err := t.checkRelink(s, human)
		return err == nil, err
	}
	similar, err := t.Access.SimilarPeople(ctx, t.id, who.UserName, who.Email, who.Name)
	// A match with a linked person holds the user after the link, so that SCIM still manages them.
	similar = slices.DeleteFunc(similar, func(id nhi.ID) bool { return isLinked(s, id) })
	// The provider itself tells apart the users that it created.
	other := slices.ContainsFunc(similar, func(id nhi.ID) bool {
		u := provision.GetUser(s, id)
		return u == nil || !u.Created
	})
	switch {
	case err != nil:
		return false, err
	case !other && provision.Linkable(s, human):
		return true, nil
	case slices.Contains(similar, human) && signin.Admits(s, who.Groups):
		return false, nil // sign-in holds it
	}
	return false, &accessapi.Refusal{Message: fmt.Sprintf("your account is not linked to the person %s yet; ask a tenant admin to invite that person", human)}
}
