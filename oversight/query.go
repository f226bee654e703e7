package oversight

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// Approval is a request as queries show it.
type Approval struct {
	ID            uint64
	ShortCode     string
	State         kind.State
	Since         int64 // ns: when it became so
	Agent         nhi.ID
	Key           nhi.KeyID // the one that may claim
	Link          nhi.LinkID
	Account       nhi.ID
	Action        kind.Action
	ActionDigest  nhi.Digest
	RequestDigest nhi.Digest
	Rendered      nhi.Digest
	PayloadDigest nhi.Digest // of the request's event
	Reasoning     nhi.Digest // addendum of the request's leaf; zero = none
	Reserve       []kind.Reservation
	PolicyEpoch   uint64
	PolicyDigest  nhi.Digest
	Policies      []string
	Chains        []ChainStatus
	Eligible      []nhi.ID // humans who are asked now and have no vote, sorted; nobody once it is decided
	Votes         []Vote   // by index
	Created       int64    // ns
	Deadline      int64    // ns: the next deadline of a step, while it is pending
	Opens         int64    // ns: earliest claim, once approved
	NotAfter      int64    // ns: after it nothing is decided or claimed
	Claim         uint64   // index of the claim; 0 = none
	Token         kind.FencingToken
	StartBy       int64
	ReportBy      int64
	Leases        []uint64
	Report        uint64 // index of the report; 0 = none
	Result        kind.Result
	ResultDigest  nhi.Digest

	Members      []nhi.ID // of the requester's delegation chain, sorted
	Bases        []Basis
	PolicyIndex  uint64     // of the policy.publish; 0 for a request opened below feature level 3
	Memory       nhi.Digest // addendum of the request's leaf
	Checkpoint   nhi.Digest // addendum of the request's leaf
	Revision     nhi.Digest
	Comments     int
	Denial       uint64 // index of the vote that denied the request
	Suggested    []byte // the parameters of that vote, if it is an edit
	Supersedes   uint64
	SupersededBy uint64
	BreakGlass   nhi.ID
	ReviewDue    bool
	Review       uint64 // index of the last review
	Reviewer     nhi.ID
	ReviewNote   nhi.Digest // addendum of the review's leaf

	Restores       []ledger.Restore // that voided its approvals, oldest first
	AfterRestoreTo int64            // the cutoff of a restore in the day before it was opened, or 0

	Allowed            bool       // policy allowed the action, and its request is also its claim
	Execution          nhi.Digest // of an allowed action
	Call               nhi.Digest // kind.CallDigest of the claim's tool call, or else of the request's
	Conversation       nhi.Digest // in the same way
	ArgumentsErased    bool       // so it cannot be approved or claimed
	SuggestedArguments nhi.Digest // addendum of the leaf at Denial; replaces Suggested for an erasable action

	Owner    nhi.ID // set if the policy left the action to the agent's owner, who alone is asked
	Prompted bool   // the client reported that it asks the owner itself, so there is no vote

	Budget *kind.BudgetRaise // set if Agent is a person who asks for it; approval applies it
	Team   nhi.ID            // whose approvers the request asks, or whose managers for a budget

	// AnyMember is set if any current member of a step's groups can vote. The steps then list only a few
	// members, but Eligible and ChainStatus.Asked have all.
	AnyMember bool

	Login bool // a login asked for Budget, so the person's agent may have done it

	Causes []kind.Cause // who else had a part in the request

	Voided bool // it expired or lapsed early, because a policy change would have refused its claim

	former []nhi.ID // listed in a step, but they have not voted and have since lost that right; sorted
}

// RestoredTo returns the cutoff of the last restore that voided the request's approvals, or 0.
func (a *Approval) RestoredTo() int64 {
	if len(a.Restores) == 0 {
		return 0
	}
	return a.Restores[len(a.Restores)-1].Cutoff
}

