package main

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

func TestOnlyTheLongLaneResumes(t *testing.T) {
	for _, c := range []struct {
		lanes []string
		run   string
		want  bool
	}{
		{[]string{"long"}, "", true},
		{[]string{"long"}, "Soak", false},
		{[]string{"e2e"}, "", false},
		{laneOrder, "", false}, // make test-failed
	} {
		if got := (options{lanes: c.lanes, pattern: regexp.MustCompile(c.run)}).resumes(); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestResumeRepeatsAllButWholePasses(t *testing.T) {
	lane.E2E(t)
	lane.Program(t, "git")
	r, log := inModule(t, map[string]string{
		"a/p_test.go": header + `
			func TestPass(t *testing.T) { lane.Long(t); t.Run("part", func(*testing.T) { os.Getpid() }) }
			func TestFail(t *testing.T) { lane.Long(t); t.Fail() }
			func TestSkip(t *testing.T) { lane.Long(t); t.Skip() }
			func TestPartial(t *testing.T) { lane.Long(t); t.Run("part", func(t *testing.T) { t.Skip() }) }`,
		"b/p_test.go": header + `
			func TestMain(m *testing.M) { m.Run(); os.Exit(1) }
			func TestLeak(t *testing.T) { lane.Long(t) }`,
	})
	commit := func() {
		t.Helper()
		const script = "git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm test"
		if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
			t.Fatalf("commit: %v\n%s", err, out)
		}
	}
	wantLeft := func(when, want string) {
		t.Helper()
		left, err := r.resume(slices.Clone(r.all))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, test := range left {
			got = append(got, test.name)
		}
		if got := strings.Join(got, " "); got != want {
			t.Errorf("%s: got %s, want %s\n%s", when, got, want, log)
		}
	}
	const all = "TestPass TestFail TestSkip TestPartial TestLeak"

	commit()
	wantLeft("before the first run", all)
	if _, err := r.run(r.all); err != nil {
		t.Fatal(err, log)
	}
	wantLeft("after the first run", "TestFail TestSkip TestPartial TestLeak")

	r.all[0].race = true
	wantLeft("with the race detector", all)
	r.all[0].race = false

	if err := os.WriteFile("new.txt", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wantLeft("with an uncommitted file", all)
	commit()
	wantLeft("at the next commit", all)
}
