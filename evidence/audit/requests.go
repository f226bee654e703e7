package audit

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/nhi"
)

// Limits of the table of requests. Beyond them, a request's result is unknown.
const (
	maxRequests = 100_000
	maxVotes    = 400_000
	maxAllowed  = 1_000_000
)

// The choices of a vote or decision.
const (
	choiceDeny     = 2
	choiceAbstain  = 3
	choiceEdit     = 4
	choiceRespond  = 5
	choiceWithdraw = 7
)

// closedAs names the states in which an approved budget request ends.
var closedAs = map[uint64]string{8: "executed", 9: "failed"}

// notNeededDetail is the digest of the outcome detail of a request whose action policy allowed
// without approval. The ledger accepts such a request if it has an idempotency key.
const notNeededDetail = "1462042bca3a6197a992f7937364d0ca1de9b567eed160c029a58b6520b733c5"

// The results that a later entry can change.
const (
	resultPending  = "pending"
	resultApproved = "approved"
)

// reportDeadline is later than the entry that ends an allowed action which is not reported.
const reportDeadline = 20 * time.Minute

// execution is how an allowed action ended.
type execution uint8

const (
	executed execution = iota + 1
	failed
	notReported
)

func (x execution) String() string {
	return enum("executed", "failed", "not_reported")(value{uint64(x)})
}

// requestColumns follow leaf_hash in the approvals list. requestResult.cells has the same order.
var requestColumns = []string{"request_result", "decided_by", "break_glass", "execution"}

// requestResult is what had become of an approval request by the end of the period.
type requestResult struct {
	Result, DecidedBy, BreakGlass, Execution string
	History                                  *requestHistory // nil in format v1
}

// historyColumns end the rows of the approvals list. requestHistory.cells has the same order.
var historyColumns = []string{"reopened_by_restore", "steps_ended_early"}

// requestHistory has the entries that changed who had to approve a request.
type requestHistory struct{ Reopened, EarlySteps string }

func (h *requestHistory) cells() []string {
	if h == nil {
		return nil
	}
	return []string{h.Reopened, h.EarlySteps}
}

func (r *requestResult) cells() []string {
	return []string{r.Result, r.DecidedBy, r.BreakGlass, r.Execution}
}

// requests follows the period's approval requests.
type requests struct {
	byIndex map[uint64]*request
	// allowed has the actions that policy allowed. They are too many to keep in byIndex.
	allowed map[uint64]execution
	now     int64 // the time of the latest entry
	votes   int
	// missing is the latest entry about an unknown request, because its payload is missing.
	missing uint64
	v1      bool
	steps   earlySteps
}

// earlySteps recognizes the escalations that a failed notification caused.
type earlySteps struct {
	report uint64 // the latest delivery report
	time   int64
}

// match takes every entry. A step that times out has an earlier deadline than the entry that finds
// it due, and a step that ends early has the time of the report.
func (s *earlySteps) match(e *entry) bool {
	if e.accepted() && e.is("outbox.sent") {
		s.report, s.time = e.Index, e.Time
	}
	return e.is("system.approval.escalated") && e.system() && s.time != 0 && e.Cause.Index == s.report && int64(e.body().at(6).uint()) >= s.time
}

type request struct {
	result, execution string
	votes             []vote // once it is approved or denied, those that decided it
	review            uint64
	created           int64
	reopened          uint64 // the last restore that did
	earlySteps        uint16
	breakGlass        bool
	// mayBeAllowed means that the request is also its claim if policy allowed it. Only the outcome's
	// detail says so, which an export lacks, so the request's next entry has to show it.
	mayBeAllowed bool
	// closed means that no later entry can change the result or the execution.
	closed bool
	// lost means that an entry about it may have been missed.
	lost bool
}

type vote struct {
	index  uint64
	person nhi.ID // zero for a standing grant
	choice uint8
	// batch marks one of several ballots, which the ledger can refuse without refusing the entry.
	batch bool
}

// newRequests returns a table for a first pass, so that a later one can show each request's result.
func (s *source) newRequests() *requests {
	return &requests{byIndex: map[uint64]*request{}, allowed: map[uint64]execution{}, v1: s.manifest.v1()}
}

