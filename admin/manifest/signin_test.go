package manifest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/nhi"
)

func loadSignIn(t *testing.T, signIn string) (*Manifest, error) {
	dir := t.TempDir()
	text := "accounts: {eng: {type: team}, ops: {type: team}}\nquotas: [{account: eng, budget: 100USD/month}]\nsign_in: " + signIn
	if err := os.WriteFile(filepath.Join(dir, "a.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return Load(dir)
}

func TestBadSignInRules(t *testing.T) {
	for signIn, want := range map[string]string{
		"{rules: [{account: eng}]}":             "group name",
		"{rules: [null]}":                       "a rule is empty",
		"{rules: [{group: g, account: sales}]}": "account sales is not defined",
		"{rules: [{group: g, account: ops}]}":   "needs a budget",
		"{rules: [{group: g}]}":                 "needs a budget",
		"{rules: [{group: g, account: eng, budgets: [5USD/day]}, {group: g, account: eng, budgets: [6USD/day]}]}": "two rules",
		"{rules: [{group: g, account: eng, budgets: [50]}]}":                                                      "50",
		"{rules: [{group: g, account: eng, budgets: [5USD/day, 6USD/day]}]}":                                      "same currency and period",
		"{rules: [{group: g, account: eng, roles: [tenant-admin]}]}":                                              "can grant only",
		"{rules: [{group: g, account: eng, roles: [registrar]}]}":                                                 "can grant only",
		"{rules: [{group: g, account: eng, roles: [security]}]}":                                                  "can grant only",
		"{rules: [{group: g, account: eng, roles: [billing]}]}":                                                   "can grant only",
		"{rules: [{group: g, account: eng, roles: [owner]}]}":                                                     `unknown role "owner"`,
		"{rules: [{group: g, account: eng, scope: ['*']}]}":                                                       "administrative",
		"{rules: [{group: g, account: eng, scope: [quota.*]}]}":                                                   "administrative",
		"{rules: [{group: g, account: eng, scope: []}]}":                                                          "it needs 1 to",
		"{rules: [{group: g, account: eng, data_class: secret}]}":                                                 "secret",
		"{inference_url: 'http://llm.example.com/v1', rules: []}":                                                 "must use https",
		"{inference_url: 'https://user:pass@llm.example.com', rules: []}":                                         "without credentials",
	} {
		if _, err := loadSignIn(t, signIn); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", signIn, err, want)
		}
	}
}

func TestExportedSignInRulesMeanTheSame(t *testing.T) {
	m, err := loadSignIn(t, `{rules: [
  {group: Engineering Team, account: eng, budgets: [1234.000000005USD/month, 5EUR/24h, 0USD/total], alerts: true},
  {group: /platform/ml, account: eng, roles: [], scope: [usage, inference.*], data_class: internal}]}`)
	if err != nil {
		t.Fatal(err)
	}
	account := func(string) nhi.ID { return nhi.ID{1} }
	want, err := m.SignIn.body(account)
	if err != nil {
		t.Fatal(err)
	}
	got, err := signInOf(want, func(nhi.ID) string { return "eng" }).body(account)
	if diff := cmp.Diff(want, got); err != nil || diff != "" || len(got.Rules[0].Roles) != 1 || len(got.Rules[1].Roles) != 0 || !got.Budgets[0].Alert {
		t.Errorf("got %+v and %v; difference:\n%s", got, err, diff)
	}
}

func rulesOf(t *testing.T, signIn string) *access.RulesBody {
	m, err := loadSignIn(t, signIn)
	if err != nil {
		t.Fatal(err)
	}
	b, err := m.SignIn.body(func(string) nhi.ID { return nhi.ID{1} })
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestSupervisedSignInRule(t *testing.T) {
	got := rulesOf(t, `{rules: [{group: a, account: eng, supervised: true}]}`).Rules[0].Actions
	want := []string{"approval.cancel", "approval.claim", "approval.comment", "approval.report", "approval.request", "inference.*", "tool.*", "tool.supervised"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("scope (-want +got):\n%s", diff)
	}
}

func TestSignInScopeGetsImpliedActions(t *testing.T) {
	const approvals = "approval.cancel approval.claim approval.comment approval.report approval.request"
	for _, c := range []struct {
		scope, stored, want string
		warning             bool
	}{
		{"inference.* usage", "", "inference.* usage", false},
		{"inference.* mcp.*", "", approvals + " inference.* mcp.*", false},
		{"inference.* mcp.*", approvals + " inference.* mcp.*", approvals + " inference.* mcp.*", false},
		{"inference.* mcp.*", "inference.* mcp.*", "inference.* mcp.*", true}, // unchanged files change nothing
		{"approval.request inference.* mcp.*", "", "approval.request inference.* mcp.*", false},
		{"inference.* message.send", "", "inference.* mailbox.keys message.ack message.close message.open message.prekeys message.send", false},
		{"a b c d e f g h i inference.* mcp.*", "", "a b c d e f g h i inference.* mcp.*", true}, // no room
	} {
		rules := func(scope string) *SignIn {
			return &SignIn{Rules: []*SignInRule{{Group: "g", Account: "eng", Scope: strings.Fields(scope), Roles: &[]string{"member"}}}}
		}
		want, body, err := rules(c.scope).resolve(rules(c.stored))
		if err != nil {
			t.Fatal(err)
		}
		sent, err := want.body(func(string) nhi.ID { return nhi.ID{1} })
		if err != nil {
			t.Fatal(err)
		}
		warnings := strings.Join(lintSignIn(body, nil), "\n")
		got := strings.Join(sent.Rules[0].Actions, " ")
		if got != c.want || !cmp.Equal(sent, body) || strings.Contains(warnings, "also need approval.cancel, approval.claim") != c.warning {
			t.Errorf("%q after %q: got %q and warnings %q, want %q", c.scope, c.stored, got, warnings, c.want)
		}
	}
}

func TestSignInDiffNamesEachChange(t *testing.T) {
	rules := func(text string) *SignIn {
		return signInOf(rulesOf(t, "{rules: ["+text+"]}"), func(nhi.ID) string { return "eng" })
	}
	const a, b = "{group: a, account: eng}", "{group: b, account: eng, budgets: [20USD/month]}"
	const fields = "account /eng, budgets none, scope inference.*, roles member, data class restricted"
	for _, c := range []struct {
		have, want string
		diffs      []Diff
	}{
		{a + "," + b, a + "," + b, nil},
		{a + "," + b, a + "," + strings.Replace(b, "20", "30", 1), []Diff{{Update, "sign-in rule", "b", "budgets 20.00USD/month", "budgets 30.00USD/month"}}},
		{a + "," + b, b + "," + a, []Diff{{Update, "sign-in", "order of rules", "a, b", "b, a"}}},
		{a + "," + b, b, []Diff{{Update, "sign-in rule", "a", fields, "no access"}}},
		{b, a + "," + b, []Diff{{Create, "sign-in rule", "a", "", fields}}},
	} {
		if diff := cmp.Diff(c.diffs, diffSignIn(rules(c.have), rules(c.want))); diff != "" {
			t.Errorf("%s to %s:\n%s", c.have, c.want, diff)
		}
	}
}

func TestSignInRulesThatBlockModelCalls(t *testing.T) {
	b := rulesOf(t, "{rules: [{group: a, account: eng, budgets: [5USD/day]}, {group: b, account: eng, budgets: [5EUR/day], scope: [usage]}]}")
	got := lintSignIn(b, []string{"USD"})
	if len(got) != 2 || !strings.Contains(got[0], `"b": its scope lacks`) || !strings.Contains(got[1], `"b": no price book is in EUR`) {
		t.Errorf("got %q, want two warnings about b", got)
	}
}

func TestExportOmitsPersonalAccounts(t *testing.T) {
	m := &Manifest{
		Accounts: map[string]*Account{"eng": {Type: "team"}, "eng/ada": {Type: access.AccountType}, "eng/ada/run": {Type: "run"}},
		IDs:      map[string]nhi.ID{"eng": {1}, "eng/ada": {2}, "eng/ada/run": {3}},
		Quotas:   []*Quota{{Account: "eng"}, {Account: "eng/ada"}},
	}
	m.omitPersonalAccounts()
	if len(m.Accounts) != 1 || len(m.IDs) != 1 || len(m.Quotas) != 1 || m.Quotas[0].Account != "eng" || len(m.Warnings) != 1 {
		t.Errorf("got %+v, want only the team and a warning", m)
	}
}
