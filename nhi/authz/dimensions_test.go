package authz

import (
	"fmt"
	"testing"
)

func TestDimensionReads(t *testing.T) {
	guard, err := CompileGuard([]byte(`@id("g") forbid (principal, action, resource) when { context.dims has desk };`))
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ action, condition, want string }{
		{`action`, `context.dims has zone && context.dims.zone == context.dims["tier"]`, "{[tier zone desk] false}"},
		{`action in Action::"usage"`, `context has dims.zone`, "{[zone desk] false}"},
		{`action == Action::"usage.external"`, `context.dims["cost%20centre"] like "n*"`, "{[cost centre cost%20centre desk] false}"},
		{`action == Action::"pay"`, `context.dims.zone == "a"`, "{[desk] false}"},
		{`action`, `context has dims && context.quantities.zone > 1`, "{[desk] false}"},
		{`action`, `context.dims == {zone: "a"}`, "{[desk] true}"},
		{`action`, `{c: context}.c.dims.zone == "a"`, "{[desk] true}"},
	} {
		e, err := Compile(Bundle{Hard: fmt.Appendf(nil, `@id("p") forbid (principal, %s, resource) when { %s };`, tt.action, tt.condition)})
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(e.DimensionReads([]*Guard{guard})); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.condition, got, tt.want)
		}
	}
}
