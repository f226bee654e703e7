package policy

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cedar-policy/cedar-go"
	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/creto-systems/creto/nhi/authz"
)

// The lists of the starters' rules unlisted-command and unlisted-tool. The group is the list's content.
var (
	commandList = regexp.MustCompile(`\[((?:[\s,]|//.*\n|"(?:[^"\\]|\\.)*")*)\]\s*\.containsAll\(context\.parsed\.commands\)`)
	toolList    = regexp.MustCompile(`\[((?:[\s,]|//.*\n|Action::"[^"]*")*)\]\s*\.contains\(action\)`)
	listEntry   = regexp.MustCompile(`//.*|"(?:[^"\\]|\\.)*"`)
)

// Call is what a rule's list could allow: the commands of a shell call that is understood, or a tool
// whose input policies cannot see.
type Call struct {
	Commands []string
	Tool     string // an operation
}

// Unlisted returns what a rule's list of commands or tools lacks for a call, and where that list starts.
func Unlisted(rule string, call Call) (missing []string, start int) {
	list, needed := commandList, call.Commands
	if call.Tool != "" {
		list, needed = toolList, []string{call.Tool}
	}
	m := list.FindStringSubmatchIndex(rule)
	if m == nil {
		return nil, 0
	}
	listed := listEntry.FindAllString(rule[m[2]:m[3]], -1)
	return slices.DeleteFunc(slices.Clone(needed), func(entry string) bool { return slices.Contains(listed, strconv.Quote(entry)) }), m[2]
}

// ExtendList adds what Unlisted finds to a soft rule. line is that of the new entries, or else of the
// rule. It is 0 if there is no such rule.
func ExtendList(soft, id string, call Call) (draft string, added []string, line int) {
	rules, _ := cedar.NewPolicyListFromBytes("", []byte(soft)) // an invalid text has no rules
	i := slices.IndexFunc(rules, func(p *cedar.Policy) bool { return string(p.Annotations()["id"]) == id })
	if i < 0 {
		return soft, nil, 0
	}
	from, to := rules[i].Position().Offset, len(soft)
	if i+1 < len(rules) {
		to = rules[i+1].Position().Offset
	}
	added, start := Unlisted(soft[from:to], call)
	if len(added) == 0 {
		return soft, nil, rules[i].Position().Line
	}
	head := soft[:from+start] + "\n   "
	for _, entry := range added {
		if head += " "; call.Tool != "" {
			head += "Action::"
		}
		head += strconv.Quote(entry) + ","
	}
	return head + soft[from+start:], added, strings.Count(head, "\n") + 1
}

// ChainsFor returns the chains of the soft rules that can match an operation.
func ChainsFor(soft []byte, operation string) (chains []string) {
	rules, _ := cedar.NewPolicyListFromBytes("", soft)
	for _, p := range rules {
		(*ast.Policy)(p.AST()).Resource = ast.ScopeTypeAll{} // CheckSoftActions skips rules that exclude accounts
		e, err := authz.Compile(authz.Bundle{Soft: p.MarshalCedar()})
		if err != nil || e.CheckSoftActions([]string{operation}) != nil {
			chains = append(chains, string(p.Annotations()["oversight"]))
		}
	}
	return chains
}