func (t *requests) add(e *entry) {
	switch t.now = e.Time; {
	case t.steps.match(e):
		if r := t.get(e.body().at(1).uint()); r != nil {
			r.earlySteps++
		}
	case !e.accepted():
	case e.is(kindRestored) && !t.v1:
		t.reopen(e)
	case e.is("approval.request", "budget.request"):
		if len(t.byIndex) == maxRequests {
			return
		}
		r := &request{result: resultPending, created: e.Time, mayBeAllowed: !t.v1 && e.body().at(10).v != nil}
		if hex.EncodeToString(e.Outcome.Detail[:]) == notNeededDetail {
			r.result, r.closed, r.mayBeAllowed = "not_needed", true, false
		}
		t.byIndex[e.Index] = r
	case !e.is("approval.vote", "approval.decide", "approval.withdraw", "approval.cancel", "approval.claim", "approval.report",
		"approval.review", "system.approval.*"):
	case e.payloadMissing():
		t.missing = e.Index
	case e.is("approval.decide"):
		ballots := e.body().at(1).items()
		for _, b := range ballots {
			t.vote(t.get(b.at(1).uint()), e, e.body().at(2).uint(), len(ballots) > 1 && !e.body().at(5).bool())
		}
	case t.recordAllowedResult(e):
	default:
		if r := t.get(e.body().at(1).uint()); r != nil {
			r.mayBeAllowed = false
			t.apply(r, e)
		}
	}
}

// recordAllowedResult records a result without an earlier claim, which only an allowed action can have.
func (t *requests) recordAllowedResult(e *entry) bool {
	index := e.body().at(1).uint()
	r, known := t.get(index), t.allowed[index] != 0
	if !e.is("approval.report", "system.approval.unknown") || !known && (r == nil || !r.mayBeAllowed || r.lost) {
		return false
	}
	delete(t.byIndex, index)
	switch {
	case !known && len(t.allowed) == maxAllowed:
	case e.system():
		t.allowed[index] = cmp.Or(t.allowed[index], notReported)
	case e.body().at(3).uint() == 1:
		t.allowed[index] = executed
	default:
		t.allowed[index] = failed
	}
	return true
}

// isAllowedResult reports whether an entry is the result of an action that needed no approval.
func (t *requests) isAllowedResult(e *entry) bool {
	return e.is("approval.report", "system.approval.unknown") && t.allowed[e.body().at(1).uint()] != 0
}

// reopen voids the approvals of the requests that a restore found pending or unclaimed.
func (t *requests) reopen(e *entry) {
	if e.payloadMissing() {
		t.missing = e.Index
		return
	}
	for _, r := range t.byIndex {
		switch {
		case r.closed || r.execution != "":
		case r.created < int64(e.body().at(3).uint()):
			r.result, r.reopened = resultPending, e.Index
			r.votes = slices.DeleteFunc(r.votes, func(v vote) bool { return v.choice != choiceDeny && v.choice != choiceAbstain })
		case slices.ContainsFunc(r.votes, func(v vote) bool { return v.person.IsZero() }):
			// An upgrade recorded an earlier restore, which voids the standing grants from before it.
			r.result = unknown
		}
	}
}

// get returns nil for a request that is not followed.
func (t *requests) get(index uint64) *request {
	r := t.byIndex[index]
	if r != nil && t.missing > index && (!r.closed || r.breakGlass && r.review == 0) {
		r.lost = true
	}
	return r
}

func (t *requests) vote(r *request, e *entry, choice uint64, batch bool) {
	switch {
	case r == nil || r.closed:
	case r.result == resultPending && t.votes == maxVotes:
		r.lost = true
	case r.result == resultPending:
		person, _ := e.accountable()
		r.votes = append(r.votes, vote{e.Index, person, uint8(choice), batch})
		t.votes++
	case choice != choiceWithdraw || r.execution != "":
	case batch:
		r.result = unknown // until a claim or a lapse shows that the approval stood
	default:
		r.result, r.closed = "withdrawn", true
	}
}

