package control

import (
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

// StatementKindV2 is StatementKind for version 2, from level 8. Its Statement has ChainsV2 heads.
const StatementKindV2 = "control.statement.v2"

// MagicV2 starts a record file of version 2. It is as long as Magic.
const MagicV2 = "creto-control/v2\n"

// MagicV3 replaces MagicV2 in a record that has a masked copy, so that earlier verifiers ask for a newer one.
const MagicV3 = "creto-control/v3\n"

// The chains that version 2 adds. Their facts are a State and an Escape.
const (
	States   Chain = Chains + iota // where each agent is, and settings that Facts lacks
	Escapes                        // dangerous calls that were allowed without a second person
	ChainsV2                       // the number of all chains
)

// Version is the version of a record.
type Version uint32

// The versions.
const (
	V1 Version = 1
	V2 Version = 2
)

// Chains returns how many chains a record has.
func (v Version) Chains() Chain {
	if v >= V2 {
		return ChainsV2
	}
	return Chains
}

// StatementKind returns the kind of the event that states those chains.
func (v Version) StatementKind() string {
	if v >= V2 {
		return StatementKindV2
	}
	return StatementKind
}

// Magic returns the start of a record file.
func (v Version) Magic() string {
	if v >= V2 {
		return MagicV2
	}
	return Magic
}

// Version returns the version of a statement that the ledger has made.
func (s *Statement) Version() Version {
	if len(s.Heads) > int(Chains) {
		return V2
	}
	return V1
}

// Whole reports whether a record has a chain from its first link. It has the others from its period on.
func (c Chain) Whole() bool { return c != Requests && c != Escapes }

// TakeFrom is Take for a link of any chain.
func (s *Selection) TakeFrom(chain Chain, l *Link) bool {
	switch chain {
	case Configuration: // a join of any time can show that one person had two parts in a request
		if s.Version >= V2 && l.Kind == kind.Join {
			return true
		}
	case States: // a later rename explains the names in the record
		return l.Time < s.To || l.Kind == KindRename || l.Kind == KindEarlier
	case Escapes:
		return s.From <= l.Time && l.Time < s.To
	}
	return s.Take(l)
}

// Finding is what the edge knows about an escape.
type Finding struct {
	// Unenforced means that the tenant's Rules would have asked in a team that enforces. Otherwise
	// the Rules are built in, or are for another name of the call's MCP server.
	Unenforced bool     `cbor:"1,keyasint,omitzero"`
	Rules      []string `cbor:"2,keyasint"`
	Effects    []string `cbor:"3,keyasint,omitempty"`
}

// The causes of an escape. The first three, and Unsupervised, are also why an agent is outside the rule.
const (
	TeamRecords    = "team-records"
	TeamOff        = "team-off"
	NoTeam         = "no-team"
	PolicyAllows   = "policy-allows"
	OwnerConfirmed = "owner-confirmed"
	OwnerPrompted  = "owner-prompted"  // the owner may have declined
	PushUnobserved = "push-unobserved" // git's hook did not see the push
	Unsupervised   = "unsupervised"
)

// Escape is the facts of a link of the chain Escapes. The link's leaf is the request or its claim.
type Escape struct {
	Leaf      nhi.Digest `cbor:"1,keyasint"` // hash
	Payload   nhi.Digest `cbor:"2,keyasint"` // digest of the request's event
	Requested int64      `cbor:"3,keyasint"` // time of the request's leaf
	Agent     nhi.ID     `cbor:"4,keyasint"`
	Person    nhi.ID     `cbor:"5,keyasint"`
	Team      nhi.ID     `cbor:"6,keyasint,omitzero"`
	Cause     string     `cbor:"7,keyasint"`
	Operation string     `cbor:"8,keyasint"`
	Resource  string     `cbor:"9,keyasint"`
	Rules     []string   `cbor:"10,keyasint"`
	Effects   []string   `cbor:"11,keyasint,omitempty"`
}

// The types of a State.
const (
	AccountState    = "account"
	TeamState       = "team"
	AgentState      = "agent"
	RenameState     = "rename"
	StartersState   = "starters"
	RetentionState  = "retention"
	SignInState     = "sign-in"
	GroupRolesState = "group-roles"
	SwitchesState   = "switches"
	TwoAdminsState  = "two-admins"

	// These are about the link's event, and replace no earlier state.

	TakeoverState  = "takeover"  // it gave an existing person a credential that somebody else can hold
	ConfirmedState = "confirmed" // it is protected, and two admins confirmed it
	KeyState       = "key"       // it is protected, and the authority's key signed it
	OperatorState  = "operator"  // its subject ran the setup that signed it
	WantedState    = "wanted"    // it set whether the rule of two admins starts by itself; from level 9
)

// Kinds of links of the chain States.
const (
	KindRename  = "quota.account.rename"
	KindEarlier = "earlier" // in place of the event's kind: the state has held since Statement.StatesFrom
)

// State is the facts of a link of the chain States. It replaces the last one with the same Type,
// Subject and Name. The chain has only the accounts of agents, teams and sign-in rules, and those above.
type State struct {
	Type    string `cbor:"1,keyasint"`
	Subject nhi.ID `cbor:"2,keyasint,omitzero"`
	Name    string `cbor:"3,keyasint,omitempty"` // of a workload, or of what a protected event is about
	Actor   nhi.ID `cbor:"4,keyasint,omitzero"`  // who signed the link's event

	// Owner issued an agent's newest root delegation. It is zero if all Delegations are theirs.
	Owner nhi.ID `cbor:"5,keyasint,omitzero"`

	Parent nhi.ID `cbor:"6,keyasint,omitzero"` // of an account

	Supervision string `cbor:"7,keyasint,omitempty"` // of a team
	OwnLogin    bool   `cbor:"8,keyasint,omitzero"`

	Delegations []Delegation `cbor:"9,keyasint,omitempty"` // of an agent; without any, it cannot act

	NamedAt uint64 `cbor:"10,keyasint,omitzero"` // the event with a renamed account's old name

	Required bool       `cbor:"11,keyasint,omitzero"` // a workload's job must have a known starter
	Claims   []string   `cbor:"12,keyasint,omitempty"`
	Users    nhi.Digest `cbor:"13,keyasint,omitzero"` // of the CI users who are the People
	People   []nhi.ID   `cbor:"14,keyasint,omitempty"`

	Days map[string]uint64 `cbor:"15,keyasint,omitempty"` // by retention class; others are kept for ever

	Rules  []SignInRule      `cbor:"16,keyasint,omitempty"` // the first that matches applies
	Values map[string]string `cbor:"17,keyasint,omitempty"` // roles by group, or on or off by switch

	On bool `cbor:"18,keyasint,omitzero"` // the rule of two admins

	Second   nhi.ID     `cbor:"19,keyasint,omitzero"` // the admin who confirmed after the Actor
	Request  uint64     `cbor:"20,keyasint,omitzero"` // the change request
	Reason   nhi.Digest `cbor:"21,keyasint,omitzero"` // of an addendum, which the link's entry can have
	ReasonAt uint64     `cbor:"22,keyasint,omitzero"` // the event with that addendum
	Unlisted uint64     `cbor:"23,keyasint,omitzero"` // the most events of the kind and request that follow without a link

	// Invitation is the event that allowed a takeover, whose People are then its signer and their operator.
	// The People of a takeover by a join are the sign-in whose account has moved.
	Invitation uint64 `cbor:"24,keyasint,omitzero"`
}

// SignInRule puts the agents of a group's members below an account.
type SignInRule struct {
	Group      string `cbor:"1,keyasint"`
	Account    nhi.ID `cbor:"2,keyasint"`
	Supervised bool   `cbor:"3,keyasint,omitzero"`
}

// Delegation is what decides whether the rule covers the calls under a delegation.
type Delegation struct {
	Person     nhi.ID   `cbor:"1,keyasint"`
	Supervised bool     `cbor:"2,keyasint,omitzero"`
	Accounts   []nhi.ID `cbor:"3,keyasint,omitempty"` // of its scopes; if Supervised, of those that are
}

// IDs returns the identities and accounts that a state mentions. Some can be zero or repeated.
func (s *State) IDs() []nhi.ID {
	ids := append([]nhi.ID{s.Actor, s.Subject, s.Owner, s.Second}, s.People...)
	for _, d := range s.Delegations {
		ids = append(ids, d.Person)
	}
	return ids
}

// Renamed precedes the entry of a RenameState. Nothing proves it, and an erased name is empty.
type Renamed struct {
	Old string `cbor:"1,keyasint"`
	New string `cbor:"2,keyasint"`
}

func (*Renamed) frameType() byte { return 'R' }

// DecodeFacts returns the facts of a link of a chain: a *Facts, a *State or an *Escape.
func DecodeFacts(chain Chain, encoded []byte) (AnyFacts, error) {
	var facts AnyFacts = new(Facts)
	switch chain {
	case States:
		facts = new(State)
	case Escapes:
		facts = new(Escape)
	}
	return facts, canon.UnmarshalMax(encoded, facts, len(encoded))
}

// AnyFacts is the facts of a link of any chain.
type AnyFacts interface{ IDs() []nhi.ID }

// IDs returns the identities and accounts that an escape mentions. Some can be zero.
func (e *Escape) IDs() []nhi.ID { return []nhi.ID{e.Agent, e.Person, e.Team} }

// Content is the event that a record has beside the facts of a link.
type Content struct {
	Index   uint64
	Time    int64
	Payload nhi.Digest
	Request bool // it is a request or an unchecked call, which retention can remove; otherwise a policy
}

// ContentOf returns the event of a link, if it has one.
func ContentOf(l *Link, facts AnyFacts) (Content, bool) {
	switch f := facts.(type) {
	case *Facts:
		return Content{l.Index, l.Time, f.Payload, l.isCall()}, l.HasPayload()
	case *Escape:
		return Content{l.Request, f.Requested, f.Payload, true}, true
	}
	return Content{}, false
}
