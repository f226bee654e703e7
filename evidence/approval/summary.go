package approval

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/oversight/kind"
)

// Summary is what valid evidence says. Its JSON form is stable. Times are RFC 3339, and indexes
// are positions in the tenant's log.
type Summary struct {
	Request   uint64 `json:"request_id,string"`
	ShortCode string `json:"short_code"`
	Requested string `json:"requested"`
	Ends      string `json:"ends"`
	// Outcome is the last state in the file, or edited or responded for a denial of that kind.
	Outcome    string `json:"outcome"`
	Decided    string `json:"decided,omitempty"` // when it was allowed, approved, denied or expired
	BreakGlass bool   `json:"break_glass,omitempty"`
	Allowed    bool   `json:"allowed,omitempty"` // by policy, so that nobody was asked

	// DecidedBy is one of the By constants. It is empty if nobody approved or denied the request.
	DecidedBy string    `json:"decided_by,omitempty"`
	Owner     *Identity `json:"owner,omitempty"` // set if the policy left the action to the agent's owner

	// BudgetRequest is console or login if a person asked for a higher budget. Policy is then empty.
	BudgetRequest string `json:"budget_request,omitempty"`
	Raise         string `json:"raise,omitempty"` // its amount and end

	Proposal *modelcall.Proposal `json:"proposed_by,omitempty"`

	Action     Action       `json:"action"`
	Rendered   string       `json:"rendered_digest,omitempty"` // if the agent named a rendering of the action
	Reserves   []string     `json:"reserves,omitempty"`
	Supersedes uint64       `json:"supersedes,string,omitempty"`
	Delegation []Identity   `json:"delegation"`           // from the root to the agent
	Root       *verify.Root `json:"root,omitempty"`       // how the first of Delegation was authenticated
	WithToken  bool         `json:"with_token,omitempty"` // a node signed the request for the agent
	Causes     []Cause      `json:"causes,omitempty"`
	Reason     *Text        `json:"unverified_reason,omitempty"`
	Memory     *Text        `json:"unverified_memory,omitempty"`

	Policy      Policy       `json:"policy"`
	Chains      []Quorum     `json:"chains"`
	Team        *Team        `json:"team,omitempty"`
	Escalations []Escalation `json:"escalations,omitempty"`
	Restores    []Restore    `json:"restores,omitempty"`
	Comments    []Comment    `json:"comments,omitempty"`
	Votes       []Vote       `json:"votes,omitempty"`
	Joins       []Join       `json:"joins,omitempty"`
	Cancelled   *Act         `json:"cancelled,omitempty"`
	Voided      bool         `json:"voided,omitempty"` // a policy change ended it
	Claim       *Execution   `json:"claim,omitempty"`
	Report      *Execution   `json:"report,omitempty"`
	Review      *Comment     `json:"review,omitempty"`
}

// Action is what the agent asked to do.
type Action struct {
	Operation  string          `json:"operation"`
	Resource   string          `json:"resource"`
	Parameters json.RawMessage `json:"parameters"`
	Run        string          `json:"run,omitempty"`
	Digest     string          `json:"digest"`

	// ArgumentsDigest is set for erasable arguments. Parameters has them, or is null and
	// ArgumentsMissing says why.
	ArgumentsDigest  string `json:"arguments_digest,omitempty"`
	ArgumentsMissing string `json:"arguments_missing,omitempty"`
	// MaskedParameters is the copy for ArgumentsMasked.
	MaskedParameters json.RawMessage `json:"unproved_masked_parameters,omitempty"`
}

// Identity is a registered identity.
type Identity struct {
	ID        string `json:"id"`
	Type      string `json:"type"`
	Name      string `json:"name,omitempty"`
	NameState string `json:"name_state,omitempty"` // erased or withheld
}

