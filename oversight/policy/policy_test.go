package policy

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func starter(t testing.TB, name string) (*Policy, []byte) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), name)
	if err := WriteStarter(name, dir); err != nil {
		t.Fatal(err)
	}
	if err := WriteStarter(name, dir); !errors.Is(err, fs.ErrExist) {
		t.Errorf("second write: got %v, want %v", err, fs.ErrExist)
	}
	s, err := ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	b, err := s.Body(PlaceholderID)
	if err != nil {
		t.Fatal(err)
	}
	p, err := Compile(b)
	if err != nil {
		t.Fatal(err)
	}
	tests, err := os.ReadFile(filepath.Join(dir, TestsFile))
	if err != nil {
		t.Fatal(err)
	}
	return p, tests
}

func TestStarters(t *testing.T) {
	if d := cmp.Diff([]string{"coding-agents", "engineering", "mcp", "payments", "production"}, Starters()); d != "" {
		t.Errorf("starters (-want +got):\n%s", d)
	}
	for _, name := range Starters() {
		p, tests := starter(t, name)
		results, err := p.Test(tests)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		for _, r := range results {
			if r.Failure != nil {
				t.Errorf("%s: %s: %v", name, r.Name, r.Failure)
			}
		}
	}
}

func TestFailuresNameTheirLine(t *testing.T) {
	p, _ := starter(t, "payments")
	const head = "tests:\n- operation: pay\n  resource: x\n"
	for text, want := range map[string]string{
		"  parameters: {amount: 1, currency: EUR}\n  expect: deny":                       "line 5: tests[0].expect is \"deny\": got allow",
		"  parameters: {currency: EUR}\n  expect: deny":                                  "does not have the attribute `amount`",
		"  parameters: {amount: 20000, currency: EUR}\n  expect: approval\n  chains: []": "line 6: tests[0].chains: got [manager], want []",
		"  parameters: {amount: 0, currency: EUR}\n  expect: deny\n  rules: [x]":         "line 6: tests[0].rules: got [positive-amounts]",
		"  parameters: {amount: 1.5}\n  expect: deny":                                    "expected comparable value",
		"  expect: denied":               "line 4: ",
		"  expects: deny":                "line 4: ",
		"  expect: deny\n  principal: x": "line 5: ",
		"  expect: deny\n  type: robot":  "line 5: ",
		"":                               "line 2: tests[0].expect",
	} {
		results, err := p.Test([]byte(head + text))
		if err == nil {
			err = results[0].Failure
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
	if _, err := p.Test([]byte("tests: []")); err == nil {
		t.Error("a file without tests passed")
	}
}

func TestExpandReplacesAbsentAndExcludesRequesters(t *testing.T) {
	owner, away, substitute, member, suspended := nhi.ID{1}, nhi.ID{2}, nhi.ID{3}, nhi.ID{4}, nhi.ID{5}
	d := directory{requesters: []nhi.ID{owner}, now: 10, humans: map[nhi.ID]*cretov1.Approver{
		away:      {Status: "active", AwayUntilNs: 11, Substitute: substitute.String()},
		member:    {Status: "active", ClaimedGroups: []string{"finance"}},
		suspended: {Status: "suspended", Groups: []string{"finance"}},
	}}
	s := Asked{Step: kind.Step{Eligible: []nhi.ID{owner, away}, Groups: []string{"finance"}}}
	d.expand(&s)
	want := Asked{
		Step:     kind.Step{Eligible: []nhi.ID{substitute, member}, Groups: s.Groups},
		Excluded: map[nhi.ID]string{owner: "in the delegation chain", away: "away", suspended: "suspended"},
	}
	if d := cmp.Diff(want, s); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

func FuzzTest(f *testing.F) {
	p, tests := starter(f, "payments")
	f.Add(tests)
	f.Add([]byte(`{"tests": [{"operation": "a", "resource": "b", "type": "human", "expect": "allow"}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if results, err := p.Test(text); err == nil && len(results) == 0 {
			t.Error("got neither results nor an error")
		}
	})
}
