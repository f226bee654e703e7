package ledger

import (
	"context"
	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// Table is the first byte of every key in the store. Package level assigns the ranges.
type Table byte

// Logs that belong to no tenant.
const (
	SystemSlot = store.SystemSlot // the system log
	SpineSlot  = store.SpineSlot  // the spine
)

// View is the read-only state of one tenant, showing everything before this event, earlier events of the same command
// included. A store error panics inside the view with a type of this package, and the ledger stops the node; a handler must
// not recover. Returned slices must not be modified or kept beyond the call.
//
// A handler may read its own tables and those of any other domain (0x20 and above). Of the ledger's own tables only those
// of administration are visible (tenants, nodes, read tokens); reading any other one stops the node.
type View interface {
	// Get returns the value of a key, given without table and slot.
	Get(t Table, key []byte) (value []byte, ok bool)
	// Scan calls fn for the keys that begin with prefix, in ascending or (reverse) descending order, until fn returns
	// false. from is inclusive and begins with prefix; nil means the first key, or the last one in reverse. In reverse, a key
	// that extends from counts as being beyond it.
	Scan(t Table, prefix, from []byte, reverse bool, fn func(key, value []byte) (more bool))
	// Leaf returns an earlier leaf of the tenant; false if there is none, or it has been pruned. It is slow, and for rare kinds.
	Leaf(index uint64) (Recorded, bool)
	// System is the view of slot 0 of the same ledger, the system log.
	System() View
	// Tenant describes the tenant; in slot 0 only Zone and Created say something.
	Tenant() Tenant
	LedgerID() nhi.Digest
	// NextIndex is the index the leaf of this event will get if it gets one.
	NextIndex() uint64
	// Epochs are the tenant's epochs before this event.
	Epochs() verify.Epochs
	// Active is the active feature level; the first is 1. Any change to what a handler returns, even a fix, stands behind
	// v.Active() >= N.
	Active() uint32
}

// Tenant is what the ledger knows of a tenant.
type Tenant struct {
	Slot         uint32 // permanent
	ID           nhi.ID
	AuthorityID  nhi.ID    // the tenant's identity authority
	AuthorityKey nhi.KeyID // its first key
	Zone         string    // IANA time zone of its periods, "UTC" by default
	Strict       bool      // refuses billable asks while commit times are not certified; see also StrictAccess
	Created      uint64    // index in the system log
}

// Stamp is the commit time of one leaf: consensus time, unique in the ledger and strictly increasing.
type Stamp struct {
	Time    int64 // Unix nanoseconds
	Quality verify.Quality
}

// Write is one row that a Decision sets or deletes. Key is without table and slot: the ledger puts the event's own tenant in
// front, and stops the node if Table is not one of the handler's.
type Write struct {
	Table  Table
	Key    []byte
	Value  []byte
	Delete bool
}

// Timer asks for Expire at Due by consensus time. Its identity is (Due, Name, Ref); setting an existing one changes nothing,
// cancelling an absent one neither.
type Timer struct {
	Due    int64  // Unix nanoseconds
	Name   string // "<handler>.<what>": the part before the first dot names the handler that is called
	Ref    []byte // what expires, in the handler's own terms; at most MaxTimerRef bytes
	Cancel bool
}

// SystemLeaf is a leaf that Apply itself brings about: an expiry, an escalation, a notice. It has no signature; its cause is
// the event of the Decision it comes from or, from Expire, the tick.
type SystemLeaf struct {
	Kind       string // "system.…"
	Body       []byte // canonical CBOR; becomes the payload
	Agent      nhi.ID // whom it concerns; zero = nobody
	Link       nhi.LinkID
	Account    nhi.ID
	Quantities []verify.Quantity
	Lease      *verify.LeaseRef
	CauseKind  verify.CauseKind // 0 = the event (or, from Expire, the tick)
	Ref        []byte           // cause's reference, at most verify.MaxCauseRef bytes
}

// EpochMask names epochs of a tenant that a Decision raises by one.
type EpochMask uint8

// The epochs of a tenant. A policy verdict is valid only under the epochs it was made under.
const (
	BumpPolicy     EpochMask = 1 << iota // the policy sets changed
	BumpEntities                         // identities, accounts or groups changed
	BumpRevocation                       // something that was valid no longer is
)

// Decision is what a handler makes of an event.
type Decision struct {
	// Outcome other than accepted: Writes, Timers, Leaves, Bump and EraseAddenda are not applied; the refusal's leaf is.
	Outcome verify.OutcomeCode
	// Detail answers the caller: canonical CBOR, at most MaxDetail bytes. Its digest stands in the leaf; it is stored, so
	// that a retry gets it again.
	Detail     []byte
	Writes     []Write
	Timers     []Timer
	Leaves     []SystemLeaf
	Bump       EpochMask
	Quantities []verify.Quantity // ascending by meter
	Lease      *verify.LeaseRef
	Reverses   *uint64 // a leaf that still stands, as View.Leaf tells
	Imported   bool    // see verify.Leaf; only from level.ImportedRepeats
	// EraseAddenda are the indices of leaves whose addenda and record keys are deleted (identity and admin kinds, and see Kind.Transient).
	EraseAddenda []uint64
	// SetRoles replaces the roles of identities of the tenant. Only [DelegableRoles] are allowed.
	SetRoles []RoleSetBody
	// Deprovisioned are people whom their identity provider has removed. From level.AccessList, that revokes the
	// read tokens that they made, as revoking them does.
	Deprovisioned []nhi.ID
	// Stale means that the verdict no longer applies. The event gets no leaf, the other fields are
	// ignored, and the edge evaluates policy again. Use it only from level.ToolControl.
	Stale bool
	// KeepWrites applies Writes and Timers although Outcome is a refusal. Use it only from
	// level.ToolControl.
	KeepWrites bool

	effect effect // what only the ledger's own handlers bring about
}

// Event is what a handler is given: the signed bytes and what the ledger has resolved about their signer, never copies of
// fields made elsewhere.
type Event struct {
	*nhi.Event
	Payload       []byte
	PayloadDigest nhi.Digest
	Key           nhi.KeyID
	Signer        *registry.Identity // for whom the key signed (Authority.Signer), as of NextIndex; nil only for the registration of the tenant's authority by itself
	SignerSystem  bool               // the signer stands in slot 0 (a node), not in the tenant
	Chain         *registry.Chain    // nil when Link is zero; verified at this index and stamp
	Flagged       verify.OutcomeCode // a fact whose authority is gone is recorded anyway, and this says why (0 = fine)
	Verdict       Verdict            // what the edge decided; zero for kinds without Cedar
	Relay         nhi.ID             // the service that signed for a token, or zero
	Confirmed     bool               // Signer confirmed it with a passkey, and Key is a node's; see Confirmation
	Second        nhi.ID             // the admin who confirmed it after Signer, or zero; see ByTwoAdmins
	Lost          bool               // it was accepted before a restore, and Key is a node's; see LostUsage
	// Token is the token for whose holder a node or a relay signed, or nil. Do not modify it.
	Token *registry.Token
}

// VerdictOutcome is the edge's policy decision.
type VerdictOutcome uint8

// The policy decisions.
const (
	VerdictNone           VerdictOutcome = 0 // not asked
	VerdictAllow          VerdictOutcome = 1
	VerdictDeny           VerdictOutcome = 2
	VerdictNeedsOversight VerdictOutcome = 3
)

// Verdict is the edge's policy decision about one event and the epochs it was made under. Canonical CBOR, keys 1 to 6.
type Verdict struct {
	Outcome  VerdictOutcome `cbor:"1,keyasint"`
	Epochs   verify.Epochs  `cbor:"2,keyasint"`
	Digest   nhi.Digest     `cbor:"3,keyasint"`
	Chains   []string       `cbor:"4,keyasint,omitempty"` // approval chains that are asked for, sorted
	Policies []string       `cbor:"5,keyasint,omitempty"` // ids of the policies that decided, sorted
	// Quotes is the event's price for money budgets, which only the meter reads. It is independent
	// of the policy decision and its epochs, and empty below level.PricedUsage. For a reversal it is
	// the result of Recall.
	Quotes string `cbor:"-"`
	// Findings is what the edge derived from data that Apply cannot read, in an encoding of the kind's
	// handler. It is not part of the leaf. It needs an Outcome, and is empty below level.ToolControl.
	Findings string `cbor:"-"`
}

// Handler is one domain of the ledger's state. Both methods are pure functions of view, event and stamp: no clock,
// randomness, float, map order, I/O, regexp or locale. They return writes and never make them.
type Handler interface {
	// Name is the part of a timer's name before the first dot.
	Name() string
	// Tables are those its decisions may write.
	Tables() []Table
	// Decide decides about an event of one of the handler's kinds. The next event takes ev's memory: only the decision's writes may point into it.
	Decide(v View, ev *Event, at Stamp) Decision
	// Expire is called for a timer that has come due. The timer is gone already; Outcome, Detail, Quantities, Lease and
	// Reverses of the Decision are ignored.
	Expire(v View, t Timer, at Stamp) Decision
}

// Class says what happens to an event whose authority is gone.
type Class uint8

const (
	// Ask wants something: without authority it is refused.
	Ask Class = iota
	// Fact states something that has happened. One that cites a lease or grant given while authority stood is recorded and
	// flagged; one that cites nothing is an ask.
	Fact
)

// Kind describes how events of one kind travel.
type Kind struct {
	Name    string
	Since   uint32 // feature level from which the kind exists; 0 = the first. Below it the kind is unknown, as it is to older binaries
	Class   Class
	Handler Handler
	// Cites says whether the fact cites a lease or grant that was given to its signer while authority stood; nil = never.
	Cites func(v View, ev *Event) bool
	// InApply: the signature is verified in Apply on every node (rare kinds).
	InApply bool
	// Cedar: the edge asks the tenant's policies about events that agents, services and humans sign; without a verdict of the
	// current epochs such an event is stale. Events of authorities, admins and nodes need none, and neither does a fact that
	// cites (see NeedsVerdict).
	Cedar bool
	// Oversight: a verdict that needs oversight goes to Decide instead of being refused (the request for that very approval).
	Oversight bool
	// System: only in slot 0. Everywhere: in slot 0 as well as in tenants' logs. Neither: in tenants' logs only.
	System, Everywhere bool
	// Nodes: a node of the cluster may sign it in a tenant's log, with its key of slot 0.
	Nodes bool
	// NodesSince is the feature level from which Nodes applies, if that is later than Since.
	NodesSince uint32
	// Tokens: a node of the cluster may sign it for a caller who has a token and no key. From level 2 on.
	Tokens bool
	// TokensSince is the feature level from which Tokens applies, if that is later than Since.
	TokensSince uint32
	// Relayed means that a service with the inference role may sign it for the holder of a token.
	Relayed bool
	// OtherLink means that a short-lived token can sign it under another delegation of its agent, from
	// level.WorkloadEdits. The handler must then check the token's own delegation too.
	OtherLink bool
	// OtherAction returns an action that also permits an event where its token or delegation lacks the
	// kind itself, or "". It is a pure function and may be nil.
	OtherAction func(v View, ev *nhi.Event) string
	// Right is the role or delegation that a signer needs under least-privilege rules.
	Right Right
	// Object is the class of what the event carries (a policy, an approval, an attestation): its signer's key must reach the least
	// suite of that class as well as that of events. 0 = events alone. A node's key must reach that of ClassNode, whatever it signs.
	Object registry.ObjectClass
	// Open says whether a leaf of the kind still counts for something that is not closed, a lease or a request: such a leaf is not
	// pruned before it is. It is a pure function of view, leaf and payload; nil = never.
	Open func(v View, leaf *verify.Leaf, payload []byte) bool
	// Keeps selects leaves of any kind that are neither pruned nor evicted. Bills selects those that
	// wait for a BillingHold. Both are pure, may be or return nil, and are used from level.BillingHolds.
	Keeps, Bills func(v View) LeafFilter
	// About calls fn with the leaves of the kind that made or changed a subject, ascending from an index on, until it returns false: the
	// subject's erasure examines them, whoever signed them. It is a pure function of the view; nil = there are none.
	About func(v View, subject nhi.ID, from uint64, fn func(index uint64) (more bool))
	// Select decides for events of all kinds which addenda are about a subject, from
	// level.ErasureBySubject. One kind has it. It is a pure function.
	Select func(v View, subject nhi.ID) Selection
	// Erased returns the writes and timers that follow when the leaf at index by erases the addenda
	// of an accepted leaf of the kind. It is a pure function and may be nil.
	Erased func(v View, leaf Recorded, by uint64) ([]Write, []Timer)
	// Gate can refuse an authorized event of any kind before its handler decides it. It is for a kind
	// whose state limits all others, as a kill switch does. It is a pure function and may be nil.
	Gate func(v View, ev *Event) *Decision
	// Observe is called after every leaf of a tenant, of any kind, from the level Since. The view shows
	// the leaf's effects, and hash is its leaf hash. Only the Writes and Timers of the result are used. It
	// is a pure function and may be nil.
	Observe func(v View, leaf *verify.Leaf, hash nhi.Digest, payload []byte) Decision
	// Watcher sees every event of a tenant that gets a leaf, from the level Since. It may be nil.
	Watcher Watcher
	// DiscardRefused keeps the addenda of a refused event out of the store.
	DiscardRefused bool
	// Transient lets the handler's timers erase the addenda of the kind's leaves. Such a Decision must
	// have a leaf, which records the erasure.
	Transient bool

	// The next five functions are pure and may be nil. They are used from level.ToolControl.

	// LargeAddendum returns the digest of the addendum that can have nhi.MaxLargeAddendumBytes, or zero.
	LargeAddendum func(ev *nhi.Event) nhi.Digest
	// Discards is DiscardRefused for one refused event.
	Discards func(ev *nhi.Event, outcome verify.OutcomeCode) bool
	// Copies returns the leaves whose addenda are erased together with those of an accepted leaf.
	Copies func(v View, leaf Recorded) []uint64
	// Expires reports whether RetainArguments applies to the addenda of an accepted leaf.
	Expires func(v View, leaf Recorded) bool
	// Pruned returns the writes that follow when an accepted leaf is pruned.
	Pruned func(v View, leaf *verify.Leaf) []Write
	// Topics returns what else the log indexes an event under, from level 4. It may be nil.
	Topics func(ev *nhi.Event, accepted bool) []Topic

	// The next two functions are pure, are set together, and are used from level.EarlyEviction.

	// Finished reports whether an accepted leaf whose addenda are gone can leave the nodes, although
	// the kind has Pruned. It returns the writes that follow.
	Finished func(v View, leaf *verify.Leaf) (writes []Write, ok bool)
	// Forget replaces Pruned for those leaves of [from, to) that left the nodes as Finished.
	Forget func(v View, from, to uint64) []Write

	// CheckAddenda checks the event's addenda at the edge, because Apply cannot read them. It may be nil.
	CheckAddenda func(ev *nhi.Event, addenda []nhi.Addendum) error
	// Check is the cheap check of the body at the edge before consensus; Decide repeats it. nil = none.
	Check func(ev *nhi.Event) error
	// Hold is the check at the edge that Decide does not repeat, because it is expensive or parses what Apply must not: what the
	// event carries is held against the tenant's state of now and the key whose signature over the event holds. nil = none.
	Hold func(ctx context.Context, v View, ev *nhi.Event, pk *nhi.PublicKey) error

	command CommandType // events of the kind travel in commands of this type only; 0 = in commands of events
}

// DiscardsAddenda reports whether the ledger does not store an event's addenda, given its outcome.
func (k *Kind) DiscardsAddenda(v View, ev *nhi.Event, outcome verify.OutcomeCode) bool {
	if outcome.Accepted() {
		return false
	}
	return k.DiscardRefused || k.Discards != nil && v.Active() >= level.ToolControl && k.Discards(ev, outcome)
}

// LargeAddendumOf returns the digest of an event's large addendum, or zero if it cannot have one.
func (k *Kind) LargeAddendumOf(v View, ev *nhi.Event) nhi.Digest {
	if k.LargeAddendum == nil || v.Active() < level.ToolControl {
		return nhi.Digest{}
	}
	return k.LargeAddendum(ev)
}

// CitedBy says whether the event is a fact that cites what was given to its signer while authority stood. What a node signs for
// others never does: a token that has ended must not live on in a lease. A relayed fact can, because
// the token's holder does not control it.
func (k *Kind) CitedBy(v View, ev *Event) bool {
	return k.Class == Fact && k.Cites != nil && (ev.Gateway == nil || !ev.Relay.IsZero()) && k.Cites(v, ev)
}
