package kind

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/nhi"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

// The kinds of SCIM provisioning, from level.Provisioning. A node signs them. The Seen field of a
// body is the size of the log that the node read; the event conflicts with any later change.
const (
	SCIMUser   = "access.scim_user"
	SCIMLink   = "access.scim_link"
	SCIMGroup  = "access.scim_group"
	SCIMMember = "access.scim_member"
)

// Profile records that a person signed in with a new user name or e-mail address, from
// level.SCIMLinks. A node signs it, with or without SCIM, which may be turned on later.
const Profile = "access.profile"

// MaxSCIMText is the length in bytes of the longest SCIM attribute.
const MaxSCIMText = 1024

// SCIMUserBody creates, adopts, updates or deletes a user. Its one addendum has the attributes.
type SCIMUserBody struct {
	Human      nhi.ID     `cbor:"1,keyasint"`
	UserName   nhi.Digest `cbor:"2,keyasint"`
	ExternalID nhi.Digest `cbor:"3,keyasint,omitzero"`
	Active     bool       `cbor:"4,keyasint,omitempty"`
	Create     bool       `cbor:"5,keyasint,omitempty"` // registers the human
	Delete     bool       `cbor:"6,keyasint,omitempty"`
	Seen       uint64     `cbor:"7,keyasint,omitzero"`
}

// SCIMLinkBody links a person whom SCIM created to their account, at their first sign-in. From
// level.SCIMLinks on, it can replace an account that had only the user's name.
type SCIMLinkBody struct {
	Human   nhi.ID     `cbor:"1,keyasint"`
	Subject nhi.Digest `cbor:"2,keyasint"`
}

// SCIMGroupBody creates or renames a group, or deletes one without members.
type SCIMGroupBody struct {
	Group      nhi.ID `cbor:"1,keyasint"`
	Name       string `cbor:"2,keyasint"`
	ExternalID string `cbor:"3,keyasint,omitempty"`
	Delete     bool   `cbor:"4,keyasint,omitempty"`
	Seen       uint64 `cbor:"5,keyasint,omitzero"`
}

// SCIMMemberBody adds or removes a member of a group, or applies the group's new names to a member.
type SCIMMemberBody struct {
	Human  nhi.ID `cbor:"1,keyasint"`
	Group  nhi.ID `cbor:"2,keyasint"`
	Member bool   `cbor:"3,keyasint,omitempty"`
	// Subject, Rule and Groups are as in a PersonBody. They are empty for a person who is not linked.
	Subject nhi.Digest `cbor:"4,keyasint,omitzero"`
	Rule    string     `cbor:"5,keyasint,omitempty"`
	Groups  []string   `cbor:"6,keyasint,omitempty"`
	Seen    uint64     `cbor:"7,keyasint,omitzero"`
}

// ProfileBody names the person. The event's one addendum has the claims.
type ProfileBody struct {
	Human nhi.ID `cbor:"1,keyasint"`
}

// Kind implements Body.
func (*ProfileBody) Kind() string { return Profile }

// Kind implements Body.
func (*SCIMUserBody) Kind() string { return SCIMUser }

// Kind implements Body.
func (*SCIMLinkBody) Kind() string { return SCIMLink }

// Kind implements Body.
func (*SCIMGroupBody) Kind() string { return SCIMGroup }

// Kind implements Body.
func (*SCIMMemberBody) Kind() string { return SCIMMember }

// Check implements Body.
func (b *SCIMUserBody) Check() error {
	if b.Human.IsZero() || b.UserName == (nhi.Digest{}) || b.Delete && b.Active {
		return errors.New("the person or user name is missing, or a deleted user is active")
	}
	return nil
}

// Check implements Body.
func (b *SCIMLinkBody) Check() error {
	return (&PersonBody{Human: b.Human, Subject: b.Subject}).Check()
}

// Check implements Body.
func (b *SCIMGroupBody) Check() error {
	if b.Group.IsZero() || b.Name == "" || max(len(b.Name), len(b.ExternalID)) > MaxSCIMText {
		return fmt.Errorf("a group needs an ID and a name, and its names are limited to %d bytes", MaxSCIMText)
	}
	return nil
}

// Check implements Body.
func (b *SCIMMemberBody) Check() error {
	if b.Human.IsZero() || b.Group.IsZero() || b.Subject == (nhi.Digest{}) && (b.Rule != "" || len(b.Groups) > 0) {
		return errors.New("the person or group is missing, or a person who is not linked has groups")
	}
	return oversight.CheckGroups(b.Groups)
}

// Check implements Body.
func (b *ProfileBody) Check() error {
	if b.Human.IsZero() {
		return errors.New("the person is missing")
	}
	return nil
}

// DecodeSCIM is Decode for the kinds of SCIM provisioning and Profile.
func DecodeSCIM(kind string, raw []byte) (Body, error) {
	return decodeAny(kind, raw,
		new(SCIMUserBody), new(SCIMLinkBody), new(SCIMGroupBody), new(SCIMMemberBody), new(ProfileBody))
}
