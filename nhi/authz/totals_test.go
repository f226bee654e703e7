package authz

import (
	"math"
	"strings"
	"testing"
)

func totalsEngine(t *testing.T, scope, condition string) *Engine {
	t.Helper()
	e, err := Compile(Bundle{Hard: []byte(DefaultHard + `@id("limit") forbid (principal, ` + scope + `, resource) when { ` + condition + ` };`)})
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestTotalRange(t *testing.T) {
	req := Request{PrincipalType: TypeAgent, Principal: "a", Action: "pay", ResourceType: TypeResource, Resource: "r"}
	for _, c := range []struct {
		condition        string
		value, low, high int64
	}{
		{"context.totals.n > 10", 10, 0, 10},
		{"context.totals.n > 10", 11, 11, math.MaxInt64},
		{"context.totals.n >= 10", 9, 0, 9},
		{"context.totals.n <= 10", 5, 0, 10},
		{"10 < context.totals.n", 5, 0, 10},
		{"10 > context.totals.n", 5, 0, 9},
		{"context.totals.n != 10", 10, 10, 10},
		{`context["totals"]["n"] == 10`, 12, 11, math.MaxInt64},
		{"context.totals.n > 10 && context.totals.n < 20 || context.totals.m > 15", 12, 11, 19},
		{"[{a: if context.totals.n > 10 then 1 else 2}].contains({a: 1})", 5, 0, 10},
		{"context.amount > 3", 5, 0, math.MaxInt64},
		{"context.totals.n + 1 > 10", 5, 5, 5},
		{"context.totals.n > context.limit", 5, 5, 5},
		{"{c: context}.c.totals.n > 10", 5, 5, 5},
	} {
		low, high := totalsEngine(t, `action == Action::"pay"`, c.condition).TotalRange(&req, nil, "n", c.value)
		if low != c.low || high != c.high {
			t.Errorf("%s at %d: got %d to %d, want %d to %d", c.condition, c.value, low, high, c.low, c.high)
		}
	}
	guard, err := CompileGuard([]byte(`@id("g") forbid (principal, action, resource) when { context.totals.n > 7 };`))
	if err != nil {
		t.Fatal(err)
	}
	if _, high := totalsEngine(t, "action", "context.totals.n > 10").TotalRange(&req, []*Guard{guard}, "n", 5); high != 7 {
		t.Errorf("with a guard: got a range up to %d, want 7", high)
	}
}

func TestCheckTotals(t *testing.T) {
	const pay = `action == Action::"pay"`
	for _, c := range []struct{ scope, condition, want string }{
		{pay, "context.totals.n > 10", ""},
		{"action", "context.totals_ > 10", ""},
		{pay, "context.totals.m > 10", `total "m" is not declared; use one of n`},
		{pay, "context has totals && context.totals.n > 10", "integer literal"},
		{pay, "context.totals.n > context.limit", "integer literal"},
		{"action", "context.totals.n > 10", "counts only pay"},
		{`action in [Action::"pay", Action::"refund"]`, "context.totals.n > 10", "counts only pay"},
	} {
		err := totalsEngine(t, c.scope, c.condition).CheckTotals(map[string][]string{"n": {"pay"}})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s when %s: got %v, want %q", c.scope, c.condition, err, c.want)
		}
	}
}
