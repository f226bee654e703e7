package team

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/policy"
)

// A lineage says that the team to was split from the team from.
type lineage struct{ from, to nhi.ID }

// maxRuleID is the longest ID that a rule can have.
const maxRuleID = 64

// extend makes every rule that names the old team treat the new one in the same way. It fails for a rule
// that it cannot extend, because the people who move would otherwise escape that rule or lose by it.
func (l lineage) extend(source *policy.Source) (err error) {
	hard, soft := splitRules(source.Hard), splitRules(source.Soft)
	if i := hard.index(generatedPrefix + unlistedName); i >= 0 && l.isNamedBy(hard[i]) {
		hard[i] = append(readSplits(hard), l).annotate(hard[i])
	}
	if hard, err = l.extendRules(hard); err != nil {
		return err
	}
	if soft, err = l.extendRules(soft); err != nil {
		return err
	}
	source.Hard, source.Soft = hard.String(), soft.String()
	return nil
}

func (l lineage) extendRules(list rules) (rules, error) {
	var copies rules
	for i, r := range list {
		if isListRule(r) || !l.isNamedBy(r) { // PlanList has copied the lists
			continue
		}
		if scope, _, _ := strings.Cut(r.code(), "{"); strings.Contains(scope, l.from.String()) {
			copies = append(copies, l.copyOf(r))
			continue
		}
		extended, ok := l.extendConditions(r)
		if !ok {
			return nil, fmt.Errorf("the rule %s names this team in a way that cannot include the new one; "+
				`write principal in Group::"team/ID" or resource in Account::"ID" there, and split the team again`, r.id)
		}
		list[i] = extended
	}
	return list.with(copies), nil
}

var (
	annotation   = regexp.MustCompile(`@\w+\("(?:\\.|[^"\\])*"\)`)
	idAnnotation = regexp.MustCompile(`@id\s*\(\s*"[^"]*"\s*\)`)
	entity       = regexp.MustCompile(`\w+::"[^"]*"`)
	// membership matches the operator "in" with one entity, or with a list of them.
	membership = regexp.MustCompile(`\bin\s*(\w+::"[^"]*"|\[(?:\s*\w+::"[^"]*"\s*,?)*\s*\])`)
)

// code returns a rule without its comments and annotations.
func (r rule) code() string { return annotation.ReplaceAllString(r.formatted, "") }

func (l lineage) isNamedBy(r rule) bool { return strings.Contains(r.code(), l.from.String()) }

// copyOf returns the new team's copy of a rule whose scope is the old team. A scope cannot list two.
func (l lineage) copyOf(r rule) rule {
	text := strings.ReplaceAll(r.text, l.from.String(), l.to.String())
	if strings.Contains(r.id, l.from.String()) { // as in the rules of the Models page
		return parseRule(text)
	}
	suffix := fmt.Sprintf("-%.6x", sha256.Sum256([]byte(r.id+l.to.String())))
	id := r.id[:min(len(r.id), maxRuleID-len(suffix))] + suffix
	return parseRule(idAnnotation.ReplaceAllString(text, fmt.Sprintf("@id(%q)", id)))
}

// extendConditions adds the new team after the old one in each test of membership. It reports whether
// those are the only places that name the old team.
func (l lineage) extendConditions(r rule) (_ rule, ok bool) {
	from, to := l.from.String(), l.to.String()
	withNew := func(one string) string {
		if !strings.Contains(one, from) {
			return one
		}
		return one + ", " + strings.Replace(one, from, to, 1)
	}
	extended := parseRule(membership().ReplaceAllStringFunc(r.text, func(test string) string {
		operand := membership.FindStringSubmatch(test)[1]
		both := entity().ReplaceAllStringFunc(operand, withNew)
		if both != operand && !strings.HasPrefix(operand, "[") {
			both = "[" + both + "]"
		}
		return strings.TrimSuffix(test, operand) + both
	}))
	code := extended.code()
	return extended, extended.id == r.id && strings.Count(code, to) == strings.Count(code, from)
}

// Setup writes the rules about sandboxes from its file, which lacks the teams of the console. So the rule
// with this name has an annotation with the splits of teams that had sandboxes.
const unlistedName = "unlisted"

var (
	splitsAnnotation = regexp.MustCompile(`@splits\("[^"]*"\)\n?`)
	splitEntry       = regexp.MustCompile(`(\w+) from (\w+)`)
)

// lineages are splits, the oldest first.
type lineages []lineage

func readSplits(hard rules) (splits lineages) {
	i := hard.index(generatedPrefix + unlistedName)
	if i < 0 {
		return nil
	}
	for _, m := range splitEntry().FindAllStringSubmatch(splitsAnnotation.FindString(hard[i].formatted), -1) {
		to, errTo := nhi.ParseID(m[1])
		from, errFrom := nhi.ParseID(m[2])
		if errTo == nil && errFrom == nil {
			splits = append(splits, lineage{from, to})
		}
	}
	return splits
}

// annotate returns a rule whose annotation has the splits.
func (splits lineages) annotate(r rule) rule {
	if len(splits) == 0 {
		return r
	}
	var entries []string
	for _, s := range splits {
		entries = append(entries, s.to.String()+" from "+s.from.String())
	}
	id := fmt.Sprintf("@id(%q)", r.id)
	text := splitsAnnotation.ReplaceAllString(r.text, "")
	return parseRule(strings.Replace(text, id, fmt.Sprintf("%s\n@splits(%q)", id, strings.Join(entries, ", ")), 1))
}

// expand adds the teams that were split from some teams. It puts them where extendConditions does, so that
// setup finds nothing to publish after a split.
func (splits lineages) expand(teams []nhi.ID) []nhi.ID {
	teams = slices.Clone(teams)
	for _, s := range splits {
		if i := slices.Index(teams, s.from); i >= 0 {
			teams = slices.Insert(teams, i+1, s.to)
		}
	}
	return teams
}
