package team

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight/policy"
)

func coder(t *testing.T) SandboxAccess {
	parse := func(texts ...string) (list []Destination) {
		for _, text := range texts {
			d, err := ParseWrite(text)
			if err != nil {
				t.Fatal(err)
			}
			list = append(list, d)
		}
		return list
	}
	return SandboxAccess{
		Template: "coder", Teams: []nhi.ID{eng.Account}, Secrets: []string{"git-token"},
		Reads:  parse("Git.test/acme/", "npm.test", "*.cdn.test:8443", "git.test/api/v1"),
		Writes: parse("api.test/pulls", "git.test/api/v1/repos/acme/app/pulls", "POST git.test/api/v1/repos/acme/app/issues", "PUT files.test/a/"),
	}
}

// afterSetup returns the policy that setup publishes, and checks that a second run leaves it.
func afterSetup(t *testing.T, s *policy.Source, templates ...SandboxAccess) (*policy.Source, *sharing) {
	t.Helper()
	next, report, err := (&Tenant{policy: s}).nextPolicy(FileRules{Templates: templates})
	if err != nil {
		t.Fatal(err)
	}
	again, _, err := (&Tenant{policy: next}).nextPolicy(FileRules{Templates: templates})
	if err != nil || again.Hard+again.Soft+again.Chains != next.Hard+next.Soft+next.Chains {
		t.Fatalf("a second run changes the policy: %v\n%+v", err, again)
	}
	if warnings := next.Lint(); len(warnings) > 0 {
		t.Errorf("got the warnings %q, want none", warnings)
	}
	return next, report
}

type fields = map[string]any

func wantInRun(t *testing.T, s *policy.Source, team callerteam.Team, operation, resource string, parameters fields, want policy.Outcome) {
	t.Helper()
	body, err := s.Body(policy.PlaceholderID)
	if err != nil {
		t.Fatal(err)
	}
	p, err := policy.Compile(body)
	if err != nil {
		t.Fatal(err)
	}
	who := policy.AnyAgent()
	who.Team, who.InRun = team, true
	parameters = maps.Clone(parameters)
	parameters["template"] = cmp.Or[any](parameters["template"], "coder")
	r, err := p.Evaluate(who, policy.Action{Operation: operation, Resource: resource, Parameters: parameters})
	if err != nil {
		t.Fatal(err)
	}
	if r.Outcome != want {
		t.Errorf("%s %s %v: got %s (%s), want %s", operation, resource, parameters, r.Outcome, r.Why(), want)
	}
}

func TestSandboxRules(t *testing.T) {
	s, _ := afterSetup(t, &policy.Source{Hard: authz.DefaultHard}, coder(t), SandboxAccess{Template: "unused"})
	post := func(path string) fields { return fields{"method": "POST", "path": path} }
	const request = authz.ActionRequest
	for _, c := range []struct {
		operation, resource string
		parameters          fields
		want                policy.Outcome
	}{
		{"sandbox.create", "x", fields{}, policy.Allow},
		{"sandbox.create", "x", fields{"template": "unused"}, policy.Deny},
		{"secret.use", "git-token", fields{}, policy.Allow},
		{"secret.use", "other", fields{}, policy.Deny},
		{"egress.resolve", "other.test", fields{}, policy.Deny},
		{"egress.connect", "git.test", fields{}, policy.Allow},
		{"egress.connect", "npm.test", fields{"port": 8443}, policy.Deny},
		{request, "a.cdn.test", fields{"port": 8443}, policy.Allow},
		{request, "a.cdn.test", fields{}, policy.Deny},
		{request, "git.test", fields{"path": "/acme-other/a.git/info/refs"}, policy.Deny},
		{request, "git.test", post("/acme/a.git/git-upload-pack"), policy.Allow},
		{request, "git.test", post("/acme/a.git/git-receive-pack"), policy.Approval},
		{request, "npm.test", post("/-/npm/v1/security/advisories/bulk"), policy.Allow},
		{request, "npm.test", fields{"method": "PUT"}, policy.Approval},
		{request, "npm.test", fields{"websocket": true}, policy.Approval},
		{request, "api.test", post("/pulls"), policy.Allow},
		{request, "api.test", post("/pulls/git-receive-pack"), policy.Approval},
		{request, "git.test", post("/api/v1/repos/acme/app/pulls"), policy.Allow},
		{request, "git.test", post("/api/v1/repos/acme/app/pulls/2/reviews"), policy.Allow},
		{request, "git.test", post("/api/v1/repos/acme/app/pulls/2/merge"), policy.Approval},
		{request, "git.test", post("/api/v1/repos/acme/app/pulls/3/update"), policy.Approval},
		{request, "git.test", post("/api/v1/repos/acme/lib/contents/docs/git-upload-pack"), policy.Approval},
		{request, "git.test", post("/api/v1/repos/acme/lib/contents/-/npm/v1/security/audits/quick"), policy.Approval},
		{request, "git.test", post("/api/v1/repos/acme/app/issues"), policy.Allow},
		{request, "git.test", post("/api/v1/repos/acme/app/issues/1/labels"), policy.Approval},
		{request, "git.test", fields{"method": "DELETE", "path": "/api/v1/repos/acme/app/issues"}, policy.Approval},
		{request, "files.test", fields{"method": "PUT", "path": "/a/"}, policy.Allow},
		{request, "files.test", fields{"path": "/a/"}, policy.Deny},
	} {
		wantInRun(t, s, enforcing(eng.Account), c.operation, c.resource, c.parameters, c.want)
		wantInRun(t, s, enforcing(research.Account), c.operation, c.resource, c.parameters, policy.Deny)
	}
	wantInRun(t, s, enforcing(eng.Account), "sandbox.create", "x", fields{"template": "manual"}, policy.Deny)
	wantInRun(t, s, enforcing(research.Account), "sandbox.create", "x", fields{"template": "manual"}, policy.Allow)
	unsupervised := callerteam.Team{Account: eng.Account, Supervision: callerteam.Off}
	wantInRun(t, s, unsupervised, "git.push", "x", fields{"own_branches": true}, policy.Allow)
	wantInRun(t, s, unsupervised, "git.push", "x", fields{"own_branches": false}, policy.Approval)
}