func (t *requests) apply(r *request, e *entry) {
	switch e.Kind {
	case "approval.vote":
		t.vote(r, e, e.body().at(2).uint(), false)
	case "approval.withdraw":
		t.vote(r, e, choiceWithdraw, false)
	case "system.approval.granted":
		t.grant(r, e.body())
	case "system.approval.denied":
		r.deny()
	case "system.approval.expired":
		r.result, r.votes, r.closed = "expired", nil, true
	case "approval.cancel":
		r.result, r.votes, r.closed = "canceled", []vote{{person: e.Agent}}, true
	case "approval.claim":
		r.result, r.execution = resultApproved, "claimed"
	case "system.approval.closed":
		r.result, r.closed = resultApproved, true
		if r.execution = closedAs[e.body().at(3).uint()]; r.execution == "" {
			r.result, r.votes = "canceled", nil
		}
	case "system.approval.lapsed":
		r.result, r.execution, r.closed = resultApproved, "lapsed", true
	case "system.approval.unknown":
		if r.execution == "claimed" {
			r.execution = "not_reported"
		}
	case "approval.report":
		r.execution, r.closed = enum("executed", "failed")(e.body().at(3)), true
	case "approval.review":
		r.review = e.Index
	}
}

func (t *requests) grant(r *request, b value) {
	if r.closed { // a cancellation precedes the entries of the timers that it found due
		return
	}
	cast := r.votes
	r.result, r.votes, r.breakGlass = resultApproved, nil, b.at(13).bool() || r.breakGlass && !t.v1 // its review stays due
	for _, item := range b.at(12).items() {
		v := vote{index: item.uint()}
		if i := slices.IndexFunc(cast, func(c vote) bool { return c.index == v.index }); i >= 0 {
			v.person = cast[i].person
		} else if t.votes == maxVotes {
			r.lost = true
			return
		} else {
			t.votes++
		}
		r.votes = append(r.votes, v)
		if slices.ContainsFunc(cast, func(c vote) bool { return c.choice == choiceWithdraw && c.person == v.person && c.index > v.index }) {
			r.result = unknown // the withdrawal may have ended the approval
		}
	}
}

func (r *request) deny() {
	if n := len(r.votes); n > 0 {
		r.votes[n-1].batch = false // it caused the denial
	}
	r.result, r.closed = "denied", true
	r.votes = slices.DeleteFunc(r.votes, func(v vote) bool {
		return v.batch || v.choice != choiceDeny && v.choice != choiceEdit && v.choice != choiceRespond
	})
}

// history takes nil for an unknown request.
func (t *requests) history(r *request) *requestHistory {
	switch {
	case t.v1:
		return nil
	case r == nil:
		return &requestHistory{unknown, unknown}
	}
	h := &requestHistory{Reopened: "no", EarlySteps: fmt.Sprint(r.earlySteps)}
	if r.reopened != 0 {
		h.Reopened = fmt.Sprintf("yes (entry %d)", r.reopened)
	}
	return h
}

// row returns the row of a request with its result.
func (t *requests) row(e *entry) *row {
	row := *e.row()
	if x := t.allowed[e.Index]; x != 0 {
		row.Request = &requestResult{"not_needed", "", "no", x.String(), t.history(new(request))}
		return &row
	}
	r := t.get(e.Index)
	if r == nil || r.lost || r.mayBeAllowed && len(r.votes) == 0 && time.Duration(t.now-r.created) < reportDeadline {
		row.Request = &requestResult{unknown, unknown, unknown, unknown, t.history(nil)}
		return &row
	}
	var people []string
	for _, v := range r.votes {
		switch {
		case r.result == resultPending:
		case v.person.IsZero():
			people = append(people, fmt.Sprintf("standing-grant:%d", v.index))
		default:
			people = append(people, v.person.String())
		}
	}
	row.Request = &requestResult{r.result, strings.Join(people, " "), "no", r.execution, t.history(r)}
	if r.breakGlass && r.review == 0 {
		row.Request.BreakGlass = "yes (not reviewed)"
	} else if r.breakGlass {
		row.Request.BreakGlass = fmt.Sprintf("yes (review in entry %d)", r.review)
	}
	if r.result == resultApproved && r.execution == "" {
		row.Request.Execution = "not_claimed"
	}
	if e.owners != nil {
		e.owners.describe(e.Index, row.Request)
	}
	row.OtherNames = e.people.namesIn(row.Request.DecidedBy, row.Account, row.Details)
	return &row
}
