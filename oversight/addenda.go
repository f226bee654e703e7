package oversight

import (
	"bytes"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/mask/mark"
)

// withArguments tells the ledger how to check, store and erase the arguments of requests and decisions.
func withArguments(kinds []ledger.Kind) []ledger.Kind {
	for i := range kinds {
		k := &kinds[i]
		if k.Name == kind.Request || k.Name == kind.Decide {
			k.LargeAddendum, k.CheckAddenda, k.Discards = argumentsDigest, checkCanonical, discardsArguments
		}
		if k.Name == kind.Request {
			k.Copies, k.Expires = copiesOfArguments, argumentsExpire
		}
	}
	return kinds
}

// argumentsDigest returns the digest of a request's arguments or a decision's suggestion, or zero.
func argumentsDigest(ev *nhi.Event) nhi.Digest {
	if ev.Kind == kind.Request {
		if b, err := kind.DecodeRequestBody(ev.Body); err == nil {
			return b.Action.Arguments
		}
		return nhi.Digest{}
	}
	body, _ := kind.DecodeBody(ev.Kind, ev.Body)
	if b, ok := body.(*kind.DecideBody); ok {
		return b.Arguments
	}
	return nhi.Digest{}
}

// checkCanonical requires canonical arguments, so that policy, approvers and tools read the same values.
func checkCanonical(ev *nhi.Event, addenda []nhi.Addendum) error {
	digest := argumentsDigest(ev)
	if digest == (nhi.Digest{}) {
		return nil
	}
	n := slices.Index(ev.Addenda, digest)
	if n < 0 {
		return errArgumentsMissing
	}
	canonical, err := kind.CanonicalArguments(addenda[n].Data)
	if err == nil && !bytes.Equal(canonical, addenda[n].Data) {
		return &kind.InvalidError{Field: "arguments", Reason: "are not canonical JSON; sort the members and remove white space"}
	}
	if err == nil && ev.Kind == kind.Decide && mark.In(canonical) {
		return errSuggestsMask
	}
	return err
}

// discardsArguments keeps the arguments of a refused request only if the agent was not allowed to
// act, because auditors need those. Other refusals are retried or repeat stored arguments, and would
// leave copies that the erasure of the request cannot find. See also ledger.AdmitAddenda.
func discardsArguments(ev *nhi.Event, outcome verify.OutcomeCode) bool {
	b, err := kind.DecodeRequestBody(ev.Body)
	if ev.Kind != kind.Request || err != nil || b.Supersedes != 0 {
		return argumentsDigest(ev) != nhi.Digest{}
	}
	retried := outcome == verify.OutcomeExists || outcome == verify.OutcomeConflict || outcome == verify.OutcomeLimit ||
		outcome == verify.OutcomeTimeQuality
	return b.Action.Erasable() && retried
}

// StopRefusal implements ledger.Config.Stopped.
func StopRefusal(v ledger.View, members []nhi.ID) *ledger.Decision {
	if stop, ok := Stopped(v, members); ok {
		return new(refuseStopped(stop))
	}
	return nil
}

// erasableRequest returns the body of a request's leaf if its arguments are an addendum.
func erasableRequest(leaf ledger.Recorded) (*kind.RequestBody, bool) {
	ev, err := nhi.DecodeEvent(leaf.Event)
	if err != nil {
		return nil, false
	}
	b, err := kind.DecodeRequestBody(ev.Body)
	return b, err == nil && b.Action.Erasable()
}

// copiesOfArguments returns the leaves that can repeat a request's arguments: its suggestions and
// comments, the request that it supersedes, and the one that supersedes it. From
// level.ErasureBySubject so can its review, and the reason of a vote on that request alone.
func copiesOfArguments(v ledger.View, leaf ledger.Recorded) (leaves []uint64) {
	b, ok := erasableRequest(leaf)
	if !ok {
		return nil
	}
	if b.Supersedes != 0 {
		leaves = append(leaves, b.Supersedes)
	}
	r, ok := load(v, leaf.Index)
	if !ok {
		return leaves
	}
	if r.status.SupersededBy != 0 {
		leaves = append(leaves, r.status.SupersededBy)
	}
	withReasons := v.Active() >= level.ErasureBySubject
	if withReasons && r.status.Review != 0 {
		leaves = append(leaves, r.status.Review)
	}
	for i := range r.votes {
		if vote := &r.votes[i]; vote.Arguments != (nhi.Digest{}) || withReasons && vote.hasOwnReason(v) {
			leaves = append(leaves, vote.Index)
		}
	}
	v.Scan(TableComment, requestKey(r.id), nil, false, func(key, _ []byte) bool {
		leaves = append(leaves, keyIndex(key))
		return true
	})
	return leaves
}

// hasOwnReason reports whether a vote has a reason that it shares with no vote on another request.
func (one *voteRow) hasOwnReason(v ledger.View) bool {
	if one.Reason == (nhi.Digest{}) {
		return false
	}
	leaf, _ := v.Leaf(one.Index)
	ev, err := nhi.DecodeEvent(leaf.Event)
	if err != nil {
		return false
	}
	body, _ := kind.DecodeBody(ev.Kind, ev.Body)
	decision, isDecision := body.(*kind.DecideBody)
	return ev.Kind == kind.Vote || isDecision && len(decision.Ballots) == 1
}

// argumentsExpire reports whether a request was allowed without any person's involvement.
func argumentsExpire(v ledger.View, leaf ledger.Recorded) bool {
	b, ok := erasableRequest(leaf)
	return ok && b.Supersedes == 0 && !NeededApproval(v, leaf.Index)
}
