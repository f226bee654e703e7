package approvalapi

import (
	"encoding/json"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/provision"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// Addresses returns every e-mail address that is known of a person: those that an admin or SCIM set,
// and the claims of their first and their latest sign-in. The person may have chosen the claims, so
// an address can raise a suspicion, but must never identify anybody.
func Addresses(s *State, human nhi.ID) []string {
	// Data that was never set, or was erased, stays empty.
	var contact kind.Contact
	entry := people.Get(s.View, human)
	_ = json.Unmarshal(s.Addendum(entry.SetIndex, entry.Contact), &contact)
	var user struct {
		SCIM struct{ UserName string }
	}
	if u := provision.GetUser(s.View, human); u != nil {
		_ = json.Unmarshal(s.Addendum(u.Index, u.Attributes), &user)
	}
	registered, latest := s.Personal(human), provision.GetProfile(s.View, human, s.Addendum)
	return names.OnlyAddresses(
		contact.Email, registered.Email, strings.TrimSuffix(registered.Name, names.Suffix(human)), user.SCIM.UserName,
		registered.SignInEmail, latest.Email, latest.UserName,
	)
}