func TestSandboxRulesKeepTheCompanysText(t *testing.T) {
	const comment, own = "// Our note.\n", `@id("ours") forbid (principal, action == Action::"pay", resource);`
	s, _ := afterSetup(t, &policy.Source{Hard: authz.DefaultHard}, coder(t))
	s.Hard = policy.ForbidModels(edited(t, s.Hard, generatedHeader, comment+generatedHeader)+own+"\n", eng.Account, []string{"big"}, nil)
	s.Hard = edited(t, s.Hard, "npm.test", "other.test")
	s, report := afterSetup(t, s, coder(t))
	if !slices.Equal(report.written, []string{"setup-sandbox-egress-coder"}) {
		t.Errorf("got the new rules %q, want only the edited one", report.written)
	}
	s, _ = afterSetup(t, s)
	if strings.Contains(s.Hard+s.Soft, generatedPrefix) || !strings.Contains(s.Hard, comment) || !strings.Contains(s.Hard, own) || len(policy.ForbiddenModels(s.Hard)) != 1 {
		t.Errorf("want only the company's rules, got:\n%s", s.Hard)
	}
}

func TestUneditedRulesAreAdaptedToRunsOnce(t *testing.T) {
	s, _ := mustShare(t, &policy.Source{Hard: authz.DefaultHard})
	s.Soft = edited(t, s.Soft, `"download-run"`, `"secret-read"`)
	s, report := afterSetup(t, s)
	if want := []string{"destructive-git", "delete-outside-project", "local-loss", "unlisted-command", "secret-files", "protected-files", "unlisted-tool"}; !slices.Equal(report.exempted, want) || len(report.kept) > 0 {
		t.Errorf("got the exemptions %q and the notes %q, want only %q", report.exempted, report.kept, want)
	}
	team, forcePush := enforcing(eng.Account), fields{"command": "git push -f"}
	wantInRun(t, s, team, "tool.Bash", "x", forcePush, policy.Allow)
	wantInRun(t, s, team, "git.push", "x", fields{}, policy.Approval)
	wantInRun(t, s, team, "tool.Bash", "x", fields{"command": "terraform destroy"}, policy.Approval)
	wantDecision(t, s, eng.Account, "git push -f", "approval "+Chain)

	s.Soft = edited(t, s.Soft, exceptRuns, "")
	s, report = afterSetup(t, s, coder(t))
	wantInRun(t, s, team, "tool.Bash", "x", forcePush, policy.Approval)
	if len(report.kept) != 2 {
		t.Errorf("got the notes %q, want one for each edited rule", report.kept)
	}
}

func TestInvalidDestinations(t *testing.T) {
	for _, text := range []string{"", "*", "https://a.test", "10.0.0.1", "a.test:0", "a.test:70000", "a.test/*", "a.test/b/..", `a".test`, "a.test/b?c", "post a.test/b", "GET a.test/b", "POST ", "POST a.test/*"} {
		if d, err := ParseWrite(text); err == nil {
			t.Errorf("%q: got %s, want an error", text, d)
		}
	}
}

func TestDestinationCoversEachSpellingOfARepository(t *testing.T) {
	d, err := ParseDestination("git.test/Acme/app")
	if err != nil {
		t.Fatal(err)
	}
	s, _ := afterSetup(t, &policy.Source{Hard: authz.DefaultHard}, SandboxAccess{Template: "coder", Teams: []nhi.ID{eng.Account}, Reads: []Destination{d}})
	for path, want := range map[string]policy.Outcome{
		"/acme/app.git/info/refs":   policy.Allow,
		"/ACME/App/info/refs":       policy.Allow,
		"/acme/apple.git/info/refs": policy.Deny,
		"/acme/app/settings":        policy.Deny,
	} {
		wantInRun(t, s, enforcing(eng.Account), authz.ActionRequest, "git.test", fields{"path": path}, want)
	}
}

func TestRunIsNotExemptForMCPCalls(t *testing.T) {
	s, _ := mustShare(t, &policy.Source{Hard: authz.DefaultHard})
	s, _ = afterSetup(t, s, coder(t))
	wantInRun(t, s, enforcing(eng.Account), "tool.WebFetch", "x", fields{}, policy.Allow)
	wantInRun(t, s, enforcing(eng.Account), "mcp.mail.send", "x", fields{}, policy.Confirm)
}
