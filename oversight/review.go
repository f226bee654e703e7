package oversight

import (
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight/kind"
)

// ReviewsDue returns up to limit requests that await a review, oldest first.
func ReviewsDue(v ledger.View, limit int) (requests []uint64) {
	v.Scan(TableReview, nil, nil, false, func(key, _ []byte) bool {
		requests = append(requests, keyIndex(key))
		return len(requests) < limit
	})
	return requests
}

func (r *request) requireReview() {
	r.status.ReviewDue = true
	r.writes = append(r.writes, ledger.Write{Table: TableReview, Key: requestKey(r.id)})
}

// decideReview closes the review of a break-glass approval or an unknown outcome. An approver of
// the request or a tenant admin reviews it, but never the person who broke the glass. The
// requester's humans can also review an unknown outcome.
func (o *Oversight) decideReview(v ledger.View, by *people.Actor, b *kind.ReviewBody, at int64) ledger.Decision {
	r, ok := load(v, b.Request)
	if !ok {
		return noRequest()
	}
	r.settle(v, at)
	breaker, member := r.status.BreakGlass, kind.HasID(r.Members, by.ID)
	involved := by.IsHuman() && by.Assurance >= kind.AssuranceSession && (member && barred(v, by.ID) == "" || r.asks(v, by.ID))
	switch {
	case !r.status.ReviewDue:
		return refuse(verify.OutcomeNotFound, kind.Refusal{Reason: kind.ReasonNotFound, Hint: "this request does not need a review"})
	case samePerson(v, by.ID, breaker) || samePerson(v, by.ID, r.barredPeople()...) && !breaker.IsZero():
		return refuse(verify.OutcomeSelfApproval, kind.Refusal{Reason: kind.ReasonSelfApproval, Hint: "another person must review a break-glass approval"})
	case !involved && !by.IsAdmin(v):
		if refused := checkDecider(v, by.ID); refused != nil {
			return *refused
		}
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotEligible, Hint: "an approver of the request or a tenant admin must review it"})
	}
	r.status.ReviewDue, r.status.Review, r.status.Reviewer, r.status.ReviewNote = false, v.NextIndex(), by.ID, b.Note
	r.writes = append(r.writes, ledger.Write{Table: TableReview, Key: requestKey(r.id), Delete: true})
	if entry := people.Get(v, breaker); entry.Unreviewed == r.id {
		entry.Unreviewed = 0
		r.writes = append(r.writes, entry.Writes(v, breaker)...)
	}
	return o.accept(v, r, at, kind.Voted{Request: r.id, Counted: true, State: r.status.State})
}
