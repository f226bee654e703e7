package approvalapi

import (
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// runGrace is the end of a run's life, in which it waits for nobody.
const runGrace = int64(runspec.Grace)

// A RunDeadline is when a request's run stops waiting for a decision, in Unix nanoseconds. It is zero
// for a request outside a run.
type RunDeadline int64

// Limit returns the time to show in place of one of the request's deadlines. Zero stays zero.
func (d RunDeadline) Limit(deadline int64) int64 {
	if d == 0 {
		return deadline
	}
	return min(deadline, int64(d))
}

// RunDeadline returns the deadline of a request's run.
func (s *State) RunDeadline(a *oversight.Approval) RunDeadline {
	claim := s.RunOf(a.ID)
	if claim == 0 {
		return 0
	}
	run, ok := sandbox.Get(s.View, claim)
	if !ok {
		return 0
	}
	session := run.Session
	end := session.Expires
	if session.Timeout > runGrace { // `creto run` makes no shorter one
		end -= runGrace
	}
	if session.Ended != 0 {
		end = min(end, session.Ended)
	}
	return RunDeadline(max(end, a.Created))
}

// LimitDeadlines sets the Deadline of each pending request to the time to show.
func (s *State) LimitDeadlines(requests ...*oversight.Approval) {
	for _, a := range requests {
		if a.Deadline != 0 {
			a.Deadline = s.RunDeadline(a).Limit(a.Deadline)
		}
	}
}
