package policy

import (
	"strings"
	"testing"
)

func TestLint(t *testing.T) {
	const egress = `action in Action::"egress", resource`
	for rule, want := range map[string]string{
		`action in Action::"egres", resource)`:                       `did you mean action in Action::"egress"?`,
		`action in Action::"egress.*", resource)`:                    `did you mean action in Action::"egress"?`,
		`action in [Action::"Egress.conect"], resource)`:             `Action::"egress.connect"?`,
		`action, resource) when { action == Action::"secrets.use" }`: `Action::"secret.use"?`,
		`action == Action::"egress", resource)`:                      `use action in Action::"egress"`,

		egress + ` == Resource::"*.example.test")`:               `use the condition context.host like "*.example.test"`,
		egress + ` == Resource::"https://API.example.test")`:     `use Resource::"api.example.test"`,
		egress + ` == Resource::"db.test:5432")`:                 `use Resource::"db.test"; test the port with context.port`,
		egress + ` == Resource::"a.test/v1")`:                    `use Resource::"a.test"; test the path with context.path`,
		egress + ` == Resource::"192.0.2.1")`:                    `cannot connect to an IP address`,
		egress + `) when { resource in [Resource::"a.test."] }`:  `use Resource::"a.test"`,
		egress + `) when { context.host == "A.test" }`:           `use context.host == "a.test"`,
		egress + `) when { context has hots && context.hots>0 }`: `no context key "hots"; did you mean context.host?`,

		`action == Action::"git.push", resource) when { context.own_branch }`:   `did you mean context.own_branches?`,
		`action == Action::"git.push", resource) when { context.own_branches }`: "",

		`action == Action::"egress.connect", resource) when { context.method == "GET" }`: `use action in Action::"egress"`,
		`action == Action::"secret.use", resource) when { context.host == "a.test" }`:    `use one of chain_depth, delivery,`,

		egress + ` == Resource::"a.test") when { context.path like "/v1/*" && context.chain_depth < 3 }`:                 "",
		`action in [Action::"egress", Action::"secret.use"], resource == Resource::"KEY") when { context has delivery }`: "",
		`action in [Action::"egress", Action::"pay"], resource == Resource::"Bank/1") when { context has amount }`:       "",
		`action in [Action::"ingress", Action::"express", Action::"secret", Action::"secret.set"], resource)`:            "",
		`action, resource == Resource::"https://a.test") when { context.amount > 1 }`:                                    "",
	} {
		s := Source{Hard: "\n@id(\"a\") permit (principal, " + rule + ";", HardName: "h.cedar", Chains: "[]"}
		if _, err := s.Body(PlaceholderID); err != nil {
			t.Fatalf("%s: %v", rule, err)
		}
		got := s.Lint()
		if want == "" && len(got) == 0 {
			continue
		}
		if want == "" || len(got) != 1 || !strings.HasPrefix(got[0], `h.cedar:2: policy "a": `) || !strings.Contains(got[0], want) {
			t.Errorf("%s: got %q, want %q", rule, got, want)
		}
	}
}
