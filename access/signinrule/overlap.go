package signinrule

import (
	"slices"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
)

// An Overlap is a person's rule, and a later one for them that is supervised more strictly.
type Overlap struct {
	Group, Supervision                 string // of the rule that applies
	StricterGroup, StricterSupervision string
}

var byStrictness = []string{callerteam.Off, callerteam.Record, callerteam.Enforce}

// FindOverlap reports whether the first rule for some groups is not their strictest. enforces says
// whether an account is a team that enforces.
func FindOverlap(rules *kind.RulesBody, groups []string, enforces func(account nhi.ID) bool) (o Overlap, found bool) {
	strictest := -1
	for _, r := range rules.Rules {
		if !slices.Contains(groups, r.Group) {
			continue
		}
		supervision := callerteam.Off
		if Supervised(&r) {
			supervision = callerteam.Record
			if enforces(r.Account) {
				supervision = callerteam.Enforce
			}
		}
		switch rank := slices.Index(byStrictness, supervision); {
		case strictest < 0:
			o.Group, o.Supervision = r.Group, supervision
			strictest = rank
		case rank > strictest:
			o.StricterGroup, o.StricterSupervision = r.Group, supervision
			strictest = rank
		}
	}
	return o, o.StricterGroup != ""
}