// Text is a reason, comment or note.
type Text struct {
	Text   string `json:"text"`
	Masked bool   `json:"masked,omitempty"` // Text is an unproved copy with masks
	Erased bool   `json:"erased,omitempty"`
	Lost   bool   `json:"lost,omitempty"` // missing, and the cluster was restored after it was written
}

// Act says who is behind an event, and how they were authenticated.
type Act struct {
	Index     uint64   `json:"index,string"`
	Time      string   `json:"time"`
	By        Identity `json:"by"`
	Assurance string   `json:"assurance"` // a kind.Assurance, token or confirmed
	Passkey   *Passkey `json:"passkey,omitempty"`
	// ConfirmedBy is the index of the approver.confirm event, with the assurance confirmed.
	ConfirmedBy uint64 `json:"confirmed_by,string,omitempty"`
}

// Passkey is an enrollment. On a test ledger it may have neither an invitation nor an earlier passkey.
type Passkey struct {
	Enrollment uint64 `json:"enrollment,string"`
	Enrolled   string `json:"enrolled"`
	Origin     string `json:"origin"`
	Invitation uint64 `json:"invitation,string,omitempty"`
	AddedWith  uint64 `json:"added_with,string,omitempty"` // the enrollment of an earlier passkey
}

// Policy is the publication under which the request opened.
type Policy struct {
	Act
	Digest string `json:"digest"`
	Rules  []Rule `json:"rules"` // that required the approval, or that allowed the action
	// Default means that the tenant had published no policy. Act is then empty.
	Default bool `json:"default,omitempty"`
}

// Rule is a policy, or without text the requirement of a delegation.
type Rule struct {
	ID   string `json:"id"`
	Text string `json:"text,omitempty"`
}

// Quorum is the last step of a chain that began.
type Quorum struct {
	Chain        string `json:"chain"`
	Step         int    `json:"step"` // from 1
	Asked        int    `json:"asked"`
	Approve      uint32 `json:"approve"`
	Deny         uint32 `json:"deny"`
	MinAssurance string `json:"min_assurance"`
	// AnyMemberOf has the groups whose members could vote in addition to the Asked people.
	AnyMemberOf []string `json:"any_member_of,omitempty"`
}

// Escalation is the end of a step that did not reach its quorum.
type Escalation struct {
	Index    uint64 `json:"index,string"`
	Chain    string `json:"chain"`
	Step     int    `json:"step"` // the step that ended, from 1
	Time     string `json:"time"`
	Deadline string `json:"deadline"` // of that step
	// Undeliverable is set if the step ended before its deadline.
	Undeliverable *Undeliverable `json:"undeliverable,omitempty"`
}

// Undeliverable is the delivery report that ended a step early. A report can cover the messages of
// several requests, and Errors has the distinct errors of all of them.
type Undeliverable struct {
	Index   uint64   `json:"index,string"`
	Channel string   `json:"channel,omitempty"` // the last one that was tried
	Errors  []string `json:"errors,omitempty"`
	// Pruned is the leaf that pruned the report. If it is set, the cause is not proved.
	Pruned uint64 `json:"pruned,string,omitempty"`
}

// Restore is a restore from a backup, or a recovery from quorum loss, that voided the request's
// approvals and made it pending again.
type Restore struct {
	Index     uint64 `json:"index,string"`
	Recovered bool   `json:"recovered,omitempty"`
	Cutoff    string `json:"cutoff"`  // the last commit time that survived
	Resumed   string `json:"resumed"` // when the request's deadlines restarted
}

// Comment is a comment or a review.
type Comment struct {
	Act
	Text
	FromAgent bool `json:"from_agent,omitempty"`
}