// Outcome is the state's name, except that a denial by an edit or a response is "edited" or "responded",
// and a voided request is "cancelled".
func (a *Approval) Outcome() string {
	if a.Voided {
		return kind.StateCancelled.String()
	}
	for i := range a.Votes {
		switch vote := &a.Votes[i]; {
		case vote.Index != a.Denial:
		case vote.Choice == kind.Edit:
			return "edited"
		case vote.Choice == kind.Respond:
			return "responded"
		}
	}
	return a.State.String()
}

// Ballot identifies the request as it is now.
func (a *Approval) Ballot() kind.Ballot {
	return kind.Ballot{Request: a.ID, ActionDigest: a.ActionDigest, RequestDigest: a.RequestDigest, Revision: a.Revision}
}

// ChainStatus is where one chain of a request stands.
type ChainStatus struct {
	kind.Chain        // with the humans who may in fact vote
	Step       int    // that is asked now, from 0
	Deadline   int64  // of it
	Approvals  uint32 // that count
	Denials    uint32

	members [][]nhi.ID // by step; see Asked
}

// Vote is one vote of a request.
type Vote struct {
	Human     nhi.ID
	Choice    kind.Choice
	Index     uint64
	Time      int64
	Counted   bool       // false: it came too late for the step that is asked, and is kept as evidence
	Reason    nhi.Digest // addendum of the vote's leaf; zero = none
	Withdrawn uint64     // index of its withdrawal; 0 = none
	Assurance kind.Assurance
	Passkey   uint64     // index of its enrollment
	Standing  bool       // Index is a standing grant
	Arguments nhi.Digest // addendum of the vote's leaf that an edit of an erasable action suggests
}

// GetApproval returns a request as of a view. A deadline that passed since the last tick is not yet applied.
func GetApproval(v ledger.View, id uint64) (*Approval, bool) {
	return getApproval(v, id, groupMembers{})
}

func getApproval(v ledger.View, id uint64, groups groupMembers) (*Approval, bool) {
	r, ok := load(v, id)
	if !ok {
		return nil, false
	}
	s := &r.status
	a := &Approval{
		ID: id, ShortCode: kind.ShortCode(r.Request), State: s.State, Since: s.Since, Agent: r.Agent, Key: r.Key, Link: r.Link,
		Account: r.Account, Action: r.Action, ActionDigest: r.Digest, RequestDigest: r.Request, Rendered: r.Rendered, PayloadDigest: r.Payload,
		Reasoning: r.Reason, Reserve: r.Reserve, PolicyEpoch: r.Epoch, PolicyDigest: r.Policy, Policies: r.Policies,
		Created: r.Created, Opens: s.Opens, NotAfter: r.End, Claim: s.Claim, Token: s.Token, StartBy: s.StartBy,
		ReportBy: s.ReportBy, Leases: s.Leases, Report: s.Report, Result: s.Result, ResultDigest: s.Outcome,
		Members: r.Members, Bases: r.Bases, PolicyIndex: r.PolicyIndex, Memory: r.Memory, Checkpoint: r.Checkpoint, Revision: s.Revision,
		Comments: int(s.Comments), Supersedes: r.Supersedes, SupersededBy: s.SupersededBy, BreakGlass: s.BreakGlass,
		ReviewDue: s.ReviewDue, Review: s.Review, Reviewer: s.Reviewer, ReviewNote: s.ReviewNote, Restores: s.Restores,
		Allowed: s.Allowed != nil, Execution: r.Execution, Call: r.call(), Conversation: r.conversation(), ArgumentsErased: r.erased(v),
		Owner: r.Owner, Prompted: s.Prompted, Budget: r.Budget, Team: r.Team, AnyMember: r.AnyMember,
		Login: r.Login, Causes: r.Causes, Voided: s.Voided, former: r.formerApprovers(v), AfterRestoreTo: r.afterRestoreTo(v),
	}
	if one := r.denial(); one != nil {
		a.Denial, a.Suggested, a.SuggestedArguments = one.Index, one.Parameters, one.Arguments
	}
	t := r.tally(v)
	for i := range r.Chains {
		step := s.Steps[i]
		a.Chains = append(a.Chains, ChainStatus{
			Chain: r.Chains[i], Step: int(step.Step), Deadline: step.Deadline, Approvals: r.count(t.approve, i, step), Denials: r.count(t.deny, i, step),
		})
		if s.State != kind.StatePending {
			continue
		}
		if a.Deadline == 0 || step.Deadline < a.Deadline {
			a.Deadline = step.Deadline
		}
		a.Eligible = kind.Union(a.Eligible, r.Chains[i].Asked(int(step.Step)))
	}
	if s.State == kind.StatePending {
		a.Deadline = min(a.Deadline, r.End)
		a.Eligible = slices.DeleteFunc(slices.Clone(a.Eligible), func(id nhi.ID) bool {
			return r.hasVoted(id) || r.excludes(v, id) || len(r.rivals(v, id)) > 0 || (len(r.Bases) > 0 || len(r.TeamSteps) > 0) && !r.asks(v, id)
		})
	}
	for i := range r.votes {
		one := &r.votes[i]
		a.Votes = append(a.Votes, Vote{
			Human: one.human, Choice: one.Choice, Index: one.Index, Time: one.Time, Counted: r.counts(one), Reason: one.Reason,
			Withdrawn: one.Withdrawn, Assurance: cmp.Or(one.Assurance, kind.AssuranceKey), Passkey: one.Passkey, Standing: one.Standing,
			Arguments: one.Arguments,
		})
	}
	if r.AnyMember {
		r.addMembers(v, a, groups)
	}
	slices.SortFunc(a.Votes, func(a, b Vote) int { return cmp.Compare(a.Index, b.Index) })
	return a, true
}

