package team

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/policy"
)

var (
	eng      = Copied{"eng", nhi.ID{1}, "/engineering"}
	research = Copied{"R & D", nhi.ID{2}, `a "b"`}
	newcomer = nhi.ID{3}

	commands = []string{"go test ./...", "git push -f", "npm publish", "git reset --hard", "cat .env", "unlisted", "echo x >.git/config"}
)

// decide returns the outcome of a command and its chains, for an agent of a team.
func decide(t *testing.T, s *policy.Source, team callerteam.Team, resource, command string) string {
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
	who.Team = team
	r, err := p.Evaluate(who, policy.Action{Operation: "tool.Bash", Resource: resource, Parameters: map[string]string{"command": command}})
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(fmt.Sprint(r.Outcome, " ", strings.Join(slices.DeleteFunc(r.Chains, func(c string) bool { return c == "owner" }), ",")))
}

func enforcing(account nhi.ID) callerteam.Team {
	return callerteam.Team{Account: account, Supervision: callerteam.Enforce}
}

func wantDecision(t *testing.T, s *policy.Source, account nhi.ID, command, want string) {
	t.Helper()
	if got := decide(t, s, enforcing(account), registry.AccountResource(account), command); got != want {
		t.Errorf("%s in team %d: got %q, want %q", command, account[0], got, want)
	}
}

func mustShare(t *testing.T, s *policy.Source) (*policy.Source, *sharing) {
	t.Helper()
	if isShared(s) {
		t.Fatal("the policy counts as shared already")
	}
	copied := findCopied(splitRules(s.Soft))
	for i := range copied {
		copied[i].Group = map[nhi.ID]string{eng.Account: eng.Group, research.Account: research.Group}[copied[i].Account]
	}
	next, report, err := share(s, copied)
	if err != nil {
		t.Fatal(err)
	}
	if !isShared(next) {
		t.Error("the result does not count as shared, so the next run would change it again")
	}
	return next, report
}

func edited(t *testing.T, text, old, new string) string {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("no %q in:\n%s", old, text)
	}
	return strings.Replace(text, old, new, 1)
}

func TestCopiesAndSharedRulesDecideAsTheStarter(t *testing.T) {
	original, _ := starter()
	copies := copiedPolicy([]Copied{eng, research})
	fresh, _ := mustShare(t, &policy.Source{Hard: authz.DefaultHard})
	upgraded, report := mustShare(t, copies)
	if len(report.kept) > 0 || strings.Contains(upgraded.Soft+upgraded.Chains, "tools-") || strings.Contains(upgraded.Soft, "Account::") {
		t.Errorf("got %q and a policy that names teams:\n%s%s", report.kept, upgraded.Soft, upgraded.Chains)
	}
	if fresh.Hard != original.Hard {
		t.Errorf("got the hard rules %s, want the starter's", fresh.Hard)
	}
	for _, s := range []*policy.Source{copies, fresh, upgraded} {
		if warnings := s.Lint(); len(warnings) > 0 {
			t.Errorf("got the warnings %q, want none", warnings)
		}
	}
	for _, command := range commands {
		want := decide(t, original, callerteam.Team{}, "repo", command)
		wantDecision(t, copies, eng.Account, command, strings.Replace(want, starterChain, "tools-eng", 1))
		wantDecision(t, copies, research.Account, command, strings.Replace(want, starterChain, "tools-"+research.Account.String(), 1))
		wantDecision(t, copies, newcomer, command, "allow")
		for _, s := range []*policy.Source{fresh, upgraded} {
			if got, want := decide(t, s, enforcing(newcomer), "repo", command), strings.Replace(want, starterChain, Chain, 1); got != want {
				t.Errorf("%s on another resource: got %q, want %q", command, got, want)
			}
			if got := decide(t, s, callerteam.Team{Account: eng.Account, Supervision: callerteam.Record}, "repo", command); got != "allow" {
				t.Errorf("%s in a team that records: got %q, want allow", command, got)
			}
		}
	}
}

