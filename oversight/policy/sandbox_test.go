package policy

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/oversight/kind"
)

func TestSandboxActions(t *testing.T) {
	p, err := Compile(&kind.PublishBody{Chains: must(kind.EncodeChains(nil)), Hard: `
@id("all") permit (principal, action, resource);
@id("api") permit (principal, action in Action::"egress", resource) when { context.host == "api.test" && context.path like "/v1/*" };
@id("key") permit (principal, action == Action::"secret.use", resource) when { context.delivery == "proxy" };`})
	if err != nil {
		t.Fatal(err)
	}
	results, err := p.Test([]byte(`tests:
  - {operation: egress.resolve, resource: other.test, expect: deny}
  - {operation: egress.connect, resource: API.test., expect: allow, rules: [api]}
  - {operation: egress.connect, resource: api.test, parameters: {port: 22}, expect: deny}
  - {operation: egress.request, resource: api.test, expect: deny}
  - {operation: egress.request, resource: api.test, parameters: {path: /v1/a}, expect: allow, rules: [api]}
  - {operation: egress.request, resource: api.test, parameters: {path: /v1/../a}, expect: deny}
  - {operation: secret.use, resource: key, expect: allow, rules: [key]}
  - {operation: secret.use, resource: key, parameters: {delivery: memory}, expect: deny}
`))
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range results {
		if r.Failure != nil {
			t.Error(r.Failure)
		}
	}
	if _, err := p.Evaluate(AnyAgent(), Action{Operation: "egress.connect", Resource: "https://api.test"}); err == nil || !strings.Contains(err.Error(), "not a DNS name") {
		t.Errorf("got %v, want an error about the name", err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
