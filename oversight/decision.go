package oversight

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// Verdict says who decided a request. Unlike its state, it does not depend on whether the action ran.
type Verdict struct {
	Allowed  bool // by policy, so nobody was asked
	Owner    bool // only the agent's owner was asked
	Prompted bool // the client said that it would ask the owner, and there is no vote

	Approved   bool // and not withdrawn
	BreakGlass bool
	Standing   bool // a standing grant is among the deciding votes

	People []nhi.ID // who approved or denied it, ascending
	Rules  []string // that allowed the action, or asked for a decision
}

// VerdictOf returns who decided a stored request. It reads no leaf, and so never the archive.
func VerdictOf(v ledger.View, id uint64) (Verdict, bool) {
	if c := loadCompact(v, id); c != nil {
		return Verdict{Allowed: true, Rules: c.Policies}, true
	}
	r, ok := load(v, id)
	if !ok {
		return Verdict{}, false
	}
	s := &r.status
	d := Verdict{
		Allowed: s.Allowed != nil, Owner: !r.Owner.IsZero(), Prompted: s.Prompted, Rules: r.Policies,
		Approved: s.Opens != 0 && s.State != kind.StateWithdrawn,
	}
	if d.Approved && r.byBreakGlass() {
		d.BreakGlass, d.People = true, []nhi.ID{s.BreakGlass}
		return d, true
	}
	for i := range r.votes {
		one := &r.votes[i]
		approves := d.Approved && one.Choice == kind.Approve
		denies := s.State == kind.StateDenied && one.Choice != kind.Approve && one.Choice != kind.BreakGlass
		if (approves || denies) && one.Withdrawn == 0 && r.counts(one) {
			d.People, d.Standing = append(d.People, one.human), d.Standing || one.Standing
		}
	}
	return d, true
}
