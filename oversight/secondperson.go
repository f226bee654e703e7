package oversight

import (
	"cmp"
	"encoding/binary"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// MovedRequest returns the request whose state an accepted leaf can set. A vote does not count,
// because a system leaf follows the one that decides.
func MovedRequest(leaf *verify.Leaf, payload []byte) (request uint64, ok bool) {
	switch leaf.Kind {
	case kind.Request, kind.BudgetRequest:
		return leaf.Index, true
	case kind.Claim, kind.Report, kind.Cancel, kind.Withdraw:
		return requestOf(leaf, payload), true
	case kind.Granted, kind.Denied, kind.Expired, kind.Lapsed, kind.Unknown, kind.Closed:
		if leaf.Cause != nil && len(leaf.Cause.Ref) == 8 {
			return binary.BigEndian.Uint64(leaf.Cause.Ref), true
		}
	}
	return 0, false
}

// SecondPersonRequest returns a request that asked somebody other than its agent's owner. Unlike
// GetApproval, it does bounded work, so Apply can call it. It sets only the request's parties, action,
// rules, causes and state, and the votes that count.
func SecondPersonRequest(v ledger.View, id uint64) (*Approval, bool) {
	if !NeededApproval(v, id) {
		return nil, false
	}
	r, ok := load(v, id)
	if !ok || r.Owner != (nhi.ID{}) {
		return nil, false
	}
	a := &Approval{ID: id, State: r.status.State, Agent: r.Agent, Account: r.Account, Team: r.Team, Action: r.Action, Policies: r.Policies, Causes: r.Causes}
	for i := range r.votes {
		if one := &r.votes[i]; one.Withdrawn == 0 && r.counts(one) {
			a.Votes = append(a.Votes, Vote{
				Human: one.human, Choice: one.Choice, Index: one.Index, Time: one.Time, Counted: true,
				Assurance: cmp.Or(one.Assurance, kind.AssuranceKey), Standing: one.Standing,
			})
		}
	}
	return a, true
}
