package policy

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go"
	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/sandbox/egress/target"
)

const egressGroup = "egress"

// sandboxKeys are the context keys of each sandbox action, besides commonKeys.
var sandboxKeys = map[string][]string{
	authz.ActionResolve: {"host"},
	authz.ActionConnect: {"host", "port"},
	authz.ActionRequest: requestKeys,
	egressGroup:         requestKeys,
	authz.ActionSecret:  {"delivery"},
}

var (
	requestKeys = []string{"host", "port", "scheme", "method", "path", "websocket", "effect", "git_repository"}
	commonKeys  = []string{authz.KeySandbox, "template", "isolation", authz.KeyChainDepth, authz.KeyPurpose, authz.KeyRootHuman}
)

// Lint returns the likely mistakes in the rules. The source must have passed Body.
func (s *Source) Lint() (warnings []string) {
	for _, file := range []struct{ name, text string }{{cmp.Or(s.HardName, HardFile), s.Hard}, {cmp.Or(s.SoftName, SoftFile), s.Soft}} {
		list, _ := cedar.NewPolicyListFromBytes("", []byte(file.text)) // Body reports errors
		for _, p := range list {
			rule := (*ast.Policy)(p.AST())
			for _, problem := range slices.Concat(lintRule(rule), lintMessageRule(rule), lintArguments(rule), display.LintAnnotations(p.Annotations())) {
				warning := fmt.Sprintf("%s:%d: policy %q: %s", file.name, p.Position().Line, string(p.Annotations()["id"]), problem)
				if problem != "" && !slices.Contains(warnings, warning) {
					warnings = append(warnings, warning)
				}
			}
		}
	}
	return slices.Concat(warnings, s.lintTotals(), s.lintStrings())
}

// lintRule returns the result of each check of a rule, which is empty if the check passed.
func lintRule(p *ast.Policy) (problems []string) {
	actions := scopeEntities(p.Action)
	if s, ok := p.Action.(ast.ScopeTypeEq); ok && s.Entity.ID == egressGroup {
		problems = append(problems, `action == Action::"egress" matches no action of a sandbox; use action in Action::"egress"`)
	}
	// Other operations can have any resource and context, so a rule that covers one is not checked for those.
	sandboxOnly, egressOnly, keys := len(actions) > 0, len(actions) > 0, slices.Clone(commonKeys)
	for _, action := range actions {
		own, ok := sandboxKeys[string(action.ID)]
		sandboxOnly, egressOnly = sandboxOnly && ok, egressOnly && ok && action.ID != authz.ActionSecret
		keys = append(keys, own...)
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)

	checkEntity := func(e types.EntityUID) {
		switch {
		case e.Type == authz.TypeAction:
			problems = append(problems, lintAction(string(e.ID)))
		case egressOnly && e.Type == authz.TypeResource:
			problems = append(problems, lintHost(string(e.ID), "Resource::%q"))
		case egressOnly && e.Type == authz.TypeAccount:
			problems = append(problems, fmt.Sprintf(`%s matches no host; use Resource::"HOST"`, e))
		}
	}
	for _, e := range slices.Concat(actions, scopeEntities(p.Resource)) {
		checkEntity(e)
	}
	checkNode := func(n ast.IsNode) bool {
		if key, ok := contextKey(n); ok && sandboxOnly && !slices.Contains(keys, key) {
			problems = append(problems, lintKey(key, keys))
		}
		switch n := n.(type) {
		case ast.NodeValue:
			if e, ok := n.Value.(types.EntityUID); ok {
				checkEntity(e)
			}
		case ast.NodeTypeEquals:
			key, _ := contextKey(n.Left)
			literal, _ := n.Right.(ast.NodeValue)
			if host, ok := literal.Value.(types.String); ok && egressOnly && key == "host" {
				problems = append(problems, lintHost(string(host), "context.host == %q"))
			}
		}
		return true
	}
	for _, c := range p.Conditions {
		ast.Inspect(ast.NewNode(c.Body), checkNode)
	}
	return problems
}