// Vote is a decision or a standing grant.
type Vote struct {
	Act
	Decision   string          `json:"decision"`
	Counted    bool            `json:"counted"`
	NotCounted string          `json:"not_counted,omitempty"` // why
	Reason     *Text           `json:"reason,omitempty"`
	Suggested  json.RawMessage `json:"suggested_parameters,omitempty"`
	Answers    int             `json:"agent_comments"`     // the vote cites the agent's first Answers comments
	Requests   int             `json:"requests,omitempty"` // decided under the same signature
	Standing   *Standing       `json:"standing,omitempty"`
	Eligible   []Basis         `json:"eligible"`
	Withdrawn  *Act            `json:"withdrawn,omitempty"`

	SuggestedMissing string          `json:"suggested_missing,omitempty"` // why the file lacks suggested arguments
	MaskedSuggestion json.RawMessage `json:"unproved_masked_suggestion,omitempty"`
	// SamePersonAs is "a member of the delegation chain" or "another voter", if Summary.Joins shows that.
	SamePersonAs string `json:"same_person_as,omitempty"`
}

// Standing is the pattern of a standing grant.
type Standing struct {
	Operation string          `json:"operation"`
	Resource  string          `json:"resource"`
	Equal     json.RawMessage `json:"equal,omitempty"`
	AtMost    json.RawMessage `json:"at_most,omitempty"`
	Uses      uint32          `json:"uses"`
	Ends      string          `json:"ends"`
	// Always marks an owner's confirmation in advance, which has no resource, uses or end.
	Always  bool   `json:"always,omitempty"`
	Command string `json:"command,omitempty"` // or "addendum:" and the digest of an erasable one
}

// Basis is one reason for which a chain asked a voter. Without a group, the chain names the voter
// or the absent person.
type Basis struct {
	Chain         string    `json:"chain"`
	Step          int       `json:"step,omitempty"` // from 1; 0 with BreakGlass
	BreakGlass    bool      `json:"break_glass,omitempty"`
	Role          string    `json:"role,omitempty"` // team approver or, in a budget request, team manager or tenant admin
	Group         string    `json:"group,omitempty"`
	GroupIndex    uint64    `json:"group_index,string,omitempty"`
	FromClaims    bool      `json:"from_claims,omitempty"`
	SubstituteFor *Identity `json:"substitute_for,omitempty"`
	Absence       *Act      `json:"absence,omitempty"`
}

// Execution is a claim or a report.
type Execution struct {
	Index  uint64 `json:"index,string"`
	Time   string `json:"time"`
	Result string `json:"result,omitempty"` // of a report: executed or failed
}

func actionOf(a *kind.Action) Action {
	action := Action{Operation: a.Operation, Resource: a.Resource, Parameters: a.Parameters, Run: a.Run, Digest: fmt.Sprintf("%x", a.Digest())}
	if a.Erasable() {
		action.Parameters, action.ArgumentsDigest, action.ArgumentsMissing = nil, fmt.Sprintf("%x", a.Arguments), ArgumentsWithheld
	}
	return action
}

func standingOf(b *kind.StandingBody, granted int64) *Standing {
	if b.Always {
		return &Standing{Operation: b.Operation, Always: true, Command: b.Command}
	}
	return &Standing{Operation: b.Operation, Resource: b.Resource, Equal: b.Equal, AtMost: b.AtMost, Uses: b.Uses, Ends: formatTime(granted + b.Duration)}
}

const (
	assuranceToken     = "token"
	assuranceConfirmed = "confirmed" // with a passkey, whose assertion is in another event
)

// assuranceName names the assurance of actorOf. An agent that signs under a delegation uses its key.
func assuranceName(a kind.Assurance, withToken bool) string {
	switch {
	case withToken:
		return assuranceToken
	case a == 0:
		return kind.AssuranceKey.String()
	}
	return a.String()
}

func reservationText(r kind.Reservation) string {
	text := fmt.Sprintf("%d %s", r.Amount, r.Meter)
	if currency, ok := meterkind.MoneyCurrency(r.Meter); ok {
		text = money.Format(r.Amount, currency)
	}
	if !r.Account.IsZero() {
		text += " of account " + r.Account.String()
	}
	return text
}

func formatTime(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339Nano) }
