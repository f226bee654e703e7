package oversight

import (
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// decideAct handles the kinds that a person signs, or that a node signs for a person.
func (o *Oversight) decideAct(v ledger.View, ev *ledger.Event, at int64) ledger.Decision {
	body, err := people.DecodeBody(ev.Event)
	if err != nil {
		return refuseInvalid(err)
	}
	act, ok := body.(kind.Act)
	if !ok {
		return refuse(verify.OutcomeUnsupported, kind.Refusal{Reason: kind.ReasonInvalid, Hint: "oversight has no such kind"})
	}
	by, refused := people.Authenticate(v, ev, at, act)
	if refused != nil {
		return *refused
	}
	var d ledger.Decision
	switch b := act.(type) {
	case *kind.DecideBody:
		d = o.decideBallots(v, by, b, at)
	case *kind.CommentBody:
		d = o.decideComment(v, by, b, at)
	case *kind.ReviewBody:
		d = o.decideReview(v, by, b, at)
	case *kind.StandingBody:
		d = decideStanding(v, by, b, at)
	case *kind.RevokeStandingBody:
		d = decideRevokeStanding(v, by, b)
	case *kind.StopBody:
		if refused := checkSignedAfterRestore(v, ev); refused != nil && b.Resume {
			return *refused
		}
		d = decideStop(v, by, b, at)
	}
	d.Writes = append(d.Writes, by.Writes(v)...)
	return d
}

// decideBallots casts one person's choice on several requests. The requests share no rows but
// budgets, so their writes can be concatenated.
func (o *Oversight) decideBallots(v ledger.View, by *people.Actor, b *kind.DecideBody, at int64) ledger.Decision {
	if !by.IsHuman() {
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotSigner, Hint: "only humans can decide, and not under a delegation"})
	}
	var all ledger.Decision
	var decided kind.Decided
	var refusals []ledger.Decision
	for i := range b.Ballots {
		d := o.castBallot(v, by, b, &b.Ballots[i], all.Writes, at)
		var result kind.BallotResult
		if d.Outcome == verify.OutcomeAccepted {
			voted := rows.Decode[kind.Voted](TableVote, nil, d.Detail)
			result.Counted, result.State = voted.Counted, voted.State
			all.Writes, all.Timers, all.Leaves = append(all.Writes, d.Writes...), append(all.Timers, d.Timers...), append(all.Leaves, d.Leaves...)
		} else {
			result.Refused = rows.Decode[kind.Refusal](TableVote, nil, d.Detail).Reason
			refusals = append(refusals, d)
		}
		if b.Atomic && result.Refused == "" && !result.Counted && b.Choice != kind.Abstain {
			refusals = append(refusals, refuse(verify.OutcomeClosed, kind.Refusal{Reason: kind.ReasonOver, State: result.State, Index: b.Ballots[i].Request}))
		}
		decided.Results = append(decided.Results, result)
	}
	if len(refusals) == len(b.Ballots) || b.Atomic && len(refusals) > 0 {
		return refusals[0]
	}
	all.Detail = canon.MustMarshal(decided)
	return all
}

func (o *Oversight) castBallot(v ledger.View, by *people.Actor, b *kind.DecideBody, ballot *kind.Ballot, earlier []ledger.Write, at int64) ledger.Decision {
	r, ok := load(v, ballot.Request)
	if !ok {
		return noRequest()
	}
	if r.earlier = earlier; b.Choice == kind.Retract {
		if refused := r.checkAssurance(v, by.ID, by.Assurance); refused != nil {
			return *refused
		}
		return o.withdraw(v, r, by.ID, at)
	}
	if refused := r.checkBallot(v, by.ID, ballot); refused != nil {
		return *refused
	}
	row := voteRow{Choice: b.Choice, Reason: b.Reason, Parameters: b.Parameters, Arguments: b.Arguments, Assurance: by.Assurance, Passkey: by.Passkey}
	switch b.Choice {
	case kind.BreakGlass:
		return o.breakGlass(v, r, by, row, at)
	case kind.Edit:
		if err := r.checkEditForm(b); err != nil {
			return refuseInvalid(err)
		}
		edited := row.edited(r.Action)
		if _, err := edited.Check(); err != nil {
			return refuseInvalid(err)
		}
		if edited.Digest() == r.Digest {
			return refuseInvalid(&kind.InvalidError{Field: "parameters", Reason: "are unchanged; approve the request instead"})
		}
	}
	return o.vote(v, r, by.ID, row, at)
}