func scopeEntities(scope ast.IsScopeNode) []types.EntityUID {
	switch s := scope.(type) {
	case ast.ScopeTypeEq:
		return []types.EntityUID{s.Entity}
	case ast.ScopeTypeIn:
		return []types.EntityUID{s.Entity}
	case ast.ScopeTypeIsIn:
		return []types.EntityUID{s.Entity}
	case ast.ScopeTypeInSet:
		return s.Entities
	}
	return nil
}

// contextKey returns the key in "context.key" or "context has key".
func contextKey(n ast.IsNode) (key string, ok bool) {
	var op ast.StrOpNode
	switch n := n.(type) {
	case ast.NodeTypeAccess:
		op = n.StrOpNode
	case ast.NodeTypeHas:
		op = n.StrOpNode
	}
	if v, ok := op.Arg.(ast.NodeTypeVariable); !ok || v.Name != "context" {
		return "", false
	}
	return string(op.Value), true
}

func lintAction(action string) string {
	if _, ok := sandboxKeys[action]; ok {
		return ""
	}
	meant := nearest(action, []string{egressGroup, authz.ActionResolve, authz.ActionConnect, authz.ActionRequest, authz.ActionSecret})
	if meant == "" && strings.HasPrefix(strings.ToLower(action), egressGroup+".") {
		meant = egressGroup
	}
	if meant == "" {
		return ""
	}
	return fmt.Sprintf("Action::%q is not an action of a sandbox; did you mean action in Action::%q?", action, meant)
}

func lintKey(key string, keys []string) string {
	fix := "use one of " + strings.Join(keys, ", ")
	if slices.Contains(requestKeys, key) && slices.Contains(keys, "host") {
		fix = `use action in Action::"egress"`
	} else if meant := nearest(key, keys); meant != "" {
		fix = "did you mean context." + meant + "?"
	}
	return fmt.Sprintf("the policy's actions have no context key %q; %s", key, fix)
}

// lintHost checks that name is a host name in its normal form. form is how the rule writes a name.
func lintHost(name, form string) string {
	if host, err := target.Host(name); err == nil && host == name {
		return ""
	}
	address := name
	if !strings.Contains(name, "://") {
		address = "//" + name
	}
	fix := "use a DNS name such as api.example.com; a sandbox cannot connect to an IP address"
	if u, err := url.Parse(address); err == nil {
		if host, err := target.Host(u.Hostname()); err == nil {
			fix = "use " + fmt.Sprintf(form, host)
		} else if strings.Contains(u.Hostname(), "*") {
			fix = fmt.Sprintf("use the condition context.host like %q", strings.ToLower(strings.TrimSuffix(u.Hostname(), ".")))
		}
		if u.Port() != "" {
			fix += "; test the port with context.port"
		}
		if len(u.Path) > 1 {
			fix += "; test the path with context.path"
		}
	}
	return fmt.Sprintf(form+" matches no host; %s", name, fix)
}

// nearest returns the first name of which word is a likely misspelling, or "". A short name allows
// only one edit, because two lead to real words: from "egress" to "ingress", for example.
func nearest(word string, names []string) string {
	for _, name := range names {
		if editDistance(strings.ToLower(word), name) <= 1+len(name)/12 {
			return name
		}
	}
	return ""
}

// editDistance counts insertions, deletions, substitutions and swaps of adjacent bytes.
func editDistance(a, b string) int {
	var before, previous []int
	for i := range len(a) + 1 {
		row := make([]int, len(b)+1)
		for j := range row {
			switch {
			case i == 0 || j == 0:
				row[j] = i + j
			case a[i-1] == b[j-1]:
				row[j] = previous[j-1]
			case i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]:
				row[j] = 1 + min(before[j-2], previous[j], row[j-1])
			default:
				row[j] = 1 + min(previous[j-1], previous[j], row[j-1])
			}
		}
		before, previous = previous, row
	}
	return previous[len(b)]
}
