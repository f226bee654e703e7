// Package people is the replicated directory of the people who decide: their groups, contact
// details, passkeys, absences and console sessions. It also authenticates the person behind an
// event that a node signed.
package people

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/oversight/kind"
)

// The directory's tables.
const (
	TableApprover ledger.Table = 0x8c // human → Approver; human ‖ "r" → refusal
	TableIndex    ledger.Table = 0x8d // Index ‖ digest → human
	TableSession  ledger.Table = 0x8e // SHA-256 of the token, or a used challenge → Session
	TableAddenda  ledger.Table = 0x8f // human ‖ index → nothing: events of others with the human's personal data
)

// Tables returns the directory's tables.
func Tables() []ledger.Table {
	return []ledger.Table{TableApprover, TableIndex, TableSession, TableAddenda}
}

// Approver is a human's entry. Every human has one, which is empty at first. Fields named Index
// hold the event that set the values before them.
type Approver struct {
	Groups   []string   `cbor:"1,keyasint,omitempty"` // assigned by the authority or a tenant admin
	Contact  nhi.Digest `cbor:"2,keyasint,omitzero"`
	Slack    nhi.Digest `cbor:"3,keyasint,omitzero"`
	SetIndex uint64     `cbor:"4,keyasint,omitzero"`

	ClaimedGroups []string `cbor:"5,keyasint,omitempty"` // from the last OpenID Connect sign-in
	ClaimIndex    uint64   `cbor:"6,keyasint,omitzero"`

	Subject  nhi.Digest `cbor:"7,keyasint,omitzero"`
	Passkeys []Passkey  `cbor:"8,keyasint,omitempty"` // oldest first
	Previous uint64     `cbor:"9,keyasint,omitzero"`  // see kind.Actor

	Invitation      nhi.Digest `cbor:"10,keyasint,omitzero"`
	InvitationEnd   int64      `cbor:"11,keyasint,omitzero"`
	InvitationIndex uint64     `cbor:"12,keyasint,omitzero"`

	AwayUntil  int64  `cbor:"13,keyasint,omitzero"`
	Substitute nhi.ID `cbor:"14,keyasint,omitzero"`
	AwayIndex  uint64 `cbor:"15,keyasint,omitzero"`
	// AwayAssurance is that of the event. A chain with a higher minimum ignores the absence.
	AwayAssurance kind.Assurance `cbor:"17,keyasint,omitzero"`

	Unreviewed uint64 `cbor:"16,keyasint,omitzero"` // the request of a break-glass approval that awaits review

	HeldFor   []nhi.ID `cbor:"18,keyasint,omitempty"` // whom the first sign-in matches; it is held while there are any
	Different []nhi.ID `cbor:"19,keyasint,omitempty"` // whom an admin declared to be other people

	// These are from level.OneVote; see holders.go.
	SawLink    []nhi.ID `cbor:"20,keyasint,omitempty"` // of the invitation; ascending
	Holders    []nhi.ID `cbor:"21,keyasint,omitempty"` // who else can have the person's credentials; ascending
	HadPasskey bool     `cbor:"22,keyasint,omitzero"`  // one was revoked
}

// Passkey is an enrolled credential.
type Passkey struct {
	Credential webauthn.Credential `cbor:"1,keyasint"`
	Index      uint64              `cbor:"2,keyasint"`
	Time       int64               `cbor:"3,keyasint"`
}

// Session is a sign-in to the console.
type Session struct {
	Human nhi.ID `cbor:"1,keyasint"`
	End   int64  `cbor:"2,keyasint"` // ns
	Index uint64 `cbor:"3,keyasint"`
}

// Index is a way to find a human by a digest.
type Index byte

// The indexes.
const (
	BySlack      Index = 's' // kind.SlackDigest
	BySubject    Index = 'o' // kind.SubjectDigest
	ByInvitation Index = 'i' // SHA-256 of the secret; the invitation may have expired
	ByPasskey    Index = 'p' // SHA-256 of the credential ID
	byGroup      Index = 'g' // followed by the name, a zero byte and the human
)

func (i Index) key(d nhi.Digest) []byte { return append([]byte{byte(i)}, d[:]...) }

func groupPrefix(group string) []byte { return append(append([]byte{byte(byGroup)}, group...), 0) }

// Get returns a human's entry.
func Get(v ledger.View, human nhi.ID) *Approver {
	a, _ := rows.Value[Approver](v, TableApprover, human[:])
	return &a
}

// Find returns the human that a digest identifies.
func Find(v ledger.View, index Index, d nhi.Digest) (human nhi.ID, ok bool) {
	value, ok := v.Get(TableIndex, index.key(d))
	copy(human[:], value)
	return human, ok
}

