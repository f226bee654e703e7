package kind

import (
	"fmt"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
)

// SetTeam is the kind that replaces a team's record. It needs feature level 6.
const SetTeam = "team.set"

// TeamBody is the record that makes an account a team. It decides which rules apply to the team's
// agents and who approves their actions, so its signer needs all that a publication needs.
type TeamBody struct {
	Account     nhi.ID `cbor:"1,keyasint"`
	Supervision string `cbor:"2,keyasint"` // off, record or enforce
	// Groups and People are the approvers, ascending. Without any, a step that asks the team fails.
	Groups []string `cbor:"3,keyasint,omitempty"`
	People []nhi.ID `cbor:"4,keyasint,omitempty"`
	// OwnLogin means that its coding agents call models with their users' own logins by default.
	OwnLogin bool `cbor:"5,keyasint,omitempty"`
}

// Kind implements Body.
func (*TeamBody) Kind() string { return SetTeam }

// Encode checks the body and returns its canonical encoding.
func (b *TeamBody) Encode() ([]byte, error) { return EncodeBody(b) }

func (b *TeamBody) check() error {
	if b.Account.IsZero() {
		return invalid("account", "is missing")
	}
	if !callerteam.ValidSupervision(b.Supervision) {
		return invalid("supervision", "must be off, record or enforce")
	}
	if err := CheckGroups(b.Groups); err != nil {
		return err
	}
	return checkPeople("approvers", b.People)
}

// OtherPrograms returns the addendum by which a team's record says whether its people can run programs
// that have no hook. It needs feature level 7. A record without one keeps the setting, so that a
// released client cannot change it.
func OtherPrograms(allowed bool) nhi.Addendum {
	return nhi.Addendum{Data: fmt.Appendf(nil, `{"other_programs":%t}`, allowed)}
}
