package provision

import (
	"encoding/json"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Profile is the addendum of a kind.Profile event: the claims of a person's latest sign-in. The
// person may have chosen both.
type Profile struct {
	UserName string `json:"preferred_username,omitempty"`
	Email    string `json:"sign_in_email,omitempty"`
}

// profileEvent says where a person's profile is stored.
type profileEvent struct {
	Index    uint64     `cbor:"1,keyasint"`
	Addendum nhi.Digest `cbor:"2,keyasint"`
}

// GetProfile returns a person's profile. It is empty if their claims have never changed, and after
// an erasure. addendum returns the data of an event's addendum.
func GetProfile(v ledger.View, human nhi.ID, addendum func(uint64, nhi.Digest) []byte) (p Profile) {
	e := getRow[profileEvent](v, key(profileRow, human[:]))
	if e == nil || json.Unmarshal(addendum(e.Index, e.Addendum), &p) != nil {
		return Profile{}
	}
	return p
}

func setProfile(v ledger.View, ev *ledger.Event, b *kind.ProfileBody) ledger.Decision {
	if len(ev.Addenda) != 1 {
		return meter.Refuse(verify.OutcomeInvalid, "the event must have one addendum")
	}
	if people.Get(v, b.Human).Subject == (nhi.Digest{}) {
		return meter.Refuse(verify.OutcomeNotFound, "this person is not linked to the identity provider")
	}
	e := profileEvent{Index: v.NextIndex(), Addendum: ev.Addenda[0]}
	return ledger.Decision{Writes: []ledger.Write{
		set(key(profileRow, b.Human[:]), canon.MustMarshal(e)), mark(eventKey(b.Human, e.Index), true),
	}}
}