// Members returns up to limit members of a group, ascending.
func Members(v ledger.View, group string, limit int) (humans []nhi.ID) {
	v.Scan(TableIndex, groupPrefix(group), nil, false, func(_, value []byte) bool {
		humans = append(humans, nhi.ID(value))
		return len(humans) < limit
	})
	return humans
}

// MembersFrom returns up to limit members of a group, ascending from an ID and then from the first.
func MembersFrom(v ledger.View, group string, from nhi.ID, limit int) (humans []nhi.ID) {
	v.Scan(TableIndex, groupPrefix(group), append(groupPrefix(group), from[:]...), false, func(_, value []byte) bool {
		humans = append(humans, nhi.ID(value))
		return len(humans) < limit
	})
	if len(humans) == limit {
		return humans
	}
	return append(humans, slices.DeleteFunc(Members(v, group, limit-len(humans)), func(id nhi.ID) bool {
		return bytes.Compare(id[:], from[:]) >= 0
	})...)
}

// Membership returns the event that put the approver in a group, or 0 if they are not in it.
func (a *Approver) Membership(group string) uint64 {
	switch {
	case slices.Contains(a.Groups, group):
		return a.SetIndex
	case slices.Contains(a.ClaimedGroups, group):
		return a.ClaimIndex
	}
	return 0
}

// GetSession returns the session of a token's digest, if it is valid at a time, its human is active,
// and their provider has not refused or deactivated them since.
func GetSession(v ledger.View, token nhi.Digest, at int64) (*Session, bool) {
	s, ok := rows.Value[Session](v, TableSession, token[:])
	return &s, ok && at < s.End && Active(v, s.Human) && !SessionEnded(v, s.Human, s.Index)
}

// Active reports whether an ID belongs to a human who is not suspended, revoked or held.
func Active(v ledger.View, id nhi.ID) bool { return activeHuman(v, id) && !Held(v, id) }

func activeHuman(v ledger.View, id nhi.ID) bool {
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), id, v.NextIndex())
	return err == nil && who.Type == registry.Human && who.Status == registry.Active
}

// Writes returns the writes that store an entry and keep the indexes in step with it.
func (a *Approver) Writes(v ledger.View, human nhi.ID) []ledger.Write {
	writes := []ledger.Write{{Table: TableApprover, Key: human[:], Value: canon.MustMarshal(a)}}
	before, after := Get(v, human).indexKeys(human), a.indexKeys(human)
	for _, key := range before {
		if !slices.Contains(after, key) {
			writes = append(writes, ledger.Write{Table: TableIndex, Key: []byte(key), Delete: true})
		}
	}
	for _, key := range after {
		if !slices.Contains(before, key) {
			writes = append(writes, ledger.Write{Table: TableIndex, Key: []byte(key), Value: human[:]})
		}
	}
	return writes
}

func (a *Approver) indexKeys(human nhi.ID) (keys []string) {
	add := func(index Index, d nhi.Digest) {
		if d != (nhi.Digest{}) {
			keys = append(keys, string(index.key(d)))
		}
	}
	add(BySlack, a.Slack)
	add(BySubject, a.Subject)
	add(ByInvitation, a.Invitation)
	for i := range a.Passkeys {
		add(ByPasskey, PasskeyDigest(a.Passkeys[i].Credential.ID))
	}
	for _, group := range slices.Concat(a.Groups, a.ClaimedGroups) {
		keys = append(keys, string(append(groupPrefix(group), human[:]...)))
	}
	return keys
}

// NotePersonalData records that the current event holds a human's personal data.
func NotePersonalData(v ledger.View, human nhi.ID) ledger.Write {
	return noteAddendaAt(human, v.NextIndex())
}

func noteAddendaAt(human nhi.ID, index uint64) ledger.Write {
	return ledger.Write{Table: TableAddenda, Key: binary.BigEndian.AppendUint64(human[:], index)}
}

// about lists the events that NotePersonalData recorded, for the human's erasure.
func about(v ledger.View, human nhi.ID, from uint64, fn func(uint64) bool) {
	v.Scan(TableAddenda, human[:], binary.BigEndian.AppendUint64(human[:], from), false, func(key, _ []byte) bool {
		return fn(binary.BigEndian.Uint64(key[len(human):]))
	})
}

// Refuse returns a refusal with a kind.Refusal as its detail.
func Refuse(code verify.OutcomeCode, reason kind.Reason, hint string) ledger.Decision {
	return ledger.Decision{Outcome: code, Detail: canon.MustMarshal(kind.Refusal{Reason: reason, Hint: hint})}
}
