package authz

import (
	"slices"

	"github.com/cedar-policy/cedar-go/x/exp/ast"
)

// RuleHostedTools is the built-in rule that keeps a run from using a provider's tools. A web search
// or an image's URL would let it reach hosts that egress policy denies.
const RuleHostedTools = "run:hosted-tools"

const keyHostedTools = "hosted_tools"

// leavesSandbox reports whether a request is a run's model call with which the provider can contact
// others. A tool search reads only the request.
func (r *Request) leavesSandbox() bool {
	return r.Action == "inference.reserve" && slices.Contains(r.Groups, GroupSandbox) &&
		slices.ContainsFunc(r.Context[keyHostedTools].elems, func(tool Value) bool { return tool.str != "tool_search" })
}

// permitsHostedTools reports whether one of the matching permits has a condition on hosted tools. A
// general permit does not count, as for egress.
func (e *Engine) permitsHostedTools(permits []string) bool {
	aboutTools := func(c ast.ConditionType) bool {
		return reads(c.Body, func(name string) bool { return name == keyHostedTools })
	}
	return slices.ContainsFunc(e.hard.policies, func(p policy) bool {
		return slices.Contains(permits, string(p.id)) && slices.ContainsFunc(astOf(p.compiled).Conditions, aboutTools)
	})
}