// StateOf returns the state of a request alone.
func StateOf(v ledger.View, id uint64) (kind.State, bool) {
	if c := loadCompact(v, id); c != nil {
		return c.State, true
	}
	s, ok := loadStatus(v, id)
	if !ok {
		return 0, false
	}
	state := s.State
	if state == kind.StateApproved {
		if restore, ok := ledger.LastRestore(v); ok && id < restore.Index {
			r, _ := load(v, id) // which may reopen it
			state = r.status.State
		}
	}
	return state, true
}

// Unchanged reports whether a request is pending and has a given number of comments.
func Unchanged(v ledger.View, id uint64, comments uint32) bool {
	s, ok := loadStatus(v, id)
	return ok && s.State == kind.StatePending && s.Comments == comments
}

// ListQuery selects requests. Zero fields select everything except allowed actions.
type ListQuery struct {
	State  kind.State
	Human  nhi.ID // whom the request asks, or may come to ask
	Agent  nhi.ID // who asked
	Before uint64 // only requests with smaller ids; 0 = from the newest on
	Limit  int    // of the answer

	Involving nhi.ID // see Approval.Involves

	IncludeAllowed bool // also the recorded actions that needed no approval
	OnlyAllowed    bool // only those
}

// listing is a ListQuery with what its page reads only once.
type listing struct {
	ListQuery
	involved *people.Approver // the entry of Involving
	groups   groupMembers
}

// maxScan bounds the index rows that one page looks at.
const maxScan = 10_000

// maxQueueScan bounds the rows that one page reads of each queue of a human.
const maxQueueScan = 1000

