package kind

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// The event kinds about a request that need feature level 3.
const (
	Decide  = "approval.decide"
	Comment = "approval.comment"
	Review  = "approval.review"
)

// Limits of decisions and comments.
const (
	MaxBallots  = 50 // requests in one decision
	MaxComments = 32 // on one request
)

// Ballot identifies a request as the approver saw it.
type Ballot struct {
	Request       uint64     `cbor:"1,keyasint"`
	ActionDigest  nhi.Digest `cbor:"2,keyasint"`
	RequestDigest nhi.Digest `cbor:"3,keyasint"`
	Revision      nhi.Digest `cbor:"4,keyasint,omitzero"` // see NextRevision
}

// NextRevision returns a request's revision after a comment by its agent. A request starts at the
// zero revision. text is the digest of the comment's addendum.
func NextRevision(revision, text nhi.Digest) nhi.Digest {
	return sha256.Sum256(slices.Concat([]byte("creto/approval/revision/v1\x00"), revision[:], text[:]))
}

// DecideBody is one person's decision on one or more requests, under one signature.
type DecideBody struct {
	Ballots    []Ballot   `cbor:"1,keyasint"` // ascending by request
	Choice     Choice     `cbor:"2,keyasint"`
	Reason     nhi.Digest `cbor:"3,keyasint,omitzero"`  // addendum; required for Respond and BreakGlass
	Parameters []byte     `cbor:"4,keyasint,omitempty"` // canonical JSON suggested by Edit
	Atomic     bool       `cbor:"5,keyasint,omitzero"`  // refuse all if one is refused
	Arguments  nhi.Digest `cbor:"6,keyasint,omitzero"`  // addendum that replaces Parameters for an erasable action; level 4
	By         Actor      `cbor:"20,keyasint,omitzero"`
}

// Kind implements Body.
func (*DecideBody) Kind() string { return Decide }

// Actor implements Act.
func (b *DecideBody) Actor() *Actor { return &b.By }

func (b *DecideBody) check() error {
	switch n := len(b.Ballots); {
	case b.Choice < Approve || b.Choice > Retract:
		return invalid("choice", "is unknown")
	case n == 0 || n > MaxBallots:
		return invalid("decision", fmt.Sprintf("covers %d requests; the limit is 1 to %d", n, MaxBallots))
	case n > 1 && (b.Choice == Edit || b.Choice == BreakGlass):
		return invalid(b.Choice.String(), "applies to one request at a time")
	case b.Reason == nhi.Digest{} && (b.Choice == Respond || b.Choice == BreakGlass):
		return invalid(b.Choice.String(), "requires a reason")
	case b.Choice != Edit && (len(b.Parameters) > 0 || b.Arguments != nhi.Digest{}):
		return invalid("parameters", "are allowed only with edit")
	case len(b.Parameters) > 0 && b.Arguments != nhi.Digest{}:
		return invalid("parameters", "must be empty if the arguments are an addendum")
	}
	for i := range b.Ballots {
		if i > 0 && b.Ballots[i-1].Request >= b.Ballots[i].Request {
			return invalid("requests", "are not ascending and unique")
		}
	}
	if b.Choice == Edit && b.Arguments == (nhi.Digest{}) {
		if _, err := ParseParameters(b.Parameters); err != nil {
			return err
		}
	}
	return checkIndex(b.Ballots[len(b.Ballots)-1].Request)
}

// BallotResult is the result of one ballot of an accepted decision.
type BallotResult struct {
	Counted bool   `cbor:"1,keyasint,omitzero"`  // false for a late vote, which is kept as evidence
	State   State  `cbor:"2,keyasint,omitzero"`  // of the request afterwards
	Refused Reason `cbor:"3,keyasint,omitempty"` // if set, the ballot changed nothing
}

// Decided is the detail of an accepted approval.decide. If every ballot is refused, the event is
// refused with the first ballot's Refusal.
type Decided struct {
	Results []BallotResult `cbor:"1,keyasint"` // in the order of the ballots
}

// DecodeDecided parses the detail of an accepted approval.decide.
func DecodeDecided(detail []byte) (*Decided, error) {
	d := new(Decided)
	if err := canon.UnmarshalMax(detail, d, maxDetail); err != nil {
		return nil, fmt.Errorf("decode decision: %w", err)
	}
	return d, nil
}

// CommentBody is a question or an answer on a pending request, from its agent or an approver. A
// comment by the agent starts a new revision, and earlier approvals must be given again.
type CommentBody struct {
	Request uint64     `cbor:"1,keyasint"`
	Text    nhi.Digest `cbor:"2,keyasint"` // addendum
	By      Actor      `cbor:"20,keyasint,omitzero"`
}

// Kind implements Body.
func (*CommentBody) Kind() string { return Comment }

// Actor implements Act.
func (b *CommentBody) Actor() *Actor { return &b.By }

func (b *CommentBody) check() error {
	if b.Text == (nhi.Digest{}) {
		return invalid("comment", "has no text")
	}
	return checkIndex(b.Request)
}

// ReviewBody closes the review of a break-glass approval, or of a claim that was never reported.
type ReviewBody struct {
	Request uint64     `cbor:"1,keyasint"`
	Note    nhi.Digest `cbor:"2,keyasint"` // addendum
	By      Actor      `cbor:"20,keyasint,omitzero"`
}

// Kind implements Body.
func (*ReviewBody) Kind() string { return Review }

// Actor implements Act.
func (b *ReviewBody) Actor() *Actor { return &b.By }

func (b *ReviewBody) check() error {
	if b.Note == (nhi.Digest{}) {
		return invalid("review", "requires a note")
	}
	return checkIndex(b.Request)
}
