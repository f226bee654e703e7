package scim

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/provision"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// returning returns the deactivated or deleted user whom a new user describes, or zero.
func (t *tenant) returning(s State, userName, externalID string) nhi.ID {
	human, bySubject := people.Find(s, people.BySubject, t.subject(externalID))
	if !bySubject {
		human = provision.UserByName(s, t.digest(userName))
	}
	u := provision.GetUser(s, human)
	if u == nil || u.Active {
		return nhi.ID{}
	}
	// A user with another external ID is somebody else, whose name has been reused.
	sameID := externalID != "" && u.ExternalID == t.digest(externalID)
	if bySubject || sameID || u.Deleted && u.ExternalID == (nhi.Digest{}) {
		return human
	}
	return nhi.ID{}
}

// adopt returns the existing person whom a new user describes, or zero.
func (t *tenant) adopt(s State, userName, externalID string) (nhi.ID, error) {
	if human := t.returning(s, userName, externalID); !human.IsZero() {
		return human, nil
	}
	if human, ok := people.Find(s, people.BySubject, t.subject(externalID)); ok {
		if provision.IsUser(s, human) {
			return nhi.ID{}, taken("user %s already has the account %q", human, externalID)
		}
		return human, nil
	}
	people, err := t.unprovisioned(s, userName, externalID)
	// Of an invited person and one who has signed in, the second is the provider's user.
	if linked := slices.DeleteFunc(slices.Clone(people), func(id nhi.ID) bool { return !isLinked(s, id) }); len(linked) > 0 {
		people = linked
	}
	switch {
	case err != nil:
		return nhi.ID{}, err
	case len(people) == 0:
		return nhi.ID{}, t.checkNamesakes(s, userName, externalID)
	case len(people) > 1:
		return nhi.ID{}, taken("the people %s all have the name or e-mail address %q; revoke or change all but one", people, userName)
	}
	return people[0], nil
}

// checkNamesakes refuses a new user whose name differs only by a domain from that of somebody who has
// signed in. If they are the same person, deactivating the user would not stop them.
func (t *tenant) checkNamesakes(s State, userName, externalID string) error {
	label, _, isAddress := strings.Cut(userName, "@")
	if !isAddress {
		label += "@"
	}
	people, err := t.unprovisioned(s, label, externalID)
	for _, human := range people {
		if name, email := s.Contact(human); isLinked(s, human) && email == "" {
			return taken("%q may be %q, who has signed in; send the preferred_username claim as userName, "+
				"or set that person's own address with `creto approver set %s --email ADDRESS`", userName, name, human)
		}
	}
	return err
}

// status returns Revoked for anything but a registered human.
func status(s State, human nhi.ID) registry.Status {
	who, err := registry.ResolveIdentity(ledger.RegistryView(s), human, s.NextIndex())
	if err != nil || who.Type != registry.Human {
		return registry.Revoked
	}
	return who.Status
}

func isLinked(s State, human nhi.ID) bool { return people.Get(s, human).Subject != nhi.Digest{} }

// peopleIndex finds people by name or e-mail address without decrypting them all. It is built at its
// first use and then follows the log. It has only digests, and may have outdated ones.
type peopleIndex struct {
	mu     sync.Mutex
	next   uint64
	people map[nhi.Digest][]nhi.ID
}

// labels returns the digests of a person's latest user name, its part up to "@", their contact
// address, and a name that an admin gave them. A revoked or provisioned person has none.
func (t *tenant) labels(s State, human nhi.ID) []nhi.Digest {
	if status(s, human) == registry.Revoked || provision.GetUser(s, human) != nil {
		return nil
	}
	name, email := s.Contact(human)
	name = strings.TrimSuffix(name, names.Suffix(human))
	latest := cmp.Or(provision.GetProfile(s, human, s.Addendum).UserName, name)
	local := latest[:strings.IndexByte(latest, '@')+1]
	digests := []nhi.Digest{t.digest(latest), t.digest(local), t.digest(email)}
	// The name from a first sign-in may be somebody else's by now.
	if !signin.GetPerson(s, human).Created {
		digests = append(digests, t.digest(name))
	}
	return slices.DeleteFunc(digests, func(d nhi.Digest) bool { return d == nhi.Digest{} })
}

// unprovisioned returns the people with a name or e-mail address whom SCIM does not manage. It omits
// those who have signed in, if the external ID names another account.
func (t *tenant) unprovisioned(s State, label, externalID string) ([]nhi.ID, error) {
	people, err := t.withLabel(s, label)
	if len(people) > 0 && externalID != "" && t.externalIDsAreSubjects(s) {
		people = slices.DeleteFunc(people, func(id nhi.ID) bool { return isLinked(s, id) })
	}
	return people, err
}

// withLabel updates the index, and returns the people who have a label.
func (t *tenant) withLabel(s State, label string) (changed []nhi.ID, err error) {
	x := &t.people
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.people == nil {
		x.people = make(map[nhi.Digest][]nhi.ID)
		for _, who := range registry.ListIdentities(ledger.RegistryView(s), nhi.ID{}, math.MaxInt, s.NextIndex()) {
			changed = append(changed, who.ID)
		}
	} else if changed, err = s.Renamed(x.next); err != nil {
		return nil, err
	}
	// A request with an older state moves next back, so the following one reads those events again.
	x.next = s.NextIndex()
	for _, id := range changed {
		for _, d := range t.labels(s, id) {
			if !slices.Contains(x.people[d], id) {
				x.people[d] = append(x.people[d], id)
			}
		}
	}
	want := t.digest(label)
	return slices.DeleteFunc(slices.Clone(x.people[want]), func(id nhi.ID) bool { return !slices.Contains(t.labels(s, id), want) }), nil
}
