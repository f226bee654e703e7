package oversight

import (
	"cmp"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// byHuman: votes are signed by a human for themselves, never under a link that somebody gave them.
func byHuman(ev *ledger.Event) bool {
	return ev.Signer != nil && !ev.SignerSystem && ev.Signer.Type == registry.Human && ev.Link.IsZero()
}

func noRequest() ledger.Decision {
	return refuse(verify.OutcomeNotFound, kind.Refusal{Reason: kind.ReasonNoRequest})
}

// decideVote takes one human's one vote. A vote that comes too late, for its step or for the request, is accepted as
// evidence, with Counted false, and changes nothing; if a chain that has passed its step's deadline asks its next step after
// all, what was cast before that step's deadline counts for it.
func (o *Oversight) decideVote(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeVoteBody(ev.Body)
	if err == nil {
		err = checkAddendum(ev.Event, b.Reason)
	}
	if err != nil {
		return refuseInvalid(err)
	}
	if !byHuman(ev) {
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotSigner, Hint: "humans vote, with a key of their own and under no link"})
	}
	r, ok := load(v, b.Request)
	if !ok {
		return noRequest()
	}
	if refused := r.checkBallot(v, ev.Agent, &kind.Ballot{ActionDigest: b.ActionDigest, RequestDigest: b.RequestDigest}); refused != nil {
		return *refused
	}
	return o.vote(v, r, ev.Agent, voteRow{Choice: b.Choice, Reason: b.Reason}, at.Time)
}

// vote records a human's vote and ends the request if that decides it.
func (o *Oversight) vote(v ledger.View, r *request, human nhi.ID, row voteRow, at int64) ledger.Decision {
	if refused := cmp.Or(checkDecider(v, human), o.checkBudgetTeam(v, r, human), o.checkAgentTeam(v, r)); refused != nil {
		return *refused
	}
	r.settle(v, at)
	pending := r.status.State == kind.StatePending
	if old, voted := r.voteOf(human); voted && (!old.void || !pending) {
		code := verify.OutcomeConflict
		if old.Choice == row.Choice {
			code = verify.OutcomeExists
		}
		return refuse(code, kind.Refusal{Reason: kind.ReasonAlreadyVoted, Hint: "one human has one vote", Index: old.Index})
	}
	if rivals := r.rivals(v, human); len(rivals) > 0 {
		return refuse(verify.OutcomeConflict, kind.Refusal{
			Reason: kind.ReasonAlreadyVoted, Hint: "this person has already voted, with a joined identity or through a substitute", Index: rivals[0].Index,
		})
	}
	if !r.asks(v, human) {
		hint := "the chains of this request do not ask this human"
		if r.removedFrom(v, human) != 0 {
			hint = "this person is no longer one of the team's approvers"
		} else if r.lostSeats(v, human) != 0 {
			hint = "this person is no longer in the group that the request asks"
		} else if len(r.chainsOf(v, human)) > 0 {
			hint = "this human is asked by a later step only"
		}
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotEligible, Hint: hint})
	}
	if refused := r.checkAssurance(v, human, cmp.Or(row.Assurance, kind.AssuranceKey)); refused != nil {
		return *refused
	}
	if (row.Choice == kind.Approve || row.Choice == kind.Edit) && r.erased(v) {
		return r.refuseErased()
	}
	if refused := r.checkRoom(human); refused != nil {
		return *refused
	}
	row.Index, row.Time, row.Cast = v.NextIndex(), at, pending
	r.recordMemberships(v, human, &row)
	r.setVote(human, row)
	one, _ := r.voteOf(human)
	one.lost = r.lostSeats(v, human)
	one.removed = r.removedFrom(v, human)
	counted := r.counts(one)
	if counted {
		r.resolve(v, at)
	}
	return o.accept(v, r, at, kind.Voted{Request: r.id, Counted: counted, State: r.status.State})
}

// resolve ends a pending request whose votes decide it, at a stamp or, where time has passed since, when they did.
func (r *request) resolve(v ledger.View, at int64) {
	t := r.tally(v)
	if chain, ok := r.denied(&t); ok {
		r.become(kind.StateDenied, at)
		r.leaf(kind.Denied, kind.Resolution{State: kind.StateDenied, Chain: r.Chains[chain].Name, Time: at})
		return
	}
	if !r.quorum(&t) {
		return
	}
	opens := at
	for i := range r.Chains {
		opens = max(opens, at+r.Chains[i].Hold)
	}
	var votes []uint64
	for i := range t.approve {
		if r.counts(&t.approve[i]) {
			votes = append(votes, t.approve[i].Index)
		}
	}
	slices.Sort(votes)
	r.grant(at, opens, votes)
}

