package approval

import (
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/evidence/ledgerbody"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight/kind"
)

// checkSteps follows each chain through its escalations and restores.
func (v *verifier) checkSteps() error {
	changes := v.takeWithRestores(kind.Escalated)
	for _, c := range v.chains {
		first, _ := c.Feasible(0)
		c.begin(first, v.request.Time)
		for _, r := range changes {
			switch b := r.body.(type) {
			case *ledgerbody.Restore:
				// The step starts over. Resumed can lie ahead of the log's time.
				c.began, c.deadline = r.Time, b.Resumed+c.Steps[c.step].Timeout
			case *kind.Resolution:
				if b.Chain != c.Name {
					continue
				}
				if err := v.escalate(c, r, b); err != nil {
					return err
				}
			}
		}
		step := c.Steps[c.step]
		v.summary.Chains = append(v.summary.Chains, Quorum{
			Chain: c.Name, Step: c.step + 1, Asked: len(c.Asked(c.step)), Approve: step.Approve, Deny: step.Deny, MinAssurance: c.published.Minimum().String(),
		})
		if v.file.AnyMember {
			v.summary.Chains[len(v.summary.Chains)-1].AnyMemberOf = c.published.Groups(c.step)
		}
	}
	return nil
}

func (c *chain) begin(step int, at int64) {
	c.step, c.began, c.deadline = step, at, at+c.Steps[step].Timeout
}

// escalate moves a chain to its next step. A step ends at its deadline, or earlier if its
// notification was undeliverable.
func (v *verifier) escalate(c *chain, r *record, b *kind.Resolution) (err error) {
	next, ok := c.Feasible(c.step + 1)
	if !ok || b.Step != uint64(next+1) || b.Time > c.deadline || b.Time <= c.began {
		return fmt.Errorf("%s does not follow step %d of chain %q", r, c.step+1, c.Name)
	}
	e := Escalation{Index: r.Index, Chain: c.Name, Step: c.step + 1, Time: formatTime(b.Time), Deadline: formatTime(c.deadline)}
	if b.Time < c.deadline {
		if e.Undeliverable, err = v.checkUndeliverable(c, r, b.Time); err != nil {
			return fmt.Errorf("%s ends step %d of chain %q before its timeout, but %w", r, c.step+1, c.Name, err)
		}
	}
	v.summary.Escalations = append(v.summary.Escalations, e)
	c.begin(next, b.Time)
	return nil
}

// checkUndeliverable checks the delivery report that an early escalation names as its cause.
func (v *verifier) checkUndeliverable(c *chain, r *record, ended int64) (*Undeliverable, error) {
	if r.Cause == nil || r.Cause.Kind != verify.CauseEvent {
		return nil, errors.New("no event caused it")
	}
	report := v.leaf(r.Cause.Index, ledgerbody.KindSent)
	if report == nil {
		for _, pruning := range v.records {
			if prunesReport(pruning.body, r.Cause.Index) {
				pruning.used = true
				return &Undeliverable{Index: r.Cause.Index, Pruned: pruning.Index}, nil
			}
		}
		return nil, fmt.Errorf("the file lacks the delivery report in leaf %d that caused it; "+
			"if an earlier version wrote the file, run `creto approval evidence` again", r.Cause.Index)
	}
	sent := report.body.(*ledgerbody.SentBody)
	u := &Undeliverable{Index: report.Index, Channel: sent.Channel}
	for _, result := range sent.Results {
		if result.Error != "" && len(result.Reached) == 0 && !slices.Contains(u.Errors, result.Error) {
			u.Errors = append(u.Errors, result.Error)
		}
	}
	switch {
	case report.Time != ended:
		return nil, fmt.Errorf("%s has another time", report)
	case !slices.Contains(c.published.Channels, sent.Channel):
		return nil, fmt.Errorf("%s is about channel %q, which the chain does not use", report, sent.Channel)
	case len(u.Errors) == 0:
		return nil, fmt.Errorf("%s reports no failed delivery", report)
	}
	report.used = true
	return u, nil
}
