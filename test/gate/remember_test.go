package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/lane"
)

// rerun runs the tests, and checks which of them ran instead of being remembered.
func rerun(t *testing.T, r *runner, log *strings.Builder, when, want string) *report {
	t.Helper()
	log.Reset()
	r.failures = failures{}
	rep, err := r.run(slices.Clone(r.all))
	if err != nil {
		t.Fatal(err, log)
	}
	var ran []string
	for _, test := range r.all {
		isRemembered := slices.ContainsFunc(rep.results, func(res result) bool {
			return res.name == test.fullName() && res.outcome == remembered
		})
		if !isRemembered {
			ran = append(ran, test.fullName())
		}
	}
	if got := strings.Join(ran, " "); got != want {
		t.Errorf("%s: got %q to run, want %q\n%s", when, got, want, log)
	}
	return rep
}

// write creates or replaces a file.
func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestAChangedInputRunsItsTestsAgain(t *testing.T) {
	lane.E2E(t)
	lane.Program(t, "sh")
	const plain = header + `func TestPlain(t *testing.T) { lane.Integration(t); os.Getpid() }`
	r, log := inModule(t, map[string]string{
		"a/p_test.go": plain,
		"b/p_test.go": `package p; import ("os"; "os/exec"; "testing"; "m/lane")
			func TestRead(t *testing.T) { lane.Integration(t); t.Chdir(".."); os.ReadFile("docs/page.md") }
			func TestList(t *testing.T) { lane.Integration(t); os.ReadDir("../docs") }
			func TestStat(t *testing.T) { lane.Integration(t); os.Stat("../docs/new.md") }
			func TestVariable(t *testing.T) { lane.Integration(t); os.Getenv("COLUMNS") }
			func TestShell(t *testing.T) { lane.Integration(t); exec.Command("sh", "-c", "true").Run() }`,
		"test/python/p_test.go": header + `func TestPython(t *testing.T) { lane.E2E(t); lane.Reads(t, "sdk/python"); os.Getpid() }`,
		"docs/page.md":          "first",
	})
	r.remember = true
	const all = "TestPlain TestRead TestList TestStat TestVariable TestShell TestPython"

	rerun(t, r, log, "at first", all)
	summary := rerun(t, r, log, "without a change", "").summary()
	if !strings.HasSuffix(summary, "total: 0 passed, 0 failed, 0 skipped, 7 remembered\n") {
		t.Errorf("the summary does not count the tests as remembered:\n%s", summary)
	}
	for _, edit := range []struct{ file, text, want string }{
		{"a/p_test.go", plain + "\nfunc init() { os.Getuid() }", "TestPlain"},
		{"a/testdata/input.txt", "", "TestPlain"},
		{"docs/page.md", "second", "TestRead"},
		{"docs/new.md", "", "TestList TestStat"},
		{"bin/creto", "a new build", "TestPython"},
		{"sdk/python/tests/test_client.py", "", "TestPython"}, // the test declares it
		{"tool/main.go", "package main", "TestShell TestPython"},
		{"scripts/unknown.sh", "", all}, // TestMain could read it
		{"c/testdata/package-lock.json", "", all},
	} {
		write(t, edit.file, edit.text)
		rerun(t, r, log, "after writing "+edit.file, edit.want)
	}
	t.Setenv("COLUMNS", "17")
	rerun(t, r, log, "in another terminal", "TestVariable")
	t.Setenv("READ_BY_A_CHILD_PROCESS", "1")
	rerun(t, r, log, "with another variable", all)

	r.pattern = regexp.MustCompile("Test")
	rerun(t, r, log, "selected by name", all)
	r.pattern = nil

	var old pass
	if err := readJSON(passFile(r.out, r.all[0]), &old); err != nil {
		t.Fatal(err)
	}
	old.Time = old.Time.Add(-maxPassAge - time.Minute)
	if err := writeJSON(passFile(r.out, r.all[0]), old); err != nil {
		t.Fatal(err)
	}
	write(t, passFile(r.out, r.all[1]), "{")
	rerun(t, r, log, "with an old record and a damaged one", "TestPlain TestRead")

	r.remember, r.memory = false, nil
	rerun(t, r, log, "in CI", all)
}

func TestOnlyWholePassesAreRemembered(t *testing.T) {
	lane.E2E(t)
	outage := filepath.Join(t.TempDir(), "outage") // not an input, because it is temporary
	t.Setenv("OUTAGE", outage)
	r, log := inModule(t, map[string]string{
		"a/p_test.go": header + `
			func TestPass(t *testing.T) { lane.Long(t); t.Run("part", func(*testing.T) {}) }
			func TestFlaky(t *testing.T) { lane.Long(t); if _, err := os.Stat(os.Getenv("OUTAGE")); err == nil { t.Fail() } }
			func TestFail(t *testing.T) { lane.Long(t); t.Fail() }
			func TestSkip(t *testing.T) { lane.Long(t); t.Skip() }
			func TestPartial(t *testing.T) { lane.Long(t); t.Run("part", func(t *testing.T) { t.Skip() }) }
			func TestEdited(t *testing.T) { lane.Long(t); os.WriteFile("../notes.md", nil, 0o600) }`,
		"b/p_test.go": header + `
			func TestMain(m *testing.M) { m.Run(); os.Exit(1) }
			func TestLeak(t *testing.T) { lane.Long(t) }`,
	})
	r.remember = true
	const never = "TestFail TestSkip TestPartial TestEdited TestLeak"

	rerun(t, r, log, "at first", "TestPass TestFlaky "+never)
	rerun(t, r, log, "without a change", never)

	write(t, outage, "")
	r.pattern = regexp.MustCompile("Test")
	rerun(t, r, log, "selected by name", "TestPass TestFlaky "+never)
	r.pattern = nil
	rerun(t, r, log, "after a failure with the same inputs", "TestFlaky "+never)

	if err := os.Remove(outage); err != nil {
		t.Fatal(err)
	}
	rerun(t, r, log, "after the outage", "TestFlaky "+never)
	write(t, outage, "")
	r.remember, r.memory = false, nil
	rerun(t, r, log, "in CI", "TestPass TestFlaky "+never)
	r.remember = true
	rerun(t, r, log, "after a failure in CI", "TestPass TestFlaky "+never)
}

func TestAnEditedScriptRunsAlone(t *testing.T) {
	lane.E2E(t)
	r, log := inModule(t, map[string]string{
		"cmd/creto/testdata/a.txt": "", "cmd/creto/testdata/b.txt": "",
		"cmd/creto/p_test.go": header + `func TestScripts(t *testing.T) {
			lane.CLI(t)
			for _, name := range []string{"a", "b"} {
				t.Run(name, func(*testing.T) { os.ReadFile("testdata/" + name + ".txt") })
			}
		}`,
	})
	r.remember = true
	rerun(t, r, log, "at first", "TestScripts/a TestScripts/b")
	write(t, "cmd/creto/testdata/b.txt", "exec creto help")
	rerun(t, r, log, "after an edit", "TestScripts/b")
}

func TestCIRemembersNothing(t *testing.T) {
	for value, want := range map[string]bool{"true": true, "1": true, "True": true, "": false, "false": false, "0": false} {
		t.Setenv("CI", value)
		if got := inCI(); got != want {
			t.Errorf("CI=%s: got %t, want %t", value, got, want)
		}
	}
}
