package team

import (
	"regexp"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/policy"
)

// starterChain is the chain by which the engineering starter asks a second person.
const starterChain = "tools"

// statement matches Cedar text through the semicolon that ends a rule.
var statement = regexp.MustCompile(`(?:"(?:\\.|[^"\\])*"|//[^\n]*|[^";])*;`)

// rule is one rule of a policy file.
type rule struct {
	id        string
	text      string // as written, with the comments and blank lines before it
	formatted string // equal for rules that differ only in comments and layout
}

type rules []rule

func parseRule(text string) rule {
	for id, formatted := range authz.PolicyTexts([]byte(text)) {
		return rule{id, text, formatted}
	}
	return rule{text: text}
}

// splitRules divides valid Cedar text without loss. What follows the last rule has no ID.
func splitRules(text string) (list rules) {
	start := 0
	for _, match := range statement.FindAllStringIndex(text, -1) {
		list, start = append(list, parseRule(text[start:match[1]])), match[1]
	}
	return append(list, rule{text: text[start:]})
}

func (list rules) index(id string) int {
	return slices.IndexFunc(list, func(r rule) bool { return r.id == id })
}

func (list rules) String() string {
	var text strings.Builder
	for _, r := range list {
		text.WriteString(r.text)
	}
	return text.String()
}

// starter returns the engineering starter and its soft rules, without what they say about runs.
// Clusters have published that form, and adaptToRuns adds the rest.
func starter() (*policy.Source, rules) {
	source := releasedStarter()
	list := splitRules(strings.ReplaceAll(source.Soft, exceptRuns, ""))
	return source, slices.DeleteFunc(list, func(r rule) bool { return r.id == "" || r.id == pushRule })
}

func asks(chain string) string { return `@oversight("` + chain + `")` }

// asksSecondPerson is false for the starter's rules that ask the agent's owner.
func (r rule) asksSecondPerson() bool { return strings.Contains(r.text, asks(starterChain)) }

// restricted returns a starter rule with a first condition.
func (r rule) restricted(condition string) rule {
	return parseRule(strings.Replace(r.text, ", resource)\n", ", resource)\n"+condition+"\n", 1))
}

// asking returns a starter rule that asks another chain than starterChain.
func (r rule) asking(chain string) rule {
	return parseRule(strings.Replace(r.text, asks(starterChain), asks(chain), 1))
}