// checkBallot refuses a ballot from a barred person, or about something else than the request as it
// is now.
func (r *request) checkBallot(v ledger.View, human nhi.ID, b *kind.Ballot) *ledger.Decision {
	switch did := barringCause(v, r.Causes, human); {
	case did != "" && r.excludes(v, human):
		return new(refuse(verify.OutcomeSelfApproval, kind.Refusal{Reason: kind.ReasonSelfApproval, Hint: "this person " + did + ", so another person must decide"}))
	case r.excludes(v, human) && !registry.SamePerson(ledger.RegistryView(v), human, r.Members...):
		return new(refuse(verify.OutcomeSelfApproval, kind.Refusal{Reason: kind.ReasonSelfApproval, Hint: "this person " + indirectBar(r.isNewOwner(v, human)) + ", so another person must decide"}))
	case r.excludes(v, human):
		return new(refuse(verify.OutcomeSelfApproval, kind.Refusal{Reason: kind.ReasonSelfApproval, Hint: "whoever stands in the requester's delegation chain cannot decide"}))
	case b.ActionDigest != r.Digest || b.RequestDigest != r.Request:
		return new(refuse(verify.OutcomeConflict, kind.Refusal{Reason: kind.ReasonDigest, Hint: "the vote is about another action or request"}))
	case b.Revision != r.status.Revision && r.status.Revised != 0 && r.status.Revised == r.status.lastRestore().Index:
		return new(refuseRestored(verify.OutcomeConflict, r.status.lastRestore(), r.status.State,
			"the action may already have run or been denied; check that, then open the request again with a current client and decide"))
	case b.Revision != r.status.Revision:
		return new(refuse(verify.OutcomeConflict, kind.Refusal{Reason: kind.ReasonRevised, Hint: "the agent has added a comment; read the request again"}))
	}
	return nil
}

func (r *request) checkAssurance(v ledger.View, human nhi.ID, got kind.Assurance) *ledger.Decision {
	if least := r.minimum(v, human); got < least {
		return new(refuse(verify.OutcomeUnauthorized, kind.Refusal{
			Reason: kind.ReasonAssurance, Hint: "this request requires the assurance " + least.String() + " or higher, not " + got.String(),
		}))
	}
	return nil
}

// canBreakGlass reports whether every chain lists a human for emergencies.
func (r *requestRow) canBreakGlass(human nhi.ID) bool {
	return !slices.ContainsFunc(r.Chains, func(c kind.Chain) bool { return !kind.HasID(c.BreakGlass, human) })
}

// byBreakGlass reports whether the request has a break-glass approval that no restore has voided.
func (r *request) byBreakGlass() bool {
	one, ok := r.voteOf(r.status.BreakGlass)
	return ok && one.Choice == kind.BreakGlass && !one.void
}

// breakGlass approves a pending request without its quorum or hold period, and opens a review.
func (o *Oversight) breakGlass(v ledger.View, r *request, by *people.Actor, row voteRow, at int64) ledger.Decision {
	if refused := checkDecider(v, by.ID); refused != nil {
		return *refused
	}
	least := kind.AssurancePasskey
	for i := range r.Chains {
		least = max(least, r.Chains[i].Minimum())
	}
	switch {
	case !r.canBreakGlass(by.ID):
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotEligible, Hint: "every chain of the request must list this person under break_glass"})
	case by.Assurance < least:
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonAssurance, Hint: "break-glass requires the assurance " + least.String() + " or higher"})
	case len(r.status.Restores) > 0 && r.status.State == kind.StatePending && r.status.ReviewDue:
		// The glass was broken before a restore. Its one review cannot cover a second person.
		if r.status.BreakGlass != by.ID {
			return refuse(verify.OutcomeConflict, kind.Refusal{
				Reason: kind.ReasonReviewDue, Index: r.id, Hint: "the earlier break-glass approval of this request must first be reviewed",
			})
		}
	case people.Unreviewed(v, by.ID) != 0:
		return refuse(verify.OutcomeConflict, kind.Refusal{
			Reason: kind.ReasonReviewDue, Index: people.Unreviewed(v, by.ID), Hint: "another person must first review your last break-glass approval",
		})
	}
	if r.settle(v, at); r.status.State != kind.StatePending {
		return r.over()
	}
	if r.erased(v) {
		return r.refuseErased()
	}
	row.Index, row.Time, row.Cast = v.NextIndex(), at, true
	r.setVote(by.ID, row)
	r.status.BreakGlass, by.Entry.Unreviewed = by.ID, r.id
	r.grant(at, at, []uint64{row.Index})
	r.requireReview()
	r.notify(Notice{Topic: TopicBreakGlass, To: r.audience(r.humans()), Channels: r.channels()})
	return o.accept(v, r, at, kind.Voted{Request: r.id, Counted: true, State: r.status.State})
}
