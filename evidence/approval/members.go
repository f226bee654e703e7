package approval

import (
	"errors"
	"slices"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/oversight/kind"
)

// Team is the record of the team whose approvers a request asked.
type Team struct {
	Act
	Account string `json:"account"`
}

// checkTeam returns the published chains, with the team's approvers in the team steps if the request
// asks one.
func (v *verifier) checkTeam(request *record, published []kind.Chain) ([]kind.Chain, error) {
	if !v.file.AnyMember {
		return published, nil
	}
	if v.report.FeatureLevel < level.LargeGroups || len(v.file.Chains) == 0 || !v.owner.IsZero() {
		return nil, errors.New("the file says that any member of a group could vote, which this request cannot allow")
	}
	asksTeam := slices.ContainsFunc(published, func(p kind.Chain) bool {
		return kind.AsksTeam(p) && slices.ContainsFunc(v.file.Chains, func(c Chain) bool { return c.Name == p.Name })
	})
	if !asksTeam {
		return published, nil
	}
	for _, r := range v.records {
		if b, ok := r.body.(*kind.TeamBody); ok && r.Index < request.Index {
			r.used, v.summary.Team = true, &Team{v.act(r), b.Account.String()}
			return kind.WithTeam(published, b.Groups, b.People), nil
		}
	}
	return nil, errors.New("the file lacks the record of the team that the request asks")
}

// admit returns the groups that gave a voter a seat in a chain without being listed, and notes the
// first step that asks one of them.
func (v *verifier) admit(c *chain, one *vote) (bases []Basis) {
	tooLong := one.standing != nil && one.standing.Duration > c.published.MaxStanding
	if !v.file.AnyMember || one.choice == kind.BreakGlass || one.assurance < c.published.Minimum() || tooLong {
		return nil
	}
	for step := range c.Steps {
		// A standing grant votes when the request opens.
		bases = append(bases, v.groupBases(c, step, one.human, max(one.Index, v.request.Index))...)
	}
	if len(bases) > 0 {
		c.admitted[one.Index] = bases[0].Step - 1
	}
	return bases
}
