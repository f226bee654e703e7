package replay

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/oversight/policy"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

const (
	permit = `@id("permit") permit (principal, action, resource);`
	noRm   = permit + `@id("no-rm") forbid (principal, action == Action::"tool.Bash", resource) when { context.parsed.programs.contains("rm") };`
)

func askForGit(chain string) string {
	return fmt.Sprintf(`@id("git") @oversight(%q) forbid (principal, action == Action::"tool.Bash", resource) when { context.parsed.programs.contains("git") };`, chain)
}

// replay replays the log with its arguments, or without them.
func (l *testLog) replay(t *testing.T, withArguments bool, o Options) *Report {
	t.Helper()
	var arguments io.Reader
	if withArguments {
		arguments = bytes.NewReader(l.arguments.Bytes())
	}
	path, trust := l.export(t)
	r, err := FromExport(t.Context(), path, trust, arguments, o)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func want(t *testing.T, r *Report, total int, changes, reasons Counts) {
	t.Helper()
	if got, want := fmt.Sprint(r.Total, r.Changes, r.Reasons), fmt.Sprint(total, changes, reasons); got != want {
		t.Errorf("got the total, changes and reasons %s, want %s", got, want)
	}
}

// asDate makes the server decide a call as if it ran date.
func asDate(r *authz.Request) { r.Arguments.JSON = []byte(`{"command":"date"}`) }

func TestCallsOfARunKeepTheirGroup(t *testing.T) {
	l := newTestLog()
	l.publish(&kind.PublishBody{Hard: permit + `@id("no-runs") forbid (principal in Group::"supervision/sandbox", action, resource);`})
	run := l.event(sandboxkind.Create, sandboxkind.CreateBody{Secrets: []string{sandboxkind.RunSecret}}, nil)
	other := l.event(sandboxkind.Create, sandboxkind.CreateBody{}, nil)
	l.event(sandboxkind.Token, sandboxkind.TokenBody{Claim: run, Token: nhi.Digest{1}}, nil)
	l.event(sandboxkind.Token, sandboxkind.TokenBody{Claim: other, Token: nhi.Digest{2}}, nil)
	l.token = nhi.Digest{1}
	l.bash("ls", func(r *authz.Request) { r.Groups = []string{authz.GroupSandbox} })
	l.token = nhi.Digest{2}
	l.bash("ls", nil)
	want(t, l.replay(t, true, Options{}), 2, nil, nil)
}

func TestPlantedDecisionsAreFound(t *testing.T) {
	l := newTestLog()
	for _, b := range []*kind.PublishBody{{Hard: permit}, {Hard: noRm}, {Hard: noRm, Soft: askForGit("owner")}} {
		l.publish(b)
		for _, command := range []string{"ls", "rm x", "git push"} {
			l.bash(command, nil)
		}
	}
	want(t, l.replay(t, true, Options{}), 9, nil, nil)
	want(t, l.replay(t, false, Options{}), 9, nil, Counts{string(MissingArguments): 6})

	first, second := l.bash("rm -r /", asDate), l.bash("git push", asDate)
	examples := []Example{
		{first, "tool.Bash rm -r /", unknown, policy.Deny, []string{"no-rm"}},
		{second, "tool.Bash git push", unknown, policy.Confirm, []string{"git"}},
	}
	if r := l.replay(t, true, Options{}); r.Changed != 2 || !cmp.Equal(r.Examples, examples) {
		t.Errorf("got %d differences with %v, want %v", r.Changed, r.Examples, examples)
	}
}

func TestAnOlderParserIsNoDifference(t *testing.T) {
	l := newTestLog()
	l.publish(&kind.PublishBody{Hard: noRm + `@id("small") forbid (principal, action == Action::"pay", resource) when { context.amount > 5 };`})
	l.bash("rm x", asDate)
	l.call("pay", `{"amount":6}`, func(r *authz.Request) { r.Arguments.JSON = []byte(`{"amount":1}`) })
	want(t, l.replay(t, true, Options{}), 2, Counts{"allow to deny": 1}, Counts{string(OtherParser): 1})
}

func TestCopilotFilesCountFromLevelSix(t *testing.T) {
	l := newTestLog()
	l.publish(&kind.PublishBody{Hard: permit + `@id("settings") forbid (principal, action == Action::"tool.Bash", resource)
		when { context.parsed.effects.contains("agent-settings") };`})
	for _, level := range []uint32{5, 6} {
		l.bash("touch .github/hooks/a.json", func(r *authz.Request) { r.Arguments.Level = level })
	}
	want(t, l.replay(t, true, Options{}), 2, Counts{}, Counts{})
}

func TestCallsOfLevel8KeepTheirEffects(t *testing.T) {
	l := newTestLog()
	l.publish(&kind.PublishBody{Hard: permit + `@id("loss") forbid (principal, action == Action::"tool.Bash", resource)
		when { context.parsed.effects.contains("local-delete") };`})
	for _, level := range []uint32{8, 9} {
		l.bash("sort a > a", func(r *authz.Request) { r.Arguments.Level = level })
	}
	want(t, l.replay(t, true, Options{}), 2, Counts{}, Counts{})
}

func TestReportOfAPushIsNotReplayed(t *testing.T) {
	l := newTestLog()
	l.publish(&kind.PublishBody{Hard: permit})
	l.call(origin.UnobservedPush, `{"command":"git push -f"}`, nil)
	want(t, l.replay(t, true, Options{Draft: &kind.PublishBody{Hard: `@id("none") forbid (principal, action, resource);`}}), 0, nil, nil)
}

func TestDraft(t *testing.T) {
	l := newTestLog()
	l.bash("rm old", nil)
	from := l.Time + 1
	for range 2 {
		for _, command := range []string{"ls", "rm x", "git status", "git push"} {
			l.bash(command, nil)
		}
		l.Time += int64(24 * time.Hour)
	}
	for _, code := range []verify.OutcomeCode{verify.OutcomeExists, verify.OutcomeFrozen, verify.OutcomeUnauthorized, verify.OutcomeQuotaExhausted} {
		l.event(kind.Request, struct{}{}, func(leaf *verify.Leaf) { leaf.Outcome.Code = code })
	}
	l.event(meterkind.CallReserve, struct{}{}, func(leaf *verify.Leaf) {
		leaf.Outcome = verify.Outcome{Code: verify.OutcomeDenied, Detail: stoppedDetail}
	})

	r := l.replay(t, true, Options{From: from, Draft: &kind.PublishBody{Hard: noRm, Soft: askForGit("owner")}})
	want(t, r, 8, Counts{"allow to deny": 2, "allow to confirm": 4}, nil)
	got := []any{r.Skipped, r.Rules, r.Programs, len(r.Examples), r.Interruptions.Before, r.Interruptions.After, r.People[0].Person}
	if diff := cmp.Diff([]any{5, Counts{"no-rm": 2, "git": 4}, Counts{"rm": 2, "git": 4}, 2, Asked{}, Asked{Confirm: 4, PerDay: 2}, l.human.String()}, got); diff != "" {
		t.Errorf("report (-want +got):\n%s", diff)
	}

	for condition, undecidable := range map[string]bool{
		`context has root_human && context.chain_depth == 0`: false,
		`context.chain_depth == 0 || context.command == ""`:  false,
		`context has command`:                                true,
		`context["a b"] == 1`:                                true,
		`context.parsed.understood`:                          true,
		`context == {}`:                                      true,
	} {
		r := l.replay(t, false, Options{From: from, Draft: &kind.PublishBody{Hard: permit + `@id("x") forbid (principal, action, resource) when { ` + condition + ` };`}})
		if r.Undecidable+r.Changed != 8 || undecidable != (r.Undecidable == 8) {
			t.Errorf("%s without arguments: got %d undecidable and %d changed, want undecidable: %t", condition, r.Undecidable, r.Changed, undecidable)
		}
	}
}

func TestTotalsOfADraft(t *testing.T) {
	draft := &kind.PublishBody{
		Hard:   permit + `@id("limit") forbid (principal, action == Action::"pay", resource) when { context.totals.paid > 10 };`,
		Totals: must(policy.EncodeTotals("- {name: paid, operations: [pay], amount: amount, scope: person, window: 1h}")),
	}
	l := newTestLog()
	l.call("pay", `{"amount":6}`, nil) // before the period, but in the window
	from := l.Time + 1
	denied := l.call("pay", `{"amount":5}`, nil)
	l.call("pay", `{"amount":4}`, nil) // the denied one does not count
	l.Time += int64(2 * time.Hour)
	l.call("pay", `{"amount":10}`, nil)
	r := l.replay(t, true, Options{From: from, Draft: draft})
	if want(t, r, 3, Counts{"allow to deny": 1}, nil); r.Changed == 1 && r.Examples[0].Index != denied {
		t.Errorf("got event %d denied, want %d", r.Examples[0].Index, denied)
	}

	// Without the first call's amount, the total is unknown until its window has passed.
	lines := strings.SplitAfter(l.arguments.String(), "\n")
	l.arguments = *bytes.NewBufferString(lines[0] + strings.Join(lines[2:], ""))
	want(t, l.replay(t, true, Options{From: from, Draft: draft}), 3, nil, Counts{string(UnknownTotal): 2})
}

func TestEndedRequestsReturnTheirAmounts(t *testing.T) {
	const id = 7
	granted := &entry{Leaf: &verify.Leaf{Kind: kind.Granted}, body: canon.MustMarshal(kind.Grant{Request: id})}
	withdrawn := &entry{Leaf: &verify.Leaf{Kind: kind.Withdraw}, body: canon.MustMarshal(kind.RefBody{Request: id})}
	lapsed := &entry{Leaf: &verify.Leaf{Kind: kind.Lapsed}, body: canon.MustMarshal(kind.Resolution{Request: id})}
	for name, tc := range map[string]struct {
		events []*entry
		want   int64
	}{
		"a vote is withdrawn":      {[]*entry{withdrawn}, 5},
		"an approval is withdrawn": {[]*entry{granted, withdrawn}, 0},
		"lapsed":                   {[]*entry{withdrawn, granted, lapsed}, 0},
	} {
		totals, s := newTotals(""), share{amount: 5, end: 1}
		totals.count(&call{entry: &entry{Leaf: &verify.Leaf{Index: id}}}, []share{s}, true)
		for _, e := range tc.events {
			totals.follow(e)
		}
		if got := totals.counters[s.counter][s.end]; got != tc.want {
			t.Errorf("%s: got the total %d, want %d", name, got, tc.want)
		}
	}
}

func TestPersonalAccountsFollowTheirRule(t *testing.T) {
	l := newTestLog()
	d := newDirectory(l.tenant.ID)
	for _, team := range []nhi.ID{l.NewID(), l.NewID()} {
		l.event(meterkind.Account, meterkind.AccountBody{ID: team, Type: "team"}, nil)
		l.event(access.Rules, access.RulesBody{Rules: []access.Rule{{Group: "engineers", Account: team, Actions: []string{"*"}}}}, nil)
		l.event(access.Token, access.TokenBody{Human: l.human, Agent: l.agent.ID}, nil)
		for _, e := range l.tenant.Leaves {
			d.follow(must(newEntry(must(verify.DecodeLeaf(e.Leaf)), e.Payload)))
		}
		if got, exact, _ := d.ancestors(l.account); !exact || !cmp.Equal(got, []nhi.ID{team, l.tenant.ID}) {
			t.Errorf("got the ancestors %v, exact: %t, want %s and the tenant", got, exact, team)
		}
	}
}

func TestChangedFilesAreRefused(t *testing.T) {
	l := newTestLog()
	l.publish(&kind.PublishBody{Hard: noRm})
	l.bash("ls <a", nil)
	l.bash("rm x", nil)
	path, trust := l.export(t)
	text := l.arguments.String()
	lines := strings.SplitAfter(text, "\n")
	for name, tc := range map[string]struct{ text, want string }{
		"saved on Windows": {"\ufeff" + strings.NewReplacer("\n", "\r\n", "<", `\u003c`, `":`, `": `).Replace(text), ""},
		"changed":          {strings.Replace(text, "rm x", "ls x", 1), "event 4 do not match their digest"},
		"cut off":          {text[:len(text)-5], "after event 3 is cut off"},
		"reordered":        {lines[0] + lines[2] + lines[1], "must be in log order"},
		"no header":        {lines[1], "does not start with the header"},
		"newer":            {strings.Replace(text, "/v1", "/v2", 1), verify.ErrNewerVersion.Error()},
		"another tenant":   {strings.Replace(text, l.tenant.ID.String(), l.human.String(), 1), "belongs to tenant"},
	} {
		r, err := FromExport(t.Context(), path, trust, strings.NewReader(tc.text), Options{})
		if tc.want == "" && (err != nil || r.Undecidable > 0) || tc.want != "" && (!errors.Is(err, ErrArguments) || !strings.Contains(err.Error(), tc.want)) {
			t.Errorf("%s: got %+v and %v, want the error %q", name, r, err, tc.want)
		}
	}
	must(0, os.WriteFile(path, bytes.Replace(must(os.ReadFile(path)), []byte(`"rm"`), []byte(`"ls"`), 1), 0o600))
	if _, err := FromExport(t.Context(), path, trust, strings.NewReader(text), Options{}); !errors.As(err, new(*verify.Failure)) {
		t.Errorf("a changed policy: got %v, want a verification failure", err)
	}
}

func FuzzArguments(f *testing.F) {
	l := newTestLog()
	last := l.tenant.Leaves[:l.bash("ls", nil)+1]
	f.Add(l.arguments.String())
	f.Add(l.arguments.String() + `{"index":9,"salt":"x","arguments":[]}`)
	f.Fuzz(func(t *testing.T, text string) {
		a, err := readArguments(strings.NewReader(text), l.tenant.ID)
		for _, leaf := range last {
			e := must(newEntry(must(verify.DecodeLeaf(leaf.Leaf)), leaf.Payload))
			if err == nil {
				err = a.attach(e)
			}
			if err == nil && e.arguments != nil && string(e.arguments) != `{"command":"ls"}` {
				t.Errorf("got the arguments %s accepted", e.arguments)
			}
		}
	})
}

func TestOpenRequestMayHaveBeenVoid(t *testing.T) {
	v := must(compile(policy.Bundle(&kind.PublishBody{
		Hard:   permit + `@id("limit") forbid (principal, action == Action::"pay", resource) when { context.totals.paid > 10 };`,
		Totals: must(policy.EncodeTotals("- {name: paid, operations: [pay], amount: amount, scope: tenant, window: 1h}")),
	})))
	c := &call{entry: &entry{Leaf: &verify.Leaf{Index: 5}}, principal: &principal{}}
	read := func(totals *totals) (a answer) {
		totals.read(v, c, &authz.Request{Action: "pay", Context: map[string]authz.Value{"amount": authz.Long(6)}}, &a)
		return a
	}
	for name, test := range map[string]struct {
		open  bool
		event verify.Leaf
		want  Reason
	}{
		"level 7":        {true, verify.Leaf{Index: 4, Kind: setuprun.Kind}, UnknownTotal},
		"claimed":        {false, verify.Leaf{Index: 4, Kind: setuprun.Kind}, ""},
		"level 7 later":  {true, verify.Leaf{Index: 6, Kind: setuprun.Kind}, ""},
		"an older level": {true, verify.Leaf{Index: 4, Kind: kind.SetTeam}, ""},
	} {
		d := must(newDecider(Options{}, newDirectory(nhi.ID{}), "UTC"))
		test.event.Outcome.Code = verify.OutcomeAccepted
		if err := d.add(&entry{Leaf: &test.event}); err != nil {
			t.Fatal(err)
		}
		d.totals.count(c, read(d.totals).shares, test.open)
		if got := read(d.totals).doubt; got != test.want {
			t.Errorf("%s: got the doubt %q, want %q", name, got, test.want)
		}
	}
}
