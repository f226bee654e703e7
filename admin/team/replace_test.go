package team

import (
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/policy"
)

func paymentFiles() *policy.Source {
	return &policy.Source{
		Hard:   authz.DefaultHard + "// The end.",
		Soft:   `@id("large") @oversight("finance") forbid (principal, action == Action::"pay", resource); // Ours.` + "\n",
		Chains: "- {name: finance, steps: [{groups: [finance], approve: 1, timeout: 1h}]}\n",
	}
}

// mustReplace returns a replacement, and checks that publishing the files again changes nothing.
func mustReplace(t *testing.T, published, files *policy.Source, prune, enforcing bool) *Replacement {
	t.Helper()
	r, err := replace(published, files, prune, enforcing)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.Body(policy.PlaceholderID); err != nil {
		t.Fatal(err)
	}
	again, err := replace(r.Source, files, prune, enforcing)
	if err != nil || *again.Source != *r.Source || again.Losses() != "" {
		t.Fatalf("a second publication changes the policy: %v\n%+v\nwas\n%+v", err, again.Source, r.Source)
	}
	return r
}

func TestFilesKeepTheGeneratedRules(t *testing.T) {
	published, _ := afterSetup(t, &policy.Source{Hard: authz.DefaultHard}, coder(t))
	published.Hard = policy.ForbidModels(published.Hard, eng.Account, []string{"big"}, nil)
	published.Hard = policy.ForbidModels(published.Hard, research.Account, []string{"small"}, nil)
	published.Hard += `@id("ours") forbid (principal, action == Action::"refund", resource);`

	r := mustReplace(t, published, paymentFiles(), false, true)
	wantDecision(t, r.Source, eng.Account, "git push -f", "approval "+Chain)
	wantInRun(t, r.Source, enforcing(eng.Account), "git.push", "x", fields{"own_branches": false}, policy.Approval)
	if got := policy.ForbiddenModels(r.Source.Hard); len(got) != 2 {
		t.Errorf("got the forbidden models %v, want those of both teams", got)
	}
	if want := []string{"rule permit", "rule ours"}; !slices.Equal(r.Removed, want) {
		t.Errorf("got the removals %q, want %q", r.Removed, want)
	}
	for _, want := range []string{"rule destructive-git", "rule setup-sandbox-writes-coder", "rule " + publishersRule, "chain " + Chain} {
		if !slices.Contains(r.Kept, want) {
			t.Errorf("got %q, want %q among the kept", r.Kept, want)
		}
	}
	if next, _ := afterSetup(t, r.Source, coder(t)); next.Hard+next.Soft != r.Source.Hard+r.Source.Soft {
		t.Errorf("setup changes the policy again:\n%s", next.Hard+next.Soft)
	}

	r = mustReplace(t, published, paymentFiles(), true, true)
	if len(r.Kept) > 0 || *r.Source != *paymentFiles() || !strings.Contains(r.Losses(), "rule destructive-git") || !strings.Contains(r.Losses(), "chain "+Chain) {
		t.Errorf("got %+v, want only the files, and each removal named", r)
	}
}

func TestSharedRulesStayOnlyIfSetupWouldAddThem(t *testing.T) {
	published, _ := mustShare(t, &policy.Source{Hard: authz.DefaultHard})
	if r := mustReplace(t, published, paymentFiles(), false, false); len(r.Kept) > 0 || !slices.Contains(r.Removed, "rule destructive-git") {
		t.Errorf("got %+v, want the rules removed and named while no team enforces", r)
	}

	edit, soft := *published, splitRules(published.Soft)
	i := soft.index("destructive-git")
	edit.Soft = edited(t, slices.Delete(soft, i, i+1).String(), `"download-run"`, `"secret-read"`)
	r := mustReplace(t, published, &edit, false, true)
	if got := r.Losses(); len(r.Kept) > 0 || !strings.HasPrefix(got, "removes rule destructive-git; changes rule ") {
		t.Errorf("got %q and the kept %q, want the company's edit of an export published and named", got, r.Kept)
	}
}

func TestOlderExportUndoesNoGeneratedRule(t *testing.T) {
	export, _ := afterSetup(t, &policy.Source{Hard: authz.DefaultHard}, coder(t))
	export.Hard = policy.ForbidModels(export.Hard, eng.Account, []string{"big"}, nil)
	if r := mustReplace(t, export, export, false, true); *r.Source != *export || len(r.Kept) > 0 {
		t.Errorf("got %+v, want a current export unchanged", r)
	}
	narrower := coder(t)
	narrower.Writes = nil
	published, _ := afterSetup(t, export, narrower)
	published.Hard = policy.ForbidModels(published.Hard, eng.Account, []string{"big", "bigger"}, nil)

	r := mustReplace(t, published, export, false, true)
	wantInRun(t, r.Source, enforcing(eng.Account), authz.ActionRequest, "git.test", fields{"method": "POST", "path": "/api/v1/repos/acme/app/pulls"}, policy.Approval)
	if got := policy.ForbiddenModels(r.Source.Hard)[eng.Account]; len(got) != 2 || r.Losses() != "" {
		t.Errorf("got the forbidden models %q and the losses %q, want both models and no loss", got, r.Losses())
	}
}

func TestRulesLeftBehind(t *testing.T) {
	s, _ := afterSetup(t, &policy.Source{Hard: authz.DefaultHard}, coder(t))
	s.Hard = policy.ForbidModels(s.Hard, eng.Account, []string{"big"}, nil)
	s.Hard += `@id("no-payments") forbid (principal in Group::"team/` + eng.Account.String() + `", action in Action::"mcp.payments", resource);`
	if got, want := RulesLeftBehind(s, eng.Account, research.Account), []string{"models-" + eng.Account.String(), "no-payments"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	s.Hard = policy.ForbidModels(s.Hard+"\n", research.Account, []string{"big", "small"}, nil)
	if got, want := RulesLeftBehind(s, eng.Account, research.Account), []string{"no-payments"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
