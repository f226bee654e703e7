package authz

import (
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/cedar-policy/cedar-go/types"
)

const permitAll = `@id("all") permit (principal, action, resource);`

func callWith(arguments string) *Request {
	return &Request{
		PrincipalType: TypeAgent, Principal: "a", Action: "tool.x", ResourceType: TypeResource, Resource: "r",
		Chain: Chain{Purpose: "work"}, Arguments: &Arguments{JSON: []byte(arguments), Digest: [32]byte{1}},
	}
}

// result evaluates one forbid: "match", "no match" or "error".
func result(t *testing.T, annotation, condition string, req *Request) string {
	t.Helper()
	e := mustCompile(t, permitAll+`@id("r")`+annotation+` forbid (principal, action, resource) when {`+condition+`};`, "")
	switch d := e.Decide(req, nil, nil, Epochs{}); {
	case d.Invalid != "":
		t.Fatalf("%s: invalid request: %s", condition, d.Invalid)
	case d.Outcome == Allow:
		return "no match"
	case len(d.Errors) > 0:
		return "error"
	}
	return "match"
}

func TestArguments(t *testing.T) {
	large := `{"text":"` + strings.Repeat("a", 1<<20-30) + `secret"}`
	var colliding []string
	for i := range 20000 {
		colliding = append(colliding, fmt.Sprintf("[%d,%d]", i, -i))
	}
	for _, c := range []struct{ arguments, condition, want string }{
		{`{"a":null}`, `context has a`, "no match"},
		{`{"a":{"b":null,"c":1}}`, `context.a == {c: 1}`, "match"},
		{`{"a":1.50,"b":2.0,"c":1e3,"d":-0}`, `context.a == "1.5" && context.b == 2 && context.c == 1000 && context.d == 0`, "match"},
		{`{"a":12345678901234567890123,"b":1e21}`, `context.a == "12345678901234567890123" && context.b == "1e+21"`, "match"},
		{`{"a":1.5}`, `context.a > 1`, "error"},
		{`{"a":100.00000000000000000001}`, `context.a == 100`, "error"},
		{`{"a":1e999}`, `context.a != 0`, "error"},
		{`{"a":1e999}`, `context has a`, "match"},
		{`{"a":[1,null]}`, `context.a.contains(2)`, "error"},
		{`{"a":[1,null]}`, `[context.a] == [[1]]`, "error"},
		{`{"a":[1,null],"b":1}`, `context.b == 2 && context.a.contains(2)`, "no match"},
		{`{"a":{"bad":[null],"b":1}}`, `context.a.b == 1`, "match"},
		{`{"a":{"bad":[null],"b":1}}`, `context.a != {b: 1}`, "error"},
		{`{"a":[null]}`, `(if context has a then context else {a: 1}).a == 1`, "error"},
		{`{"":1,"a b":2,"é\"\\":"\\"}`, `context[""] == 1 && context["a b"] == 2 && context["é\"\\"] == "\\"`, "match"},
		{`{"purpose":"x","purpose_":"y"}`, `context.purpose == "work" && context.purpose_ == "x" && context.purpose__ == "y"`, "match"},
		{`{"amount":1,"Amount":9999}`, `context.amount > 100`, "error"},
		{`{"a":{"k":1,"\u212a":2}}`, `context.a.k == 2`, "error"},
		{`{"proxy":"x","PROXY":"x"}`, `context.proxy == "x"`, "match"},
		{`{"a":{"b":1,"B":2},"c":1,"C":2}`, `context has c && context.a == {b: 1, B: 2}`, "match"},
		{`{"Purpose":"x"}`, `context.Purpose == "x" && context.purpose == "work"`, "match"},
		{`{"root_human":"x"}`, `context has root_human`, "no match"},
		{`{"a":` + strings.Repeat(`{"a":`, 250) + `1` + strings.Repeat(`}`, 251), `context.a.a has a && context.a != {}`, "match"},
		{large, `context.text like "*secret"`, "match"},
		{large, `context.text like "a*` + strings.Repeat("a", 30000) + `b*"`, "no match"},
		{large, strings.Repeat(`context.text == "" || `, 100) + `false`, "error"},
		{`{"a":[` + strings.Join(colliding, ",") + `]}`, `context.a.contains(1)`, "error"},
		{`{"a":[` + strings.Join(colliding, ",") + `],"b":1}`, `context.b == 1`, "match"},
	} {
		if got := result(t, "", c.condition, callWith(c.arguments)); got != c.want {
			t.Errorf("%.60s with %.60s: got %s, want %s", c.condition, c.arguments, got, c.want)
		}
	}
}