// ListApprovals returns requests, newest first. next is the Before of the next page, 0 if there is none; a page can be
// short, or empty, with more to come.
func ListApprovals(v ledger.View, query ListQuery) (list []*Approval, next uint64) {
	q := &listing{query, entryOf(v, query.Involving), groupMembers{}}
	table, prefix := TableRequest, []byte(nil)
	switch {
	case (q.IncludeAllowed || q.OnlyAllowed) && q.Human.IsZero():
		table = TableStatus // the only one that has allowed actions
	case !q.Human.IsZero() && q.State == kind.StatePending:
		return listOfHuman(v, q, phasePending)
	case !q.Agent.IsZero():
		table, prefix = TableByAgent, q.Agent[:]
	case !q.Human.IsZero():
		// A human's requests lie in two phases, and the newest of both come first.
		return listOfHuman(v, q, phasePending, phasePast)
	case q.State != 0:
		table, prefix = TableByState, []byte{byte(q.State)}
	}
	return list, scanIDs(v, table, prefix, q.Before, func(id uint64) bool {
		if a, ok := q.matches(v, id); ok {
			list = append(list, a)
		}
		return len(list) < q.Limit
	})
}

// scanIDs calls fn with the ids of an index below before, in descending order. It returns the id to go on from, 0 at the end.
func scanIDs(v ledger.View, t ledger.Table, prefix []byte, before uint64, fn func(id uint64) bool) (next uint64) {
	var from []byte
	if before > 0 {
		from = append(slices.Clone(prefix), requestKey(before-1)...)
	}
	ids := make([]uint64, 0, 64)
	n := 0
	more := true
	for more {
		// Ids are collected first: fn reads other rows, and a view need not allow that inside a scan.
		ids = ids[:0]
		v.Scan(t, prefix, from, true, func(key, _ []byte) bool {
			ids = append(ids, keyIndex(key))
			return len(ids) < cap(ids)
		})
		for _, id := range ids {
			n++
			if !fn(id) || n >= maxScan {
				return id
			}
			if id == 0 {
				return 0
			}
			from = append(slices.Clone(prefix), requestKey(id-1)...)
		}
		more = len(ids) == cap(ids)
	}
	return 0
}

// listOfHuman merges the queues of a human and of their groups.
func listOfHuman(v ledger.View, q *listing, phases ...byte) (list []*Approval, next uint64) {
	var ids []uint64
	for _, queue := range queuesOf(v, q.Human) {
		for _, phase := range phases {
			found := 0
			// A queue with more rows ends the page at its last one.
			next = max(next, scanIDs(v, TableByHuman, append(queue[:], phase), q.Before, func(id uint64) bool {
				ids = append(ids, id)
				found++
				return found < maxQueueScan
			}))
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Backward(slices.Compact(ids)) {
		if id < next {
			break
		}
		if a, ok := q.matches(v, id); ok {
			if list = append(list, a); len(list) >= q.Limit {
				return list, id
			}
		}
	}
	return list, next
}

// mentions reports whether a request can contain an ID, or the ID is zero. Searching a row is cheaper
// than decoding it.
func mentions(v ledger.View, request uint64, id nhi.ID) bool {
	if id.IsZero() {
		return true
	}
	row, ok := v.Get(TableRequest, requestKey(request))
	if !ok {
		row, _ = v.Get(TableStatus, requestKey(request))
	}
	return isCompact(row) || bytes.Contains(row, id[:])
}

// matches returns a request if the query selects it.
func (q *listing) matches(v ledger.View, id uint64) (*Approval, bool) {
	if q.State != 0 {
		if s, ok := StateOf(v, id); !ok || s != q.State {
			return nil, false
		}
	}
	if !mayInvolve(v, id, q.Involving, q.involved) || !mentions(v, id, q.Agent) {
		return nil, false
	}
	a, ok := getApproval(v, id, q.groups)
	if !ok || q.OnlyAllowed && !a.Allowed || !q.Agent.IsZero() && a.Agent != q.Agent || !q.Involving.IsZero() && !a.Involves(q.Involving) {
		return nil, false
	}
	if !q.Human.IsZero() && !slices.ContainsFunc(a.Chains, func(c ChainStatus) bool {
		return kind.HasID(c.Asked(len(c.Steps)-1), q.Human)
	}) {
		return nil, false
	}
	return a, true
}
