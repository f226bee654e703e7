package creto

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// Decision is a human's answer to one or more approval requests.
type Decision struct {
	Choice     kind.Choice
	Reason     string // required for kind.Respond and kind.BreakGlass; stored so that it can be erased
	Parameters any    // what kind.Edit suggests: anything that encodes as a JSON object
	Atomic     bool   // cast no vote unless all of them count
}

// Decide signs one decision on requests that CheckApproval verified, and returns a result for each,
// in the same order. If no vote is accepted, the error is the first refusal.
//
// It refuses to approve a request whose arguments were erased, with [ErrArgumentsErased]. Parameters
// that are suggested for an erasable action can be erased too.
func (a *Agent) Decide(ctx context.Context, d Decision, questions ...*Question) ([]kind.BallotResult, error) {
	for _, q := range questions {
		if err := q.CheckDecision(d); err != nil {
			return nil, fmt.Errorf("decide: %w", err)
		}
	}
	body := &kind.DecideBody{Choice: d.Choice, Atomic: d.Atomic}
	for _, q := range questions {
		body.Ballots = append(body.Ballots, kind.Ballot{
			Request: q.Statement.Request, ActionDigest: q.ActionDigest, RequestDigest: q.RequestDigest, Revision: q.Revision,
		})
	}
	requested := slices.Clone(body.Ballots)
	slices.SortFunc(body.Ballots, func(a, b kind.Ballot) int { return cmp.Compare(a.Request, b.Request) })
	var opts []EventOption
	if d.Parameters != nil && len(questions) > 0 {
		suggestion, err := questions[0].suggestion(d.Parameters)
		if err != nil {
			return nil, fmt.Errorf("decide: %w", err)
		}
		if questions[0].erasable() {
			opts = append(opts, withReasoning(string(suggestion), &body.Arguments))
		} else {
			body.Parameters = suggestion
		}
	}
	r, err := a.doWithText(ctx, body, d.Reason, &body.Reason, opts...)
	if err != nil {
		return nil, err
	}
	decided, err := kind.DecodeDecided(r.Detail)
	if err != nil {
		return nil, err
	}
	if len(decided.Results) != len(requested) {
		return nil, fmt.Errorf("decide: got %d results for %d requests", len(decided.Results), len(requested))
	}
	results := make([]kind.BallotResult, len(requested))
	for i, b := range requested {
		results[i] = decided.Results[slices.Index(body.Ballots, b)]
	}
	return results, nil
}

// Comment adds a question or an answer to a pending request. After a comment by the requesting
// agent, earlier approvals must be given again.
func (a *Agent) Comment(ctx context.Context, request uint64, text string) (*Result, error) {
	body := &kind.CommentBody{Request: request}
	return a.doWithText(ctx, body, text, &body.Text)
}

// Review closes the review of a break-glass approval or of an unknown outcome.
func (a *Agent) Review(ctx context.Context, request uint64, note string) (*Result, error) {
	body := &kind.ReviewBody{Request: request}
	return a.doWithText(ctx, body, note, &body.Note)
}

// SetKillSwitch stops an agent and its sub-agents, or the whole tenant if agent is zero. If set is
// false, it clears that switch.
func (a *Agent) SetKillSwitch(ctx context.Context, agent nhi.ID, set bool, reason string) (*Result, error) {
	body := &kind.StopBody{Agent: agent, Resume: !set}
	return a.doWithText(ctx, body, reason, &body.Reason)
}

// doWithText submits a body with an optional text. digest is the body's field that refers to the text.
func (a *Agent) doWithText(ctx context.Context, body kind.Body, text string, digest *nhi.Digest, opts ...EventOption) (*Result, error) {
	if text != "" {
		opts = append(opts, withReasoning(text, digest))
	}
	s, err := a.signLate(body.Kind(), func() ([]byte, error) { return kind.EncodeBody(body) }, opts)
	if invalid, ok := errors.AsType[*kind.InvalidError](err); ok {
		return nil, invalid
	}
	if err != nil {
		return nil, err
	}
	out, err := a.Send(ctx, s)
	if err != nil {
		return nil, err
	}
	return out[0], refused(body.Kind(), out[0])
}
