package kind

import (
	"github.com/creto-systems/creto/nhi"
)

// MoveAccountBody is the body of `quota.account.move`: it puts an account, with all that is below it, below another one. Signed by
// the tenant's authority, or under a link that names the action on both parents, the old and the new; then the event's account is
// the new one. What was used, and the leases that were granted, stay charged where they were.
type MoveAccountBody struct {
	Account nhi.ID `cbor:"1,keyasint"`
	Parent  nhi.ID `cbor:"2,keyasint"` // zero = the tenant's root account
}

// Encode returns the canonical body.
func (b MoveAccountBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeMoveAccountBody parses and checks the body of `quota.account.move`.
func DecodeMoveAccountBody(body []byte) (*MoveAccountBody, error) {
	var b MoveAccountBody
	return &b, decode(body, &b, b.Check, "account move")
}

// Check refuses what is out of bounds.
func (b *MoveAccountBody) Check() error {
	switch {
	case b.Account.IsZero():
		return invalid("account", "is zero")
	case b.Account == b.Parent:
		return invalid("parent", "is the account itself")
	}
	return nil
}

// CloseAccountBody is the body of `quota.account.close`: nothing new is spent, set aside or created at the account or below it. What
// has happened is still recorded, and all history stays. Signed by the tenant's authority, or under a link that names the action on
// the account.
type CloseAccountBody struct {
	Account nhi.ID `cbor:"1,keyasint"`
	Reopen  bool   `cbor:"2,keyasint,omitempty"` // the contrary
}

// Encode returns the canonical body.
func (b CloseAccountBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeCloseAccountBody parses and checks the body of `quota.account.close`.
func DecodeCloseAccountBody(body []byte) (*CloseAccountBody, error) {
	var b CloseAccountBody
	return &b, decode(body, &b, b.Check, "account close")
}

// Check refuses what is out of bounds.
func (b *CloseAccountBody) Check() error {
	if b.Account.IsZero() {
		return invalid("account", "is zero")
	}
	return nil
}

// RenameAccountBody is the body of `quota.account.rename`, whose addendum has the account's new name.
// The tenant's authority signs it. From level 8, a tenant admin can rename a team.
type RenameAccountBody struct {
	Account nhi.ID `cbor:"1,keyasint"`
}

// Encode returns the canonical body.
func (b RenameAccountBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeRenameAccountBody parses and checks the body of `quota.account.rename`.
func DecodeRenameAccountBody(body []byte) (*RenameAccountBody, error) {
	var b RenameAccountBody
	return &b, decode(body, &b, b.Check, "account rename")
}

// Check refuses a body without an account.
func (b *RenameAccountBody) Check() error {
	if b.Account.IsZero() {
		return invalid("account", "is zero")
	}
	return nil
}
