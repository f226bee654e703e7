package control

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

func TestPolicyChanges(t *testing.T) {
	const (
		permit = `@id("work") permit (principal, action, resource);`
		push   = `@id("push") @oversight("two") forbid (principal, action == Action::"push", resource);`
	)
	parse := func(hard, soft string, approve uint32, groups ...string) *policy {
		t.Helper()
		chains, err := kind.EncodeChains([]kind.Chain{{Name: "two", Steps: []kind.Step{{Groups: groups, Approve: approve, Deny: 1, Timeout: 1e12}}}})
		if err != nil {
			t.Fatal(err)
		}
		body, err := (&kind.PublishBody{Hard: hard, Soft: soft, Chains: chains}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		p, err := policyOf(body)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	old := parse(permit, push, 2, "ops")
	for _, c := range []struct {
		next          *policy
		text, weakens string
	}{
		{parse("// a comment\n"+permit, push, 2, "ops"), "published a policy", ""},
		{parse(permit, "", 2, "ops"), "removed the rules push", ChangedRule},
		{parse(permit, strings.Replace(push, `::"push"`, `::"pull"`, 1), 2, "ops"), "changed the rules push", ChangedRule},
		{parse(permit+`@id("more") permit (principal, action, resource);`, push, 2, "ops"), "added the permits more", ChangedRule},
		{parse(permit+`@id("less") forbid (principal, action, resource);`, push, 2, "ops"), "added the rules less", ""},
		{parse(permit, push, 1, "ops"), "made the chain two easier to satisfy", WidenedApprovers},
		{parse(permit, push, 2, "interns", "ops"), "made the chain two easier to satisfy", WidenedApprovers},
		{parse(permit, push, 3, "ops"), "changed the chain two", ""},
	} {
		if got := old.changeTo(c.next); !strings.HasSuffix(got.Text, c.text) || strings.Join(got.Weakens, "") != c.weakens {
			t.Errorf("got %+v, want %q and %q", got, c.text, c.weakens)
		}
	}
}

func TestChangesOfPeopleAndRules(t *testing.T) {
	h := NewHistory(func(nhi.ID) string { return "x" })
	for _, c := range []struct {
		kind          string
		facts         Facts
		text, weakens string
	}{
		{kind.SetTeam, Facts{State: "enforce", Groups: []string{"ops"}}, "set up the team x with supervision enforce and approvers group ops", ""},
		{kind.SetTeam, Facts{State: "enforce", Groups: []string{"ops"}}, "", ""},
		{kind.SetTeam, Facts{State: "enforce", Groups: []string{"ops"}, OtherPrograms: true}, "allowed programs without a hook in x", LoweredSupervision},
		{kind.SetApprover, Facts{Groups: []string{"chess"}}, "", ""},
		{kind.SetApprover, Facts{Groups: []string{"chess", "ops"}}, "added x to the approver groups ops", WidenedApprovers},
		{KindPerson, Facts{Name: "a", Groups: []string{"ops"}}, "added x to the approver groups ops", ""},
		{KindSCIMMember, Facts{Name: "b", Groups: []string{"ops"}}, `moved x from the sign-in rule "a" to "b"`, ""},
		{KindSignIn, Facts{Groups: []string{"a", "b"}}, "began supervising the logins of the groups a, b", ""},
		{KindSignIn, Facts{Groups: []string{"a"}, Unsupervised: []string{"b"}}, "stopped supervising the logins of the groups b", LoweredSupervision},
		{KindRoles, Facts{Roles: []string{"tenant-admin"}}, "set the roles of x to tenant-admin", NewAdmin},
		{KindRoles, Facts{Roles: []string{"tenant-admin", "auditor"}}, "set the roles of x to tenant-admin, auditor", ""},
		{"channel.set", Facts{Name: "SUBJECT"}, "set the channel SUBJECT", ""},
	} {
		got, err := h.Add(&Link{Kind: c.kind}, &c.facts, nil)
		if err != nil || got.Text != c.text || strings.Join(got.Weakens, "") != c.weakens {
			t.Errorf("got %+v and %v, want %q and %q", got, err, c.text, c.weakens)
		}
	}
}
