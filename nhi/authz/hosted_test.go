package authz

import (
	"slices"
	"testing"
)

func TestRunNeedsAPermitForHostedTools(t *testing.T) {
	const (
		models = `@id("models") permit (principal, action == Action::"inference.reserve", resource);`
		search = `@id("search") permit (principal, action == Action::"inference.reserve", resource)
when { ["web_search"].containsAll(context.hosted_tools) };`
	)
	for _, c := range []struct {
		permit, group, tool string
		want                Outcome
	}{
		{"", "team/a", "web_search", Allow},
		{"", GroupSandbox, "tool_search", Allow},
		{"", GroupSandbox, "web_search", Deny},
		{models, GroupSandbox, "web_search", Deny},
		{search, GroupSandbox, "web_search", Allow},
		{search, GroupSandbox, "url_source", Deny},
	} {
		engine, err := Compile(Bundle{Hard: []byte(DefaultHard + c.permit)})
		if err != nil {
			t.Fatal(err)
		}
		got := engine.Decide(&Request{
			PrincipalType: TypeAgent, Principal: "bot", Groups: []string{c.group}, Action: "inference.reserve",
			ResourceType: TypeAccount, Resource: "team", Context: map[string]Value{keyHostedTools: Set(String(c.tool))},
		}, nil, nil, Epochs{})
		if got.Outcome != c.want || slices.Contains(got.Policies, RuleHostedTools) != (c.want == Deny) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
