package policy

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/test/shared"
)

func decideTool(t *testing.T, p *Policy, tool string, input any) *Result {
	t.Helper()
	return decideAt(t, p, tool, input, nil)
}

func decideAt(t *testing.T, p *Policy, tool string, input any, origin map[string]string) *Result {
	t.Helper()
	operation := "tool." + tool
	if strings.HasPrefix(tool, "mcp.") {
		operation = tool
	}
	r, err := p.Evaluate(AnyAgent(), Action{Operation: operation, Resource: "tools", Parameters: input, Origin: origin})
	if err != nil {
		t.Fatalf("%s %s: %v", tool, input, err)
	}
	return r
}

func TestEngineeringSpellings(t *testing.T) {
	for _, name := range []string{"engineering.txt", "requests.txt", "inline.txt"} {
		t.Run(name, func(t *testing.T) { testSpellings(t, name) })
	}
}

func testSpellings(t *testing.T, name string) {
	engineering, _ := starter(t, "engineering")
	strict, _ := starter(t, "coding-agents")
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	var want, rule string
	var origin map[string]string
	held := false // by coding-agents
	for line := range strings.SplitSeq(string(text), "\n") {
		held = held || strings.HasPrefix(line, "# Under coding-agents")
		if place, ok := strings.CutPrefix(line, "# In "); ok {
			directory, project, _ := strings.Cut(place, " of the project ")
			origin = map[string]string{"directory": directory, "project": project}
			held = false
		}
		if line == "" || line[0] == '#' {
			continue
		}
		if line[0] == '[' {
			want, rule, _ = strings.Cut(strings.Trim(line, "[]"), " ")
			continue
		}
		tool, input := "Bash", any(map[string]string{"command": strings.ReplaceAll(line, " ⏎ ", "\n")})
		if line[0] == '@' {
			name, arguments, _ := strings.Cut(line[1:], " ")
			tool, input = name, json.RawMessage(arguments)
		}
		if r := decideAt(t, engineering, tool, input, origin); string(r.Outcome) != want || rule != "" && !slices.Contains(r.Deciding, rule) {
			t.Errorf("%s: got %s %v, want %s %s", line, r.Outcome, r.Deciding, want, rule)
		}
		if r := decideTool(t, strict, tool, input); held && r.Outcome != Approval {
			t.Errorf("%s: got %s from coding-agents, want approval", line, r.Outcome)
		}
	}
}

func TestPaddingNeedsASecondPerson(t *testing.T) {
	p, _ := starter(t, "engineering")
	for _, padding := range []string{
		strings.Repeat(" ", 300<<10), strings.Repeat("env ", 40), strings.Repeat("eval ", 40), strings.Repeat("ls | ", 20000),
		strings.Repeat("( ", 20000), "a=aaaa;" + strings.Repeat("a=$a$a;", 60), "sudo " + strings.Repeat("python ", 60),
		"curl -X PUT " + strings.Repeat("$A/b ", 20000) + ";", `python -c "os.system(` + strings.Repeat("'a'+f(", 30000) + `";`,
	} {
		if r := decideTool(t, p, "Bash", map[string]string{"command": padding + "git push -f"}); r.Outcome != Approval {
			t.Errorf("%.20q: got %s, want approval", padding, r.Why())
		}
	}
}

func TestEngineeringOnRecordedCalls(t *testing.T) {
	text, err := os.ReadFile(shared.Path(t, "data", "tool-calls.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	p, _ := starter(t, "engineering")
	counts, total := make(map[Outcome]int), 0
	for line := range strings.Lines(string(text)) {
		var call struct {
			Dir   string          `json:"cwd"`
			Tool  string          `json:"tool_name"`
			Input json.RawMessage `json:"tool_input"`
		}
		if err := json.Unmarshal([]byte(line), &call); err != nil {
			t.Fatal(err)
		}
		r := decideAt(t, p, call.Tool, call.Input, map[string]string{"directory": call.Dir})
		counts[r.Outcome]++
		total++
		if r.Outcome != Allow {
			t.Logf("%s %v %s %.100s", r.Outcome, r.Deciding, call.Tool, call.Input)
		}
	}
	t.Logf("%v of %d calls", counts, total)
	if counts[Approval]*100 > total || counts[Confirm]*100 > 6*total || counts[Deny]+counts[Error] > 0 {
		t.Errorf("got %v of %d calls, want at most 1%% approval, at most 6%% confirm and no denial", counts, total)
	}
}

func TestCodingStartersGiveReasonsAndNoWarnings(t *testing.T) {
	for _, name := range []string{"coding-agents", "engineering"} {
		dir := filepath.Join(t.TempDir(), name)
		if err := WriteStarter(name, dir); err != nil {
			t.Fatal(err)
		}
		s, err := ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		b, err := s.Body(PlaceholderID)
		if err != nil {
			t.Fatal(err)
		}
		if warnings := s.Warnings(b); len(warnings) > 0 {
			t.Errorf("%s: got warnings %q, want none", name, warnings)
		}
		if got, want := len(authz.PolicyReasons([]byte(s.Soft))), strings.Count(s.Soft, "@id("); got != want {
			t.Errorf("%s: got %d reasons, want %d", name, got, want)
		}
		t.Logf("%s: %d bytes of rules", name, len(s.Soft)+len(s.Hard))
	}
}

func TestExplainConfirmation(t *testing.T) {
	p, _ := starter(t, "engineering")
	push := Action{Operation: "tool.Bash", Resource: "tools", Parameters: map[string]string{"command": "git push"}}
	ownerless := AnyAgent()
	ownerless.Chain = nil
	for want, who := range map[string]Principal{string(Confirm): AnyAgent(), Refused: ownerless} {
		if e, err := p.explain(who, push); err != nil || e.Decision() != want {
			t.Errorf("got %+v, %v, want %s", e, err, want)
		}
	}
}

func TestLevel6KeepsTheReleasedParser(t *testing.T) {
	p, _ := starter(t, "engineering")
	for command, want := range map[string]Outcome{"rm -rf Documents": Allow, "git checkout src/cart.py": Allow, "railway volume delete": Confirm} {
		r, err := p.Evaluate(AnyAgent(), Action{
			Operation: "tool.Bash", Resource: "tools", Parameters: map[string]string{"command": command},
			Origin: map[string]string{"directory": "/home/ada"}, level: 6,
		})
		if err != nil || r.Outcome != want {
			t.Errorf("%s: got %+v, %v, want %s", command, r, err, want)
		}
	}
}

// An older cluster does not tell a named remote from a URL.
func TestFetchWaitsBelowLevel7(t *testing.T) {
	p, _ := starter(t, "engineering")
	for active, want := range map[uint32]string{level.V6: "ask", level.V7: "run"} {
		r, err := p.Evaluate(AnyAgent(), Action{Operation: "tool.Bash", Resource: "r", Parameters: map[string]any{"command": "git fetch origin"}, level: active})
		if err != nil {
			t.Fatal(err)
		}
		if asks := slices.Contains(r.Deciding, "unlisted-command"); asks != (want == "ask") {
			t.Errorf("level %d: got %s, want it to %s", active, r.Why(), want)
		}
	}
}
