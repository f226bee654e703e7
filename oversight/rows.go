package oversight

import (
	"encoding/binary"
	"errors"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// Oversight's tables. Keys are given without table and slot; integers in keys are big-endian. Values are canonical CBOR with
// integer keys. A request is its leaf index.
const (
	TablePolicy  ledger.Table = 0x40 // index → digests, chains and who published, written once
	TableText    ledger.Table = 0x41 // index → both texts of the policy, written once
	TableRequest ledger.Table = 0x42 // request → all that was frozen when it was opened, written once
	TableStatus  ledger.Table = 0x43 // request → where it stands; the only row of an allowed action; see also compactRow
	TableVote    ledger.Table = 0x44 // request ‖ human → the one vote of that human
	TableByState ledger.Table = 0x45 // state ‖ request → nothing
	TableByHuman ledger.Table = 0x46 // human, group or team ‖ 0 pending, 1 past ‖ request → nothing
	TableByAgent ledger.Table = 0x47 // agent, or the account of a budget request, ‖ request → nothing
	TablePending ledger.Table = 0x48 // agent ‖ request → nothing, while the request is pending

	TableByKey           ledger.Table = 0x49 // agent ‖ digest → request; see lookup.go
	TableComment         ledger.Table = 0x4a // request ‖ index → Comment
	TableStanding        ledger.Table = 0x4b // index → StandingGrant
	TableStandingByAgent ledger.Table = 0x4c // agent ‖ index → nothing, while the grant is usable
	TableStop            ledger.Table = 0x4d // agent, or zero for the tenant → Stop
	TableReview          ledger.Table = 0x4e // request → nothing, while a review is due
)

// Tables are oversight's own.
func Tables() []ledger.Table {
	return append([]ledger.Table{
		TablePolicy, TableText, TableRequest, TableStatus, TableVote, TableByState, TableByHuman, TableByAgent, TablePending,
		TableByKey, TableComment, TableStanding, TableStandingByAgent, TableStop, TableReview, TableTotal, TableManagers,
	}, people.Tables()...)
}

var errMissing = errors.New("part of it is missing")

// policyRow is a published policy without its texts, which Apply has no use for.
type policyRow struct {
	Epoch      uint64     `cbor:"1,keyasint"` // policy epoch that it began
	Time       int64      `cbor:"2,keyasint"`
	By         nhi.ID     `cbor:"3,keyasint"`
	Digest     nhi.Digest `cbor:"4,keyasint"` // authz.Bundle.Digest
	SoftDigest nhi.Digest `cbor:"5,keyasint"` // SHA-256 of the soft text
	Chains     []byte     `cbor:"6,keyasint"`
}

type textRow struct {
	Hard string `cbor:"1,keyasint"`
	Soft string `cbor:"2,keyasint"`
}

// requestRow is what was frozen when a request was opened.
type requestRow struct {
	Agent    nhi.ID             `cbor:"1,keyasint"`
	Key      nhi.KeyID          `cbor:"2,keyasint"` // the one that may claim; zero = any token of the agent
	Link     nhi.LinkID         `cbor:"3,keyasint"`
	Account  nhi.ID             `cbor:"4,keyasint"`
	Action   kind.Action        `cbor:"5,keyasint"`
	Digest   nhi.Digest         `cbor:"6,keyasint"` // of the action
	Rendered nhi.Digest         `cbor:"7,keyasint"`
	Reason   nhi.Digest         `cbor:"8,keyasint"` // addendum; zero = none
	Reserve  []kind.Reservation `cbor:"9,keyasint"`
	Payload  nhi.Digest         `cbor:"10,keyasint"`
	Request  nhi.Digest         `cbor:"11,keyasint"` // request digest: what votes sign
	Epoch    uint64             `cbor:"12,keyasint"` // of the policy
	Policy   nhi.Digest         `cbor:"13,keyasint"` // of the bundle
	Soft     nhi.Digest         `cbor:"14,keyasint"` // of its soft text
	Policies []string           `cbor:"15,keyasint"` // soft policies that an approval satisfies, sorted
	Chains   []kind.Chain       `cbor:"16,keyasint"` // with the humans that may in fact vote; a step may have none of its own
	Defined  nhi.Digest         `cbor:"17,keyasint"` // of the same chains as they were published
	Members  []nhi.ID           `cbor:"18,keyasint"` // of the requester's chain, sorted: none of them votes
	Created  int64              `cbor:"19,keyasint"`
	End      int64              `cbor:"20,keyasint"` // after it nothing is decided or claimed
	Nonce    [16]byte           `cbor:"21,keyasint"` // of the request's event

	// The remaining fields are zero below feature level 3.

	Bases       []Basis    `cbor:"22,keyasint,omitempty"`
	Memory      nhi.Digest `cbor:"23,keyasint,omitzero"` // addendum
	Checkpoint  nhi.Digest `cbor:"24,keyasint,omitzero"` // addendum
	Supersedes  uint64     `cbor:"25,keyasint,omitzero"`
	PolicyIndex uint64     `cbor:"26,keyasint,omitzero"`

	IdempotencyKey nhi.Digest `cbor:"27,keyasint,omitzero"` // from feature level 4

	// The remaining fields need level.ToolControl.

	Slot         uint32     `cbor:"28,keyasint,omitzero"` // see Series
	Execution    nhi.Digest `cbor:"29,keyasint,omitzero"` // set only for an allowed action
	Call         nhi.Digest `cbor:"30,keyasint,omitzero"`
	Conversation nhi.Digest `cbor:"31,keyasint,omitzero"`

	Owner nhi.ID `cbor:"32,keyasint,omitzero"` // set if the request asks kind.OwnerChain; from feature level 5

	// The remaining fields need level.BudgetRequests.

	Budget *kind.BudgetRaise `cbor:"33,keyasint,omitempty"` // set if Agent is a person who asks for it
	Team   nhi.ID            `cbor:"34,keyasint,omitzero"`  // whose managers or approvers are asked

	AnyMember bool `cbor:"35,keyasint,omitzero"` // see anymember.go; from level.LargeGroups
	Login     bool `cbor:"36,keyasint,omitzero"` // a login asked for the budget; from level.RequestFloods

	Causes    []kind.Cause `cbor:"37,keyasint,omitempty"` // from level.Causes
	TeamSteps []byte       `cbor:"38,keyasint,omitempty"` // by chain, a bit for each step that asks Team; from level.TeamChanges

	Hooked bool `cbor:"39,keyasint,omitzero"` // an allowed call of a coding client's hook; from level.EarlyEviction
}

// statusRow is where a request stands.
type statusRow struct {
	State    kind.State        `cbor:"1,keyasint"`
	Since    int64             `cbor:"2,keyasint"` // ns: when it became so
	Steps    []stepRow         `cbor:"3,keyasint"` // by chain
	Opens    int64             `cbor:"4,keyasint"` // ns: earliest claim; 0 before approval
	Claim    uint64            `cbor:"5,keyasint"` // index of the claim, once claimed
	Token    kind.FencingToken `cbor:"6,keyasint"`
	StartBy  int64             `cbor:"7,keyasint"`
	ReportBy int64             `cbor:"8,keyasint"`
	Leases   []uint64          `cbor:"9,keyasint"`
	Report   uint64            `cbor:"10,keyasint"` // index of the first report; 0 = none
	Result   kind.Result       `cbor:"11,keyasint"` // what it said, even if it came too late to count
	Outcome  nhi.Digest        `cbor:"12,keyasint"`

	// The remaining fields are zero below feature level 3.

	Comments     uint32     `cbor:"13,keyasint,omitzero"`
	Revision     nhi.Digest `cbor:"14,keyasint,omitzero"`
	Revised      uint64     `cbor:"15,keyasint,omitzero"` // index of the agent's last comment
	BreakGlass   nhi.ID     `cbor:"16,keyasint,omitzero"` // who approved it alone
	ReviewDue    bool       `cbor:"17,keyasint,omitzero"`
	Review       uint64     `cbor:"18,keyasint,omitzero"` // index of the last review
	Reviewer     nhi.ID     `cbor:"19,keyasint,omitzero"`
	ReviewNote   nhi.Digest `cbor:"20,keyasint,omitzero"` // addendum
	SupersededBy uint64     `cbor:"21,keyasint,omitzero"` // index of the event that used the suggested parameters

	Restores []ledger.Restore `cbor:"22,keyasint,omitempty"` // that reopened it, oldest first; from feature level 4

	// The remaining fields need level.ToolControl.

	// Allowed replaces the row in TableRequest for an action that needed no approval. There can be
	// many of those, and lists of requests should not have to skip them.
	Allowed      *requestRow `cbor:"23,keyasint,omitempty"`
	Call         nhi.Digest  `cbor:"24,keyasint,omitzero"` // of the claim
	Conversation nhi.Digest  `cbor:"25,keyasint,omitzero"` // of the claim

	Prompted bool `cbor:"26,keyasint,omitzero"` // the client claimed it to ask the owner; from feature level 5

	Notified []nhi.ID `cbor:"27,keyasint,omitempty"` // sorted; only with requestRow.AnyMember

	Voided bool `cbor:"28,keyasint,omitzero"` // an approval.void ended it
}

// stepRow is where one chain of a request stands.
type stepRow struct {
	Step     uint64 `cbor:"1,keyasint"` // from 0
	Deadline int64  `cbor:"2,keyasint"` // of the step
}

// voteRow is the one vote of one human on one request.
type voteRow struct {
	Choice    kind.Choice `cbor:"1,keyasint"`
	Index     uint64      `cbor:"2,keyasint"`
	Time      int64       `cbor:"3,keyasint"`
	Cast      bool        `cbor:"4,keyasint"` // while the request was pending; false = evidence only
	Reason    nhi.Digest  `cbor:"5,keyasint"` // addendum; zero = none
	Withdrawn uint64      `cbor:"6,keyasint"` // index of the withdrawal; 0 = none

	// The remaining fields are zero for an approval.vote.

	Assurance  kind.Assurance `cbor:"7,keyasint,omitzero"`
	Passkey    uint64         `cbor:"8,keyasint,omitzero"`  // index of its enrollment
	Parameters []byte         `cbor:"9,keyasint,omitempty"` // suggested by an edit
	Standing   bool           `cbor:"10,keyasint,omitzero"` // Index is a standing grant
	Arguments  nhi.Digest     `cbor:"11,keyasint,omitzero"` // addendum suggested by an edit of an erasable action

	Memberships []membership `cbor:"12,keyasint,omitempty"` // only with requestRow.AnyMember
}

func requestKey(id uint64) []byte { return binary.BigEndian.AppendUint64(nil, id) }

func voteKey(id uint64, human nhi.ID) []byte { return append(requestKey(id), human[:]...) }

func stateKey(s kind.State, id uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{byte(s)}, id)
}

// The two phases of a request in the queue of a human.
const (
	phasePending = 0
	phasePast    = 1
)

func humanKey(human nhi.ID, phase byte, id uint64) []byte {
	return binary.BigEndian.AppendUint64(append(human[:], phase), id)
}

func agentKey(agent nhi.ID, id uint64) []byte { return binary.BigEndian.AppendUint64(agent[:], id) }

// keyIndex returns the index at the end of a key.
func keyIndex(key []byte) uint64 { return binary.BigEndian.Uint64(key[len(key)-8:]) }