func TestUnreadableArgumentNeverSkipsSoftRuleOrGuard(t *testing.T) {
	const rule = `forbid (principal, action, resource) when { context.to.contains("x") };`
	req := callWith(`{"to":["x",null]}`)
	if d := mustCompile(t, permitAll, `@id("s") @oversight("c") `+rule).Decide(req, nil, nil, Epochs{}); d.Outcome != Deny {
		t.Errorf("soft rule: got %v, want deny", d.Outcome)
	}
	if d := mustCompile(t, permitAll, "").Decide(req, nil, []*Guard{mustGuard(t, `@id("g") `+rule)}, Epochs{}); d.Outcome != Deny {
		t.Errorf("guard: got %v, want deny", d.Outcome)
	}
}

func TestDecimals(t *testing.T) {
	const annotation, condition = `@decimals("fee.rate, amount")`, `context.amount.greaterThan(decimal("10.5"))`
	for amount, want := range map[string]string{
		`10.5`: "no match", `10.5001`: "match", `11`: "match", `"10.75"`: "match", `1.06e1`: "match", `-11.25`: "no match", `10.500000`: "no match",
		`10.50001`: "error", `1e15`: "error", `"ten"`: "error", `[11]`: "error", `true`: "error",
	} {
		if got := result(t, annotation, condition, callWith(`{"amount":`+amount+`}`)); got != want {
			t.Errorf("amount %s: got %s, want %s", amount, got, want)
		}
	}
	plain := callWith("")
	plain.Arguments, plain.Context = nil, map[string]Value{"amount": Long(11), "n": Long(1), "fee": Record(map[string]Value{"rate": String("0.25")})}
	if got := result(t, annotation, condition+` && context.n == 1 && context.fee.rate == decimal("0.25")`, plain); got != "match" {
		t.Errorf("plain parameters: got %s, want match", got)
	}
}

func TestServerKeysCannotBeForged(t *testing.T) {
	erasable, plain := callWith(`{"totals":1,"totals_":2,"parsed":3}`), callWith("")
	erasable.Arguments.Derived = map[string]func(*Request) (Value, bool){"parsed": func(*Request) (Value, bool) { return Value{}, false }}
	plain.Arguments, plain.Context = nil, map[string]Value{"totals": Long(1), "totals_": Long(2), "parsed_": Long(3)}
	for _, req := range []*Request{erasable, plain} {
		req.Reserve("totals", Long(0))
		const condition = `context.totals == 0 && context.totals_ == 1 && context.totals__ == 2 && !(context has parsed) && context.parsed_ == 3`
		if got := result(t, "", condition, req); got != "match" {
			t.Errorf("erasable %t: got %s, want match", req == erasable, got)
		}
		if got, _ := req.Lookup("totals_"); got != int64(1) {
			t.Errorf("erasable %t: Lookup: got %v, want 1", req == erasable, got)
		}
	}
}

// Anyone who reads the log could test guesses against a digest that depended on the arguments.
func TestDigestCoversOnlyTheSaltedDigest(t *testing.T) {
	a, b := callWith(`{"pin":1}`), callWith(`{"pin":2}`)
	b.Reserve("totals", Long(2))
	if a.Digest() != b.Digest() {
		t.Error("the request's digest depends on the unsalted arguments")
	}
	if b.Arguments.Digest[0]++; a.Digest() == b.Digest() {
		t.Error("the request's digest ignores the salted digest")
	}
}

