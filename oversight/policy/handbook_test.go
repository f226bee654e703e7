package policy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

func TestHandbookRuleCoversOrdinaryCommands(t *testing.T) {
	lane.Reads(t, "docs/handbook/controls.md")
	page, err := os.ReadFile("../../docs/handbook/controls.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rule, _ := strings.Cut(string(page), "```cedar soft\n")
	rule, _, _ = strings.Cut(rule, "```")
	p, source := starterWith(t, strings.Replace(rule, "team-approvers", "tools", 1))
	if warnings := source.Lint(); len(warnings) > 0 {
		t.Errorf("got the warnings %q", warnings)
	}
	for command, waits := range map[string]bool{
		"helm upgrade shop .": true, "helm -n prod upgrade shop .": true, "helm --kube-context prod upgrade shop .": true,
		"helm --kubeconfig prod upgrade shop .": true, "helm upgrade $NAME .": true, "helm upgrade shop . (": true,
		"aws-vault exec prod -- helm upgrade shop .": true, "ssh prod 'helm upgrade shop .'": true, "./bin/helm upgrade shop .": true,
		"git commit -m 'Fix helm upgrade'": false, "helm list": false, "grep 'helm upgrade' README.md": false, "ls (": false,
	} {
		for _, tool := range []string{"Bash", "Monitor"} {
			if r := decideTool(t, p, tool, map[string]string{"command": command}); (r.Outcome == Approval) != waits || r.Outcome == Deny || r.Outcome == Error {
				t.Errorf("%s %s: got %s", tool, command, r.Why())
			}
		}
	}
}

func TestPatternWithASpaceGivesAWarning(t *testing.T) {
	_, source := starterWith(t, `@id("helm") @oversight("tools") forbid (principal, action in Action::"tool", resource)
		when { context has command && context.command like "*helm upgrade*" };`)
	if warnings := source.Lint(); len(warnings) != 1 || !strings.Contains(warnings[0], "context.parsed.commands") {
		t.Errorf("got the warnings %q", warnings)
	}
}

// starterWith returns the engineering starter with one more rule.
func starterWith(t *testing.T, rule string) (*Policy, *Source) {
	dir := filepath.Join(t.TempDir(), "policy")
	if err := WriteStarter("engineering", dir); err != nil {
		t.Fatal(err)
	}
	s, err := ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	s.Soft += rule
	b, err := s.Body(PlaceholderID)
	if err != nil {
		t.Fatal(err)
	}
	p, err := Compile(b)
	if err != nil {
		t.Fatal(err)
	}
	return p, s
}
