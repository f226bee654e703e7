package policy

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/oversight/toolinput"
)

// runKeys are the arguments of a run's actions. Only misspellings are reported, because any agent
// can request an operation of the same name with other arguments.
var runKeys = map[string][]string{
	"git.push":    {"sandbox", "template", "host", "port", "repository", "updates", "options", "refs", "own_branches", "run_repository", "continues", "confidential", "findings", "reviews"},
	"run.command": {"sandbox", "template", "argv"},
}

// lintArguments returns the likely mistakes in how a rule reads decimals, runKeys, context.command and context.parsed.
func lintArguments(p *ast.Policy) (problems []string) {
	var paths []string
	for _, c := range p.Conditions {
		ast.Inspect(ast.NewNode(c.Body), func(n ast.IsNode) bool {
			if path, ok := contextPath(n); ok {
				paths = append(paths, strings.TrimPrefix(path, "."))
			}
			if like, ok := n.(ast.NodeTypeLike); ok && hasFixedSpace(like) {
				problems = append(problems, fmt.Sprintf("%s misses a command with an option or other spacing between the words; "+
					"use context.parsed.commands, or * in place of the space", like.Value.MarshalCedar()))
			}
			return true
		})
	}
	for _, a := range p.Annotations {
		if a.Key != "decimals" {
			if nearest(string(a.Key), []string{"decimals"}) != "" {
				problems = append(problems, fmt.Sprintf("@%s has no effect; did you mean @decimals?", a.Key))
			}
			continue
		}
		for _, path := range authz.DecimalPaths(string(a.Value)) {
			if !slices.Contains(paths, path) {
				problems = append(problems, fmt.Sprintf("@decimals names %q, but the rule does not read context.%s", path, path))
			}
		}
	}
	forTools := false
	for _, action := range scopeEntities(p.Action) {
		forTools = forTools || action.ID == "tool" || strings.HasPrefix(string(action.ID), "tool.")
		for _, path := range paths {
			if meant := nearest(path, runKeys[string(action.ID)]); meant != "" && meant != path {
				problems = append(problems, fmt.Sprintf("a run's %s has no context key %q; did you mean context.%s?", string(action.ID), path, meant))
			}
		}
	}
	members := slices.Concat(toolinput.SetNames(), []string{"effects", "understood"}, slices.Sorted(maps.Keys(origin.Origin{}.Fields())))
	for _, path := range paths {
		if member, ok := strings.CutPrefix(path, oversight.KeyParsed+"."); ok && forTools && !slices.Contains(members, member) {
			problems = append(problems, fmt.Sprintf("context.parsed has no member %q; use one of %s", member, join(members)))
		}
	}
	return problems
}

// hasFixedSpace reports whether a pattern for the raw command has a space between two words.
func hasFixedSpace(like ast.NodeTypeLike) bool {
	path, _ := contextPath(like.Arg)
	return path == ".command" && spaceBetweenWords.Match(like.Value.MarshalCedar())
}

var spaceBetweenWords = regexp.MustCompile(`\w [\w-]`)

// contextPath returns ".a.b" for "context.a.b" and for "context.a has b".
func contextPath(n ast.IsNode) (path string, ok bool) {
	var op ast.StrOpNode
	switch n := n.(type) {
	case ast.NodeTypeVariable:
		return "", n.Name == "context"
	case ast.NodeTypeAccess:
		op = n.StrOpNode
	case ast.NodeTypeHas:
		op = n.StrOpNode
	default:
		return "", false
	}
	path, ok = contextPath(op.Arg)
	return path + "." + string(op.Value), ok
}
