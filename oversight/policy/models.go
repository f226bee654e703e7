package policy

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/nhi"
)

const modelRuleHeader = "// The console's Models page writes this rule, and overwrites edits. Forbidden: "

// modelRule matches a rule from ForbidModels. Its groups are the models and the account.
var modelRule = regexp.MustCompile(`\n` + regexp.QuoteMeta(modelRuleHeader) + `(.*)\n@id\("models-(\w+)"\)\n(?:.+\n)*?\};(?:\n|\z)`)

// What can come before and after a model's name in a call: a host, and a date or a version.
var (
	modelPrefixes = []string{"", "*/", "*."}
	modelSuffixes = []string{"", "-202*", "-0*", "-latest", "-v1*", "@*", ":*"}
)

// SplitModelRules separates the rules that ForbidModels wrote from the other hard rules.
func SplitModelRules(hard string) (others, rules string) {
	return modelRule.ReplaceAllString(hard, ""), strings.Join(modelRule.FindAllString(hard, -1), "")
}

// IsModelRule reports whether ForbidModels wrote a rule. The text includes the comments before it.
func IsModelRule(text string) bool { return modelRule.MatchString("\n" + text) }

// ForbiddenModels returns the models that the rules from ForbidModels list, by account.
func ForbiddenModels(hard string) map[nhi.ID][]string {
	forbidden := make(map[nhi.ID][]string)
	for _, m := range modelRule.FindAllStringSubmatch(hard, -1) {
		if account, err := nhi.ParseID(m[2]); err == nil {
			forbidden[account] = strings.Fields(m[1])
		}
	}
	return forbidden
}

// ForbidModels replaces the rule that forbids models to an account and all below it. Without models,
// it removes the rule. Names must be printable ASCII without spaces.
//
// Policy sees the name that the caller chose if a deployment passes names through, so the rule also
// matches each model's hosts and snapshots, and its other spellings among the known names.
func ForbidModels(hard string, account nhi.ID, forbidden, known []string) string {
	hard = modelRule.ReplaceAllStringFunc(hard, func(rule string) string {
		if modelRule.FindStringSubmatch(rule)[2] == account.String() {
			return ""
		}
		return rule
	})
	if len(forbidden) == 0 {
		return hard
	}
	var conditions []string
	for _, stem := range modelStems(forbidden, known) {
		quoted := strconv.Quote(stem)
		stem = strings.ReplaceAll(quoted[1:len(quoted)-1], "*", `\*`)
		anyOf := func(format string, affixes []string) string {
			var tests []string
			for _, affix := range affixes {
				tests = append(tests, "context.model like "+fmt.Sprintf(format, stem, affix))
			}
			return "(" + strings.Join(tests, " || ") + ")"
		}
		conditions = append(conditions, anyOf(`"%[2]s%[1]s*"`, modelPrefixes)+" &&\n  "+anyOf(`"*%s%s"`, modelSuffixes))
	}
	return hard + fmt.Sprintf(`
%s%s
@id("models-%s")
@reason("Your team may not use this model. A tenant admin can allow it on the console's Models page.")
forbid (principal, action == Action::"inference.reserve", resource in Account::"%[3]s")
when {
  %s
};
`, modelRuleHeader, strings.Join(forbidden, " "), account, strings.Join(conditions, " ||\n  "))
}

// modelStems returns the spellings of some models, without the affixes that the rule matches anyway.
func modelStems(forbidden, known []string) (stems []string) {
	bases := make(map[string]bool)
	for _, name := range forbidden {
		bases[models.Base(name)] = true
		stems = append(stems, models.WithoutSnapshot(models.WithoutHost(models.WithoutRevision(name))))
	}
	for _, name := range slices.Concat(forbidden, known) {
		if bases[models.Base(name)] && !strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' }) {
			stems = append(stems, cmp.Or(models.WithoutHost(name), name))
		}
	}
	slices.Sort(stems) // a stem comes before the names that extend it
	var needed []string
	for _, name := range stems {
		if name != "" && !slices.ContainsFunc(needed, func(stem string) bool {
			rest, ok := strings.CutPrefix(name, stem)
			return ok && slices.ContainsFunc(modelSuffixes, func(suffix string) bool {
				start, open := strings.CutSuffix(suffix, "*")
				return rest == start || open && strings.HasPrefix(rest, start)
			})
		}) {
			needed = append(needed, name)
		}
	}
	return needed
}