// grant approves the request. It can be claimed from opens.
func (r *request) grant(at, opens int64, votes []uint64) {
	r.become(kind.StateApproved, at)
	r.status.Opens = opens
	r.rawLeaf(kind.Granted, canon.MustMarshal(kind.Grant{
		Request: r.id, ActionDigest: r.Digest, Agent: r.Agent, Key: r.Key, Link: r.Link, PolicyEpoch: r.Epoch, PolicyDigest: r.Policy,
		NotBefore: opens, NotAfter: r.End, Uses: 1, RequestDigest: r.Request, Votes: votes, BreakGlass: r.byBreakGlass(),
	}))
}

// decideWithdraw takes an approval back until it is claimed. While the request is pending, the approval no longer counts and
// the human has no other vote; once it is approved, the request ends.
func (o *Oversight) decideWithdraw(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeRefBody(ev.Body)
	if err != nil {
		return refuseInvalid(err)
	}
	if !byHuman(ev) {
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotSigner, Hint: "humans withdraw their own approvals"})
	}
	r, ok := load(v, b.Request)
	if !ok {
		return noRequest()
	}
	return o.withdraw(v, r, ev.Agent, at.Time)
}

func (o *Oversight) withdraw(v ledger.View, r *request, human nhi.ID, at int64) ledger.Decision {
	one, voted := r.voteOf(human)
	if !voted || one.Choice != kind.Approve && one.Choice != kind.BreakGlass || !one.Cast || one.Withdrawn != 0 || one.void {
		return refuse(verify.OutcomeNotFound, kind.Refusal{Reason: kind.ReasonNotEligible, Hint: "this human has no approval that counts"})
	}
	r.settle(v, at)
	switch r.status.State {
	case kind.StatePending:
	case kind.StateApproved:
		r.become(kind.StateWithdrawn, at)
	default:
		return r.over()
	}
	one.Withdrawn = v.NextIndex()
	r.setVote(human, one.voteRow)
	// A chain that waited for the others with its deadline behind it may have lost its quorum: the next step is asked now.
	r.settle(v, at)
	return o.accept(v, r, at, kind.Voted{Request: r.id, Counted: true, State: r.status.State})
}

// checkCanceller refuses a cancellation unless the requester, a member of its delegation chain or the
// authority signed it. From level.Resilience, so can a tenant admin with their own key.
func (r *request) checkCanceller(v ledger.View, ev *ledger.Event) *ledger.Decision {
	if ev.Signer != nil && !ev.SignerSystem && (ev.Signer.Type == registry.Authority || kind.HasID(r.Members, ev.Agent)) {
		return nil
	}
	hint := "the requester, those it acts for and the authority cancel"
	if v.Active() >= level.Resilience {
		if byHuman(ev) && (ev.Gateway == nil || ev.Confirmed) && ledger.RolesOf(v, ev.Signer)&roles.SetOf(roles.TenantAdmin) != 0 {
			return nil
		}
		hint = "only the agent, those it acts for, a tenant admin or the authority can cancel a request; an approver can deny it"
	}
	return new(refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotSigner, Hint: hint}))
}

// decideCancel ends a request that nobody has claimed.
func (o *Oversight) decideCancel(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeRefBody(ev.Body)
	if err != nil {
		return refuseInvalid(err)
	}
	r, ok := load(v, b.Request)
	if !ok {
		return noRequest()
	}
	if refused := r.checkCanceller(v, ev); refused != nil {
		return *refused
	}
	r.settle(v, at.Time)
	was := r.status.State
	if was != kind.StatePending && was != kind.StateApproved {
		return r.over()
	}
	r.become(kind.StateCancelled, at.Time)
	return o.accept(v, r, at.Time, kind.Cancelled{Request: r.id, Was: was})
}

// over refuses what comes after the end of a request, or after its claim.
func (r *request) over() ledger.Decision {
	s := &r.status
	if s.Voided {
		return refuse(verify.OutcomeClosed, kind.Refusal{
			Reason: kind.ReasonOver, State: kind.StateCancelled, Time: s.Since, Hint: "a policy change voided the request; request the action again",
		})
	}
	switch s.State {
	case kind.StateClaimed, kind.StateExecuted, kind.StateFailed, kind.StateUnknown:
		return refuse(verify.OutcomeClosed, kind.Refusal{Reason: kind.ReasonAlreadyClaimed, State: s.State, Index: s.Claim, Time: s.Since})
	case kind.StateExpired, kind.StateLapsed:
		return refuse(verify.OutcomeExpired, kind.Refusal{Reason: kind.ReasonOver, State: s.State, Time: s.Since})
	}
	return refuse(verify.OutcomeClosed, kind.Refusal{Reason: kind.ReasonOver, State: s.State, Time: s.Since})
}
