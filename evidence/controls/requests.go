package controls

import (
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
)

// maxWaitingRows is how many rows are held back to keep them in order behind an open request.
const maxWaitingRows = 1000

// requests assembles a row for each request from its links.
type requests struct {
	*deriver
	open  map[uint64]*request
	queue []*request // not written yet, in the order of the log
}

// request is a row that can still change.
type request struct {
	Approval
	ended bool

	barred, approvers []nhi.ID
}

func (q *requests) add(e *control.Entry, f *control.Facts) error {
	r := q.open[e.Link.Request]
	if e.Link.Opens() {
		r = &request{Approval: q.describe(&e.Link, f), barred: barredPeople(f)}
		if err := q.completeCall(&r.Call, e, f.Rules, e.Link.HasPayload()); err != nil {
			return err
		}
		q.open[r.Request], q.queue = r, append(q.queue, r)
	}
	if r == nil { // a late report does not change the outcome
		return nil
	}
	state, known := kind.ParseState(f.State)
	voided := f.State == control.Voided
	if !known && !voided {
		return fmt.Errorf("the state %q is unknown", f.State)
	}
	r.Outcome = f.State
	q.addDecision(r, &e.Link, f)
	if voided || state.Final() {
		r.ended = true
		delete(q.open, r.Request)
		q.flush(maxWaitingRows)
	}
	return nil
}

// flush writes the rows before the first open request. If more than limit rows have ended behind
// that, it writes those too. A limit of 0 writes all.
func (q *requests) flush(limit int) {
	n := slices.IndexFunc(q.queue, func(r *request) bool { return !r.ended })
	if n < 0 || limit == 0 {
		n = len(q.queue)
	}
	for _, r := range q.queue[:n] {
		q.write(r)
	}
	if q.queue = slices.Delete(q.queue, 0, n); len(q.queue)-len(q.open) <= limit {
		return
	}
	q.queue = slices.DeleteFunc(q.queue, func(r *request) bool {
		if r.ended {
			q.write(r)
		}
		return r.ended
	})
}

func (q *requests) write(r *request) {
	s := q.summary
	s.Approvals.add(r.Approval)
	s.Decisions[r.Decision]++
	s.countArguments(&r.Call)
	if q.newer != nil && r.Decision != denied {
		q.newer.checkApprovers(r)
	}
	if s.Page == nil || r.Decision != approved && r.Decision != breakGlass {
		return
	}
	s.Merges.count(r.mergeRule)
	if r.UnknownStarter {
		s.ApprovedWithoutStarter++
	}
}

// barredPeople returns those in a request's first facts who cannot decide it.
func barredPeople(f *control.Facts) []nhi.ID {
	people := []nhi.ID{f.Subject, f.Actor}
	for _, c := range f.Causes {
		if c.Barred {
			people = append(people, c.Human)
		}
	}
	return people
}

func (q *requests) describe(l *control.Link, f *control.Facts) Approval {
	var causes, named []string
	var unknownStarter bool
	for _, c := range f.Causes {
		who := "not identified"
		if !c.Human.IsZero() {
			who = q.name(c.Human)
			named = append(named, fmt.Sprintf("%s (%s)", who, c.Role))
		}
		unknownStarter = unknownStarter || c.Human.IsZero()
		causes = append(causes, fmt.Sprintf("%s (%s)", who, c.Role))
	}
	return Approval{
		Call: Call{
			Request: l.Request, Time: timeText(l.Time), Team: q.name(f.Team), Person: q.name(f.Subject), Agent: q.name(f.Actor),
			Operation: visible(f.Operation), Resource: visible(f.Resource), Arguments: visible(f.Parameters), ArgumentsState: argumentsIncluded,
			Rules: visible(strings.Join(f.Rules, ", ")),
		},
		NamedCauses: strings.Join(named, ", "), UnknownStarter: unknownStarter,
		CausedBy: strings.Join(causes, ", "), Decision: undecided, TeamID: idText(f.Team),
		PersonID: f.Subject.String(), AgentID: f.Actor.String(), Leaf: fmt.Sprintf("%x", f.Leaf),
	}
}

// Values of Approval.Decision.
const (
	undecided  = "none"
	approved   = "approved"
	breakGlass = "break-glass"
	denied     = "denied"
)

// afterApproval are the states that only an approval leads to. One command can pass through approved.
var afterApproval = []string{"claimed", "executed", "failed", "unknown", "lapsed"}

// addDecision takes the deciders from the link at which a request was approved or denied.
func (q *requests) addDecision(r *request, l *control.Link, f *control.Facts) {
	choices := []string{"approve", "break_glass"}
	switch {
	case f.State == denied:
		r.Decision, choices = denied, []string{"deny", "edit", "respond"}
	case f.State == approved, r.Decision == undecided && slices.Contains(afterApproval, f.State):
		r.Decision = approved
	default:
		return
	}
	var names, ids, methods []string
	r.approvers = nil
	for _, vote := range f.Votes {
		if !slices.Contains(choices, vote.Choice) {
			continue
		}
		method := vote.Assurance
		if vote.Standing {
			method = "standing grant"
		}
		names, ids, methods = append(names, q.name(vote.Human)), append(ids, vote.Human.String()), append(methods, method)
		r.approvers = append(r.approvers, vote.Human)
		if vote.Choice == "break_glass" {
			r.Decision = breakGlass
		}
	}
	r.DecidedBy, r.DeciderIDs = strings.Join(names, ", "), strings.Join(ids, " ")
	r.Method, r.DecidedAt = strings.Join(methods, ", "), timeText(l.Time)
}
