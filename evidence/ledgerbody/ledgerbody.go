// Package ledgerbody declares the bodies of the ledger's own leaves that evidence files contain.
//
// The packages that write them link the storage engine, which does not build for a browser. A test
// keeps these declarations equal to theirs, where the fields are documented.
package ledgerbody

import "github.com/creto-systems/creto/nhi"

// Kinds of leaves, from the packages ledger and outbox.
const (
	KindRestored       = "system.restored"
	KindRecovered      = "system.recovered"
	KindTenantRestored = "system.tenant.restored"
	KindPruned         = "system.pruned"
	KindRetentionSet   = "admin.retention.set"
	KindEraseSubject   = "admin.erase.subject"
	KindEraseTenant    = "admin.erase.tenant"
	KindErasedLeaves   = "system.erased.leaves"
	KindSent           = "outbox.sent"
)

// Values of fields.
const (
	Recovered       = 2 // Restore.How after the loss of a quorum
	RetainActivity  = 3 // the retention class of KindSent
	RetainArguments = 4 // the retention class of an allowed action's arguments
)

// Restore is ledger.Restore.
type Restore struct {
	How       uint8      `cbor:"1,keyasint"`
	Cutoff    int64      `cbor:"2,keyasint"`
	Time      int64      `cbor:"3,keyasint"`
	Prepared  int64      `cbor:"4,keyasint"`
	Statement nhi.Digest `cbor:"5,keyasint"`
	Index     uint64     `cbor:"6,keyasint"`
	Resumed   int64      `cbor:"7,keyasint"`
	Stopped   bool       `cbor:"8,keyasint,omitzero"`
}

// PrunedBody is ledger.PrunedBody.
type PrunedBody struct {
	Class  uint8  `cbor:"1,keyasint"`
	From   uint64 `cbor:"2,keyasint"`
	To     uint64 `cbor:"3,keyasint"`
	Pruned uint64 `cbor:"4,keyasint"`
	Kept   uint64 `cbor:"5,keyasint"`
	Before int64  `cbor:"6,keyasint"`
	Policy uint64 `cbor:"7,keyasint"`
}

// RetentionBody is ledger.RetentionBody.
type RetentionBody struct {
	Classes []ClassDays `cbor:"1,keyasint"`
}

// ClassDays is ledger.ClassDays.
type ClassDays struct {
	Class uint8  `cbor:"1,keyasint"`
	Days  uint64 `cbor:"2,keyasint"`
}

// EraseSubjectBody is ledger.EraseSubjectBody.
type EraseSubjectBody struct {
	Subject nhi.ID `cbor:"1,keyasint"`
}

// ErasedLeavesBody is ledger.ErasedLeavesBody.
type ErasedLeavesBody struct {
	Act     uint64   `cbor:"1,keyasint"`
	Indices []uint64 `cbor:"2,keyasint"`
}

// EraseTenantBody is ledger.EraseTenantBody.
type EraseTenantBody struct {
	Tenant nhi.ID `cbor:"1,keyasint"`
}

// SentBody is outbox.SentBody.
type SentBody struct {
	Channel    string   `cbor:"1,keyasint"`
	Take       uint64   `cbor:"2,keyasint"`
	Results    []Result `cbor:"3,keyasint"`
	Connection struct {
		Index uint64 `cbor:"1,keyasint"`
		Error string `cbor:"2,keyasint,omitempty"`
	} `cbor:"4,keyasint,omitzero"`
}

// Result is outbox.Result.
type Result struct {
	Message     [24]byte `cbor:"1,keyasint"`
	Subject     uint64   `cbor:"2,keyasint,omitzero"`
	Receipt     string   `cbor:"3,keyasint,omitempty"`
	Skipped     bool     `cbor:"4,keyasint,omitzero"`
	Error       string   `cbor:"5,keyasint,omitempty"`
	Permanent   bool     `cbor:"6,keyasint,omitzero"`
	RetryAfter  int64    `cbor:"7,keyasint,omitzero"`
	Reached     []nhi.ID `cbor:"8,keyasint,omitempty"`
	RateLimited bool     `cbor:"9,keyasint,omitzero"`
	FailOver    bool     `cbor:"10,keyasint,omitzero"`
	Disable     bool     `cbor:"11,keyasint,omitzero"`
}

// Enrolled is approver.Enrolled.
type Enrolled struct {
	Invitation uint64 `cbor:"1,keyasint,omitzero"`
	Passkey    uint64 `cbor:"2,keyasint,omitzero"`
}
