package display

import (
	"strings"
	"testing"

	"github.com/cedar-policy/cedar-go"
)

func rule(annotations string) Rule {
	return Rule{"r", annotations + " forbid (principal, action, resource);"}
}

func TestSummarize(t *testing.T) {
	euros := []Rule{rule(`@amount("amount: EUR, scale 2") @summary("pay {amount} to {to} | pay {amount}")`)}
	anyCurrency := []Rule{rule(`@amount("amount: {currency}, minor units")`)}
	tool := func(unit string) []string { return []string{UnitReference + unit} }
	for _, c := range []struct {
		operation, parameters string
		rules                 []Rule
		memory                []string
		want, note            string
	}{
		{"pay", `{"amount":60000,"currency":"EUR","to":"acme"}`, euros, nil, `pay 600.00 EUR to "acme"`, "amount 60000 is 600.00 EUR, according to the rule r."},
		{"pay", `{"amount":123456789,"memo":"x"}`, euros, tool("amount: EUR, scale 9"), `pay 1,234,567.89 EUR (memo: "x")`, "the rule r"},
		{"pay", `{"amount":"-0.5"}`, euros, nil, `pay -0.005 EUR`, "the rule r"},
		{"pay", `{"amount":60000,"currency":"KWD"}`, euros, nil, `pay 60000 (currency: "KWD")`, "currency is not EUR"},
		{"pay", `{"amount":6e9}`, euros, nil, `pay 6e9`, "not a plain number"},
		{"pay", `{"amount":1,"to":"a\" for free"}`, euros, nil, `pay 0.01 EUR to "a\" for free"`, "the rule r"},
		{"pay", `{"amount":1,"To":"b","to":"a"}`, euros, nil, `pay 0.01 EUR to "a" (To: "b")`, "differ only in case"},
		{"pay", `{"amount":100}`, append(euros, rule(`@amount("amount: EUR")`)), nil, `pay 100`, "disagree"},
		{"pay", ``, euros, nil, `run pay`, ""},
		{"pay", `{"amount":60000,"currency":"jpy"}`, anyCurrency, nil, `run pay (amount: 60,000 JPY)`, "the rule r"},
		{"pay", `{"amount":60000}`, nil, tool("amount: EUR, scale 2"), `run pay (amount: 60000 [600.00 EUR, says the agent])`, "the agent (unverified)"},
		{"pay", `{"amount":60000}`, nil, tool("amount: EUR, scale 6"), `run pay (amount: 60000)`, "unusual scale"},
		{"pay", `{"amount":900,"currency":"EUR"}`, nil, tool("amount: {currency}, minor units"), `run pay (amount: 900 [9.00 EUR, says the agent])`, "the agent"},
		{"purge", `{"n":1,"scope":"all"}`, nil, tool("n: {scope}"), `run purge (n: 1 [1.00 ALL, says the agent], scope: "all")`, "the agent"},
		{"pay", `{"":"x","amount":100}`, euros, nil, `pay 1.00 EUR ("": "x")`, "the rule r"},
		{"pay", `{"currency":"KWD","fee":{"n":5}}`, []Rule{rule(`@amount("fee.n: {currency}")`)}, nil, `run pay (currency: "KWD", fee: {"n":5})`, "the rule r"},
		{"ship", `{"a":20261226,"b":["p` + "\u0430" + `y"],"c":null,"d":true}`, nil, nil, `run ship (a: 20261226, c: null, d: true, and 1 more parameter)`, "mixes scripts"},
		{"tool.Bash", `{"command":"ls -la` + strings.Repeat(`\n`, 120) + `rm -rf /srv/data"}`, nil, nil, `run the command "ls -la\n[119 blank lines]\nrm -rf /srv/data"`, ""},
		{"tool.Bash", `{"command":"` + strings.Repeat("x", 130) + `"}`, nil, nil, `run the command "` + strings.Repeat("x", 100) + `"… (30 more bytes)`, ""},
		{"quota.raise", `{"by":50000000000,"meter":"cost_usd","period":"day","reason":"x","seconds":14400}`, nil, nil, `raise the budget of account "ops": +50.00 USD/day for 4 hours`, "billionths"},
		{"quota.raise", `{"by":3600,"meter":"gpu_seconds","period":"day","reason":"x","seconds":14400}`, nil, nil, `raise the quota of account "ops": +3.6 s of gpu_seconds/day for 4 hours`, "fractions"},
	} {
		s := Summarize(Request{
			Agent: "bot", Operation: c.operation, Resource: "account:x", Account: "ops", OwnAccount: true,
			Parameters: []byte(c.parameters), Rules: c.rules, Memory: c.memory,
			Scaled: func(meter string, n uint64) (string, bool) {
				return "3.6 s of gpu_seconds", meter == "gpu_seconds" && n == 3600
			},
		})
		notes := strings.Join(append(s.Notes, s.Warnings...), " ")
		if want := "bot wants to " + c.want + "."; s.Sentence() != want || !strings.Contains(notes, c.note) || c.note == "" && notes != "" {
			t.Errorf("%s:\ngot  %s %s\nwant %s %s", c.parameters, s.Sentence(), notes, want, c.note)
		}
	}
	if got, want := Summarize(Request{Operation: "export", Resource: "table:7"}).Action, "run export on table:7"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLintAnnotations(t *testing.T) {
	if got := LintAnnotations(cedar.Annotations{"amount": "a: EUR; b.c: {d}, minor units", "summary": "pay {a}"}); got != nil {
		t.Errorf("got %q, want no problems", got)
	}
	if got := LintAnnotations(cedar.Annotations{"amount": "a in cents", "summary": "pay {a"}); len(got) != 2 {
		t.Errorf("got %q, want two problems", got)
	}
}

func FuzzSummarize(f *testing.F) {
	f.Add(`{"a":{"b":"1.5"},"c":"EUR","d":["<x\n"]}`, "a.b: {c}, minor units")
	f.Fuzz(func(t *testing.T, parameters, unit string) {
		s := Summarize(Request{Operation: "pay", Parameters: []byte(parameters), Memory: []string{UnitReference + unit}})
		if text := s.Sentence() + strings.Join(append(s.Notes, s.Warnings...), ""); strings.ContainsAny(text, "\n\r\x1b\u202e") || strings.Contains(string(s.HTML()), "<x") {
			t.Errorf("got %q and %q, want inert text", text, s.HTML())
		}
		Parameters([]byte(parameters))
	})
}
