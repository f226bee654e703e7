package approval

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// What happens at the deadline of a chain's step.
const (
	escalates = "escalate"
	expires   = "expire"
)

// stepView is the step that a chain is at, or was at when the request was decided. Steps count from 1.
type stepView struct {
	Chain string `json:"chain"`
	Step  int    `json:"step"`
	Steps int    `json:"steps"`
	// The rest is set while the chain waits for votes.
	Deadline   cmdenv.Instant `json:"deadline,omitzero"`
	OnDeadline string         `json:"on_deadline,omitempty"`
	NextStep   int            `json:"next_step,omitempty"`

	due int64 // Deadline in Unix nanoseconds
}

// undeliverable is the reason of an early escalation: no channel delivered the step's notification.
const undeliverable = "undeliverable"

// escalationView is a step that ended before its timeout.
type escalationView struct {
	Chain  string         `json:"chain"`
	Step   int            `json:"step"`
	Time   cmdenv.Instant `json:"time"`
	Reason string         `json:"reason"`
	Index  cmdenv.Count   `json:"index"` // of the delivery report
}

func escalationOf(e *cretov1.EarlyEscalation) escalationView {
	return escalationView{e.GetChain(), int(e.GetStep()) + 1, cmdenv.InstantNs(e.GetTimeNs()), undeliverable, cmdenv.Count(e.GetReportIndex())}
}

func stepsOf(p *cretov1.Approval) (steps []stepView) {
	for _, status := range p.GetChainStatus() {
		chain, step := quorumsOf(status.GetChain()), int(status.GetStep())
		v := stepView{Chain: chain.Name, Step: step + 1, Steps: len(chain.Steps)}
		if p.GetState() == kind.StatePending.String() && step < len(chain.Steps) && !hasQuorum(p, chain, step, status.GetDeadlineNs()) {
			v.due, v.OnDeadline = min(status.GetDeadlineNs(), p.GetNotAfterNs()), expires
			if next, ok := chain.Feasible(step + 1); ok && v.due < p.GetNotAfterNs() {
				v.OnDeadline, v.NextStep = escalates, next+1
			}
			v.Deadline = cmdenv.InstantNs(v.due)
		}
		steps = append(steps, v)
	}
	return steps
}

// quorumsOf returns a chain with only the approvers and the quorum of each step.
func quorumsOf(p *cretov1.Chain) *kind.Chain {
	c := &kind.Chain{Name: p.GetName()}
	for _, s := range p.GetSteps() {
		c.Steps = append(c.Steps, kind.Step{Approve: s.GetApprove(), Groups: s.GetGroups(), Eligible: cmdenv.Map(s.GetEligible(), names.ToID)})
	}
	return c
}

// hasQuorum reports whether a chain has its approvals. It then waits for the others without a deadline.
func hasQuorum(p *cretov1.Approval, c *kind.Chain, step int, deadline int64) bool {
	asked, approvals := c.Asked(step), uint32(0)
	for _, v := range p.GetVotes() {
		if v.GetCounted() && v.GetDecision() == kind.Approve.String() && v.GetTimeNs() < deadline && kind.HasID(asked, names.ToID(v.GetApprover())) {
			approvals++
		}
	}
	return approvals >= c.Steps[step].Approve
}

// nextDeadline returns the earliest deadline of the chains that wait for votes, and what happens then.
func (v approvalView) nextDeadline() (at cmdenv.Instant, result string) {
	waiting := slices.DeleteFunc(slices.Clone(v.Steps), func(s stepView) bool { return s.OnDeadline == "" })
	if len(waiting) == 0 {
		return v.NotAfter, "the request expires"
	}
	first := waiting[0]
	for _, s := range waiting {
		if s.due < first.due {
			first = s
		}
	}
	var moves []string
	for _, s := range waiting {
		switch {
		case s.due != first.due:
		case s.OnDeadline == expires:
			return first.Deadline, "the request expires"
		default:
			moves = append(moves, fmt.Sprintf("chain %s escalates to step %d", s.Chain, s.NextStep))
		}
	}
	return first.Deadline, strings.Join(moves, " and ")
}

// limit returns a deadline of the request, or that of its run if that is earlier.
func (v approvalView) limit(deadline cmdenv.Instant) cmdenv.Instant {
	if time.Time(v.RunDeadline).IsZero() || time.Time(deadline).IsZero() {
		return deadline
	}
	run := approvalapi.RunDeadline(time.Time(v.RunDeadline).UnixNano())
	return cmdenv.InstantNs(run.Limit(time.Time(deadline).UnixNano()))
}