func TestAlwaysDenies(t *testing.T) {
	e := mustCompile(t, `
		@id("a") permit (principal, action in Action::"tool", resource);
		@id("b") permit (principal, action == Action::"maybe", resource) when { context.ok };
		@id("c") forbid (principal, action == Action::"tool.never", resource);
		@id("d") forbid (principal, action == Action::"tool.path", resource) unless { context has path };
		@id("e") forbid (principal, action == Action::"tool.work", resource) when { context.purpose == "work" || context.n > 1 };
		@id("f") forbid (principal, action == Action::"tool.play", resource) when { context.purpose == "play" };
		@id("g") forbid (principal, action == Action::"tool.whole", resource) when { context != {} };
		@id("h") forbid (principal in Group::"others", action, resource);`,
		`@id("s") @oversight("c") forbid (principal, action == Action::"tool.soft", resource);`)
	guards := []*Guard{mustGuard(t, `@id("g") forbid (principal, action == Action::"tool.guarded", resource);`)}
	denied := []string{"other", "tool.never", "tool.work", "tool.guarded"}
	for _, action := range append([]string{"tool.x", "maybe", "tool.path", "tool.play", "tool.whole", "tool.soft"}, denied...) {
		req := callWith("{}")
		req.Action = action
		if got, want := e.AlwaysDenies(req, guards), slices.Contains(denied, action); got != want {
			t.Errorf("%s: got %t, want %t", action, got, want)
		}
	}
}

func FuzzSplitJSON(f *testing.F) {
	for _, seed := range []string{`[]`, `[1, "a\\", {"b":[2,3]}, "\\\"],"]`, `[,]`, `["`, `[1]]`, `]`, `,`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, err := splitJSON(text)
		var want []json.RawMessage
		if json.Unmarshal(text, &want) != nil || text[0] != '[' || text[len(text)-1] != ']' {
			return
		}
		if err != nil || !slices.EqualFunc(got, want, func(a []byte, b json.RawMessage) bool { return string(a) == string(b) }) {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	})
}

func FuzzParseFixed(f *testing.F) {
	for _, seed := range []string{"0", "-0.0", "10.5", "1.005", "1e2", "1200E-4", "-92233720368547758.08", "92233720368547758.08", "1.", "+1", "1x1"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, number string) {
		got, ok := ParseFixed(number, 2)
		if len(number) > 24 || !isJSONNumber([]byte(number)) || !json.Valid([]byte(number)) {
			return
		}
		if want, valid := new(big.Rat).SetString(number); valid {
			want.Mul(want, big.NewRat(100, 1))
			if exact := want.IsInt() && want.Num().IsInt64(); ok && !exact || ok && got != want.Num().Int64() || !ok && exact && want.Sign() != 0 {
				t.Errorf("got %d, %t, want %s", got, ok, want)
			}
		}
	})
}

func FuzzLike(f *testing.F) {
	for _, seed := range [][2]string{{"", ""}, {"*", "a"}, {"a*a", "a"}, {"a*b*c", "abcbc"}, {"*b*", "abc"}, {"**a", "ba"}, {"ab", "abc"}} {
		f.Add(seed[0], seed[1])
	}
	f.Fuzz(func(t *testing.T, pattern, text string) {
		var components []any
		for _, literal := range strings.Split(strings.ToValidUTF8(pattern, "?"), "*") {
			components = append(components, types.Wildcard{}, literal)
		}
		p := types.NewPattern(components[1:]...)
		literals, err := patternLiterals(p)
		if got, want := err == nil && matchLiterals(text, literals), p.Match(types.String(text)); got != want {
			t.Errorf("got %t, %v, want %t", got, err, want)
		}
	})
}

func BenchmarkUnreadArgument(b *testing.B) {
	e := mustCompile(b, permitAll+`@id("r") forbid (principal, action, resource) when { context.path like "*.env" };`, "")
	req := callWith(`{"content":"` + strings.Repeat(`x := \"a line of a source file\"\n`, 3000) + `","path":"a.go"}`)
	for b.Loop() {
		e.Decide(req, nil, nil, Epochs{})
	}
}
