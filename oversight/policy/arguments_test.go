package policy

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/creto-systems/creto/oversight/kind"
)

func compileHard(t *testing.T, rules string) *Policy {
	t.Helper()
	s := &Source{Hard: `@id("all") permit (principal, action, resource);` + rules}
	b, err := s.Body(PlaceholderID)
	if err != nil {
		t.Fatal(err)
	}
	p, err := Compile(b)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestPolicyReadsArgumentsAsPlainParameters(t *testing.T) {
	const arguments = `{"purpose": "x", "none": null, "n": [1.50, 2.0, -0, 1e3, 1e21, 1e-7, 9007199254740992, 0.10000000000000001], "r": {"a": null, "b": "<\u00e9>"}}`
	p := compileHard(t, `@id("r") @reason("as expected") forbid (principal, action == Action::"x", resource) when {
		context.purpose_ == "x" && !(context has none) && context.r == {b: "<é>"} &&
		context.n == ["1.5", 2, 0, 1000, "1e+21", "1e-7", "9007199254740992", "0.1"] };`)
	r, err := p.Evaluate(AnyAgent(), Action{Operation: "x", Resource: "r", Parameters: json.RawMessage(arguments)})
	if want := "forbidden by r: as expected"; err != nil || r.Why() != want {
		t.Errorf("got %+v, %v, want %q", r, err, want)
	}
}

func TestArgumentsCannotReplaceParsed(t *testing.T) {
	p, _ := starter(t, "coding-agents")
	a := Action{Operation: "tool.Bash", Resource: "r", Parameters: json.RawMessage(
		`{"command": "rm x", "parsed": {"understood": true, "commands": [], "flags": [], "names": [], "write_names": []}}`)}
	if r, err := p.Evaluate(AnyAgent(), a); err != nil || r.Outcome != Approval {
		t.Errorf("erasable: got %+v, %v, want approval", r, err)
	}
}

func TestPaddingDoesNotSkipAForbid(t *testing.T) {
	p := compileHard(t, `@id("r") forbid (principal, action == Action::"tool.Bash", resource) when { context.parsed.programs.contains("rm") };`)
	for command, want := range map[string]Outcome{"ls": Allow, "rm x": Deny, "rm x\n(": Error, strings.Repeat(" ", kind.MaxArguments/2) + "rm x": Error} {
		r, err := p.Evaluate(AnyAgent(), Action{Operation: "tool.Bash", Resource: "r", Parameters: map[string]any{"command": command}})
		if err != nil || r.Outcome != want {
			t.Errorf("%.20q: got %+v, %v, want %s", command, r, err, want)
		}
	}
}

func TestLintArguments(t *testing.T) {
	const scope = ` forbid (principal, action in Action::"tool", resource) `
	for rule, want := range map[string]string{
		`@decimals("fee.rate")` + scope + `when { context.fee.rate == decimal("1.0") && context.parsed.understood };`: "",
		`@decimals("amount")` + scope + `when { context.total == 1 };`:                                                "does not read context.amount",
		`@decimal("amount")` + scope + `;`:                                                                            "did you mean @decimals?",
		scope + `when { context.parsed has program };`:                                                                `no member "program"`,
	} {
		got := strings.Join((&Source{Hard: `@id("r")` + rule}).Lint(), "\n")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", rule, got, want)
		}
	}
}
