package policy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

func TestCheckLocatesProblems(t *testing.T) {
	const chain = "- name: a\n  steps: [{eligible: [ada], approve: 1, timeout: 1h}]\n"
	const badCedar = "\n@id(\"x\")\npermit (principal, action resource);"
	for _, tc := range []struct {
		name   string
		source Source
		want   []string
	}{
		{"valid", Source{Hard: authz.DefaultHard, Chains: chain}, nil},
		{"Cedar", Source{Soft: badCedar}, []string{"soft.cedar:3"}},
		{"second chain", Source{Chains: chain + "- name: b\n  steps: [{eligible: [ada], approve: 1}]\n"}, []string{"chains.yaml:3"}},
		{"every file", Source{Hard: badCedar, Chains: chain + "  colour: red\n", Totals: "\n- name: t\n"}, []string{"chains.yaml:3", "totals.yaml:2", "hard.cedar:3"}},
		{"approval of a publication", Source{Chains: chain, Soft: `@id("p") @oversight("a") forbid (principal, action == Action::"policy.publish", resource);`}, []string{"soft.cedar:1"}},
		{"too large", Source{Hard: "//" + strings.Repeat("x", 61<<10)}, []string{":0"}},
	} {
		body, problems := tc.source.Check(PlaceholderID)
		var got []string
		for _, p := range problems {
			got = append(got, fmt.Sprintf("%s:%d", p.File, p.Line))
		}
		if diff := cmp.Diff(tc.want, got); diff != "" || (body == nil) != (tc.want != nil) {
			t.Errorf("%s: got %v (-want +got):\n%s", tc.name, problems, diff)
		}
	}
}

func TestSourceOfKeepsEveryChainField(t *testing.T) {
	source := Source{Chains: `- name: a
  min_assurance: passkey
  channels: [chat]
  break_glass: [ada]
  max_standing: 1h
  hold: 5m
  steps:
    - {eligible: ["null"], groups: [finance], approve: 2, deny: 2, timeout: 1h, remind: 30m}
`}
	labels := make(map[nhi.ID]string)
	want, problems := source.Check(func(name string) (nhi.ID, error) {
		id, err := PlaceholderID(name)
		labels[id] = name
		return id, err
	})
	if problems != nil {
		t.Fatal(problems)
	}
	shown, err := SourceOf(Bundle(want), func(id nhi.ID) string { return labels[id] })
	if err != nil {
		t.Fatal(err)
	}
	if got, problems := shown.Check(PlaceholderID); !cmp.Equal(got, want) {
		t.Errorf("got a different policy from\n%s%v", shown.Chains, problems)
	}
}

func TestPublisherObstacle(t *testing.T) {
	const named = `@id("named") permit (principal is Human, action == Action::"policy.publish", resource);`
	const frozen = `@id("frozen") forbid (principal, action == Action::"policy.publish", resource);`
	for _, tc := range []struct {
		hard string
		role roles.Role
		want string
	}{
		{authz.DefaultHard, roles.TenantAdmin, ""},
		{authz.DefaultHard, roles.Developer, "publishing requires the tenant-admin role, or a permit that names policy.publish"},
		{named, roles.Developer, ""},
		{authz.DefaultHard + frozen, roles.TenantAdmin, "policy.publish is forbidden by frozen"},
		{"", roles.TenantAdmin, "no rule permits policy.publish"},
	} {
		p := Publisher{ID: nhi.ID{1}, Roles: roles.SetOf(tc.role)}
		if got := p.Obstacle(authz.Bundle{Hard: []byte(tc.hard)}); got != tc.want {
			t.Errorf("%s under %q: got %q, want %q", tc.role, tc.hard, got, tc.want)
		}
	}
}