func TestSharingKeepsEdits(t *testing.T) {
	const own = "// Ours; it stays.\n@id(\"deploy\") @oversight(\"tools-eng\")\nforbid (principal, action == Action::\"a;b\", resource); // a; b\n"
	for name, c := range map[string]struct {
		edit  func(*policy.Source)
		check func(*policy.Source)
		kept  int
	}{
		"a command is allowed": {
			func(s *policy.Source) {
				s.Soft = edited(t, s.Soft, `"docker build", `, `"docker build", "docker run", `)
			},
			func(s *policy.Source) {
				wantDecision(t, s, newcomer, "docker run x", "allow")
				wantDecision(t, s, newcomer, "unlisted", "confirm")
			}, 0,
		},
		"one team's copy is changed": {
			func(s *policy.Source) {
				s.Soft = edited(t, s.Soft, `"git-delete-remote", "git-force-push"`, `"git-delete-remote"`)
			},
			func(s *policy.Source) {
				wantDecision(t, s, eng.Account, "git push -f", "confirm")
				wantDecision(t, s, eng.Account, "git push --delete origin x", "approval tools-eng")
				wantDecision(t, s, eng.Account, "npm publish", "approval "+Chain)
				wantDecision(t, s, research.Account, "git push -f", "approval "+Chain)
				if got := decide(t, s, enforcing(eng.Account), "repo", "git push --delete origin x"); got != "approval "+Chain {
					t.Errorf("got %q on another resource, want the shared rule", got)
				}
			}, 1,
		},
		"one team's copy is deleted": {
			func(s *policy.Source) {
				s.Soft = slices.DeleteFunc(splitRules(s.Soft), func(r rule) bool { return r.id == "publishing-eng" }).String()
			},
			func(s *policy.Source) {
				wantDecision(t, s, eng.Account, "npm publish", "confirm")
				wantDecision(t, s, research.Account, "npm publish", "approval "+Chain)
			}, 1,
		},
		"one team's chain is stricter": {
			func(s *policy.Source) { s.Chains = edited(t, s.Chains, "session", "passkey") },
			func(s *policy.Source) {
				wantDecision(t, s, eng.Account, "git push -f", "approval tools-eng")
				wantDecision(t, s, research.Account, "git push -f", "approval "+Chain)
			}, 7,
		},
		"a rule of the company names a team's chain": {
			func(s *policy.Source) { s.Soft, s.Hard = own+s.Soft+"// The end.\n", s.Hard+"// Ours.\n" },
			func(s *policy.Source) {
				if !strings.Contains(s.Soft, strings.TrimSuffix(own, " // a; b\n")) || !strings.Contains(s.Soft, "// The end.") || !strings.HasSuffix(s.Hard, "// Ours.\n") {
					t.Errorf("got a policy without the company's text:\n%s%s", s.Hard, s.Soft)
				}
				wantDecision(t, s, eng.Account, "git push -f", "approval "+Chain)
			}, 0,
		},
	} {
		t.Log(name)
		s := copiedPolicy([]Copied{eng, research})
		c.edit(s)
		next, report := mustShare(t, s)
		if c.check(next); len(report.kept) != c.kept {
			t.Errorf("got the notes %q, want %d", report.kept, c.kept)
		}
	}
}

func TestSharingKeepsAPublishedStarter(t *testing.T) {
	original, list := starter()
	original.Chains = edited(t, original.Chains, "eligible: [dev-approver]", "groups: [reviewers]")
	next, report := mustShare(t, original)
	if next.Soft != original.Soft || len(report.kept) != len(list) {
		t.Errorf("got %d notes and the rules\n%s\nwant %d notes and the starter's rules", len(report.kept), next.Soft, len(list))
	}
}

func FuzzSplitRules(f *testing.F) {
	source, _ := starter()
	f.Add(source.Soft)
	f.Add(`@id("a") permit (principal, action == Action::"\";", resource); // ;`)
	f.Fuzz(func(t *testing.T, text string) {
		if got := splitRules(text).String(); got != text {
			t.Errorf("got %q, want %q", got, text)
		}
	})
}

// copiedPolicy returns the engineering starter for the agents of some teams, as copies.
func copiedPolicy(teams []Copied) *policy.Source {
	base, list := starter()
	s := &policy.Source{Hard: base.Hard, HardName: policy.HardFile, SoftName: policy.SoftFile, ChainsName: policy.ChainsFile}
	if len(teams) == 0 {
		return s
	}
	var texts []string
	for _, team := range teams {
		s.Chains += team.chainText()
		for _, r := range list {
			if r.asksSecondPerson() {
				texts = append(texts, team.copyOf(r).text)
			}
		}
	}
	for _, r := range list {
		if !r.asksSecondPerson() {
			texts = append(texts, strings.TrimLeft(r.restricted("when { "+listAccounts(teams...)+" }").text, "\n"))
		}
	}
	s.Soft = strings.Join(texts, "\n\n") + "\n"
	return s
}
