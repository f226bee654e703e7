package scim

import (
	"cmp"
	"context"
	"strings"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/provision"
	"github.com/creto-systems/creto/nhi"
)

// recordProfile stores a known person's user name and e-mail address if they have changed, so that
// SCIM finds the person after a rename. A failure does not stop the sign-in; the next one tries again.
func (t *tenant) recordProfile(ctx context.Context, who *openid.Identity) {
	err := t.commitOnce(ctx, func(s State) (event, error) { return t.profileEvent(s, who), nil })
	if err != nil {
		t.Logger.Warn("cannot record the user name of a sign-in", "tenant", t.id.String(), "error", err)
	}
}

func (t *tenant) profileEvent(s State, who *openid.Identity) event {
	if max(len(who.UserName), len(who.Email)) > kind.MaxSCIMText {
		return event{}
	}
	human, linked := people.Find(s, people.BySubject, t.subject(who.Subject))
	if !linked || !people.Active(s, human) {
		return event{}
	}
	name, _ := s.Contact(human)
	if name == "" { // erased
		return event{}
	}
	name = strings.TrimSuffix(name, names.Suffix(human))
	p := provision.GetProfile(s, human, s.Addendum)
	// A claim is empty if the sign-in did not ask for it.
	changed := func(claim, known string) bool { return claim != "" && !strings.EqualFold(claim, known) }
	if !changed(who.UserName, cmp.Or(p.UserName, name)) &&
		!changed(who.Email, cmp.Or(p.Email, s.FirstEmail(human), name)) {
		return event{}
	}
	p.UserName, p.Email = cmp.Or(who.UserName, p.UserName), cmp.Or(who.Email, p.Email)
	return event{&kind.ProfileBody{Human: human}, []nhi.Addendum{newAddendum(p)}}
}
