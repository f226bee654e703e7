package team

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// A team's lists of models and MCP servers are stored as hard rules, so every gateway enforces them
// and no release needs to know of them. Teams with the same list share a rule, because a policy's size
// is limited.

// A Limit is a kind of thing that a team can be limited to a list of.
type Limit struct {
	Key  string // in the set-up file and in the form
	Noun string

	prefix    string // of its rules' IDs
	syntax    regexp.Regexp
	example   string
	scope     string
	condition func(name string) string
}

// The limits.
var (
	Models = &Limit{
		Key: "models", Noun: "models", prefix: models.ListRulePrefix, example: "claude-sonnet-4-5 or gpt-5*",
		syntax: regexp.MustCompile(`^[\w*][\w.:/@*+-]{0,127}$`),
		scope:  `action == Action::"inference.reserve"`,
		condition: func(name string) string { // a name covers its dated snapshots
			return fmt.Sprintf("context.model like %q || context.model like %q", name, name+datedSuffix)
		},
	}
	MCPServers = &Limit{
		Key: "mcp_servers", Noun: "MCP servers", prefix: "team-mcp-", example: "tickets",
		syntax:    regexp.MustCompile(`^[\w-]{1,64}$`),
		scope:     `action in Action::"mcp"`,
		condition: func(name string) string { return fmt.Sprintf("action in Action::%q", "mcp."+name) },
	}
	Limits = []*Limit{Models, MCPServers}
)

// A List names what a team may use. Nil means everything, and an empty list nothing.
type List []string

const (
	maxListed = 100
	noEntries = "none"

	datedSuffix = "-202*"
)

// Check returns an error if a name is invalid.
func (l *Limit) Check(list List) error {
	if len(list) > maxListed {
		return fmt.Errorf("list at most %d %s", maxListed, l.Noun)
	}
	for _, name := range list {
		if !l.syntax.MatchString(name) || name == noEntries {
			return fmt.Errorf("%.140q is not a name for the list of %s; write one such as %s", name, l.Noun, l.example)
		}
	}
	return nil
}

// Describe completes the sentence "A team may use" for a list that is not nil.
func (l *Limit) Describe(list List) string {
	if len(list) == 0 {
		return "no " + l.Noun
	}
	return "only these " + l.Noun + ": " + list.String()
}

// Allows reports whether a list of models covers a name, as its rule does.
func (list List) Allows(model string) bool {
	return list == nil || slices.ContainsFunc(list, func(name string) bool { return like(model, name) || like(model, name+datedSuffix) })
}

// like is Cedar's operator. Slashes are replaced because the asterisk of path.Match stops at them.
func like(text, pattern string) bool {
	matches, _ := path.Match(strings.ReplaceAll(pattern, "/", " "), strings.ReplaceAll(text, "/", " ")) // Check refuses bad patterns
	return matches
}

// Unknown returns the entries of a list that cover none of the known names.
func (list List) Unknown(known []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(name string) bool { return slices.ContainsFunc(known, List{name}.Allows) })
}

// String returns the names in order, "none" for an empty list, and "" for nil.
func (list List) String() string {
	if list != nil && len(list) == 0 {
		return noEntries
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(list))), ", ")
}

// ParseList is the inverse of List.String. Spaces separate names too.
func ParseList(text string) List {
	switch text = strings.TrimSpace(text); text {
	case "":
		return nil
	case noEntries:
		return List{}
	}
	return append(List{}, strings.Fields(strings.ReplaceAll(text, ",", " "))...)
}

const listRule = `
// Creto writes this rule from the teams' settings, and overwrites edits.
@id(%q)
@allowed(%q)
@reason(%q)
forbid (principal, %s, resource)
when { resource in [%s] }%s;
`

var (
	allowedAnnotation = regexp.MustCompile(`@allowed\("([^"]*)"\)`)
	accountEntity     = regexp.MustCompile(`Account::"(\w+)"`)
)

func (l *Limit) owns(r rule) bool {
	return strings.HasPrefix(r.id, l.prefix) && allowedAnnotation.MatchString(r.formatted)
}

func isListRule(r rule) bool {
	return slices.ContainsFunc(Limits, func(l *Limit) bool { return l.owns(r) })
}

// read returns each limited team's list, as text.
func (l *Limit) read(hard rules) map[nhi.ID]string {
	lists := map[nhi.ID]string{}
	for _, r := range hard {
		if !l.owns(r) {
			continue
		}
		for _, m := range accountEntity().FindAllStringSubmatch(r.formatted, -1) {
			if account, err := nhi.ParseID(m[1]); err == nil {
				lists[account] = allowedAnnotation.FindStringSubmatch(r.formatted)[1]
			}
		}
	}
	return lists
}

// Published returns the list of each limited team in the hard rules of a policy.
func (l *Limit) Published(hard string) map[nhi.ID]List {
	if !strings.Contains(hard, l.prefix) { // which saves parsing them
		return nil
	}
	lists := map[nhi.ID]List{}
	for account, text := range l.read(splitRules(hard)) {
		lists[account] = ParseList(text)
	}
	return lists
}

// rules returns one rule for each distinct list.
func (l *Limit) rules(lists map[nhi.ID]string) (all rules) {
	teams := map[string][]nhi.ID{}
	for account, text := range lists {
		teams[text] = kind.Union(teams[text], []nhi.ID{account})
	}
	delete(teams, "")
	for _, text := range slices.Sorted(maps.Keys(teams)) {
		var conditions []string
		for _, name := range ParseList(text) {
			conditions = append(conditions, l.condition(name))
		}
		var exception string
		if len(conditions) > 0 {
			exception = "\nunless {\n  " + strings.Join(conditions, " ||\n  ") + "\n}"
		}
		id := fmt.Sprintf("%s%.4x", l.prefix, sha256.Sum256([]byte(text)))
		all = append(all, parseRule(fmt.Sprintf(listRule, id, text, "Your team may use "+l.Describe(ParseList(text))+".", l.scope, join(`Account::"%s"`, ", ", teams[text]), exception)))
	}
	return all
}

// List returns what a team is limited to. The teams above it can limit it further.
func (t *Tenant) List(l *Limit, account nhi.ID) List { return ParseList(t.lists[l][account]) }

// PlanList makes the next plan of the policy change a team's list. label names the team in that plan.
func (t *Tenant) PlanList(l *Limit, account nhi.ID, label string, list List) error {
	if err := l.Check(list); err != nil {
		return err
	}
	was := t.lists[l][account]
	if was == list.String() {
		return nil
	}
	t.lists[l][account] = list.String()
	t.listChanges = append(t.listChanges, fmt.Sprintf("set the %s of %s to %s (was %s)", l.Noun, label, orAll(list.String()), orAll(was)))
	return nil
}

func orAll(text string) string {
	if text == "" {
		return "all"
	}
	return text
}

// withLists returns hard rules with the rules of the teams' lists as they are planned.
func (t *Tenant) withLists(hard string) string {
	var want rules
	for _, l := range Limits {
		want = append(want, l.rules(t.lists[l])...)
	}
	return replaceRules(splitRules(hard), want, isListRule).String()
}

// replaceRules returns a file's rules in which those that a generator owns are exactly those in want.
func replaceRules(list, want rules, owned func(rule) bool) rules {
	list = slices.DeleteFunc(list, func(r rule) bool { return owned(r) && want.index(r.id) < 0 })
	return list.with(slices.DeleteFunc(want, func(r rule) bool {
		i := list.index(r.id)
		return i >= 0 && list[i].formatted == r.formatted
	}))
}
