package policy

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
)

// The console finds these lists by their form, so the starters must keep it.
func TestExtendListOfStarters(t *testing.T) {
	files, _ := filepath.Glob("starters/*/soft.cedar")
	var extended int
	for _, file := range files {
		soft, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		texts := authz.PolicyTexts(soft)
		for rule, c := range map[string]struct {
			call   Call
			action Action
		}{
			"unlisted-command": {Call{Commands: []string{"ls", "zork"}}, Action{Operation: "tool.Bash", Parameters: map[string]string{"command": "ls; zork"}}},
			"unlisted-tool":    {Call{Tool: "mcp.zork"}, Action{Operation: "mcp.zork"}},
		} {
			if texts[rule] == "" {
				continue
			}
			extended++
			draft, added, _ := ExtendList(string(soft), rule, c.call)
			if missing, _ := Unlisted(texts[rule], c.call); len(added) != 1 || !slices.Equal(missing, added) {
				t.Errorf("%s, %s: got %q unlisted and %q added, want one entry", file, rule, missing, added)
			}
			p, err := Compile(&kind.PublishBody{Hard: authz.DefaultHard, Soft: draft})
			if err != nil {
				t.Fatal(err)
			}
			c.action.Resource = "tools"
			if r, err := p.Evaluate(AnyAgent(), c.action); err != nil || r.Outcome != Allow {
				t.Errorf("%s, %s: got %+v, %v, want the draft to allow the call", file, rule, r, err)
			}
		}
	}
	if extended == 0 {
		t.Error("no starter has a list")
	}
}

func TestChainsFor(t *testing.T) {
	const soft = `@id("a") @oversight("pay") forbid (principal, action == Action::"pay", resource is Resource);
@id("b") @oversight("tools") forbid (principal, action in Action::"tool", resource) unless { action == Action::"tool.Read" };`
	for operation, want := range map[string][]string{"pay": {"pay"}, "tool.Bash": {"tools"}, "tool.Read": nil} {
		if got := ChainsFor([]byte(soft), operation); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", operation, got, want)
		}
	}
}
