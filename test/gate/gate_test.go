package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/creto-systems/creto/test/lane"
)

func tree(files map[string]string) fstest.MapFS {
	fsys := fstest.MapFS{}
	for name, text := range files {
		fsys[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return fsys
}

func TestEveryTestGetsOneLaneAndBuild(t *testing.T) {
	files := tree(map[string]string{
		"consensus/a_test.go": `package a
			func TestMain(m *testing.M) {}
			func Testify() {}
			func TestUnit(t *testing.T) { lane.Program(t, "sh") }
			func TestBinary(t *testing.T) { lane.E2E(t) }
			func TestMount(t *testing.T) { lane.System(t); lane.Race(t) }
			func FuzzParse(f *testing.F) {}
			func ExampleCompiled() {}
			func ExampleRun() {
				// Output: 1
			}`,
		"c/c_test.go":          "package c; func TestPlain(t *testing.T) {}; func TestServer(t *testing.T) { lane.Integration(t) }",
		"c/c_plan9_test.go":    "package c; func TestOtherOS(t *testing.T) {}",
		"c/hsm_test.go":        "//go:build pkcs11 && cgo\n\npackage c; func TestHSM(t *testing.T) { lane.System(t) }; func TestURI(t *testing.T) {}",
		"c/off_test.go":        "//go:build !cgo\n\npackage c; func TestOff(t *testing.T) {}",
		"c/testdata/x_test.go": "not Go",
		"m/go.mod":             "module m",
		"m/b/b_test.go":        "package b; func TestFlood(t *testing.T) { lane.Volume(t) }",
	})
	// A star marks the race build.
	for mode, want := range map[raceMode]string{
		raceOff: "TestPlain:unit TestServer:integration TestHSM:system* TestOff:unit " +
			"TestUnit:unit TestBinary:e2e TestMount:system FuzzParse:unit ExampleRun:unit TestFlood:volume",
		raceListed: "TestPlain:unit TestServer:integration* TestHSM:system* TestURI:unit* TestOff:unit " +
			"TestUnit:unit* TestBinary:e2e TestMount:system* FuzzParse:unit* ExampleRun:unit* TestFlood:volume",
		raceAll: "TestPlain:unit* TestServer:integration* TestHSM:system* TestURI:unit* TestOff:unit " +
			"TestUnit:unit* TestBinary:e2e TestMount:system* FuzzParse:unit* ExampleRun:unit* TestFlood:volume",
	} {
		tests, err := findTests(files, mode)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, test := range tests {
			got = append(got, test.name+":"+test.lane+map[bool]string{true: "*"}[test.race])
		}
		if got := strings.Join(got, " "); got != want {
			t.Errorf("RACE=%s:\ngot  %s\nwant %s", mode, got, want)
		}
		if last := tests[len(tests)-1]; last.module != "m" || last.dir != "m/b" {
			t.Errorf("got module %s and directory %s, want m and m/b", last.module, last.dir)
		}
	}
}

func TestRacePackagesHaveTests(t *testing.T) {
	for _, dir := range racePackages {
		if files, _ := filepath.Glob(filepath.Join("..", "..", dir, "*_test.go")); len(files) == 0 {
			t.Errorf("racePackages lists %s, which has no tests", dir)
		}
	}
}

func TestCostsAreSummedAndRanked(t *testing.T) {
	got := costs{
		{lane: "unit", dir: "a", name: "TestSmall", cpu: time.Second},
		{lane: "e2e", dir: "b", name: "TestLarge", cpu: 9 * time.Second},
		{lane: "unit", dir: "a", name: "TestMedium", race: true, cpu: 4 * time.Second},
	}.summary()
	want := "== CPU seconds by lane 9 e2e 5 unit == CPU seconds by build 10 plain 4 race " +
		"== most expensive packages 9 b 5 a == most expensive tests 9 b TestLarge 4 a TestMedium 1 a TestSmall"
	if got := strings.Join(strings.Fields(got), " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestTwoLanesAreRejected(t *testing.T) {
	_, err := findTests(tree(map[string]string{
		"a_test.go": "package a; func TestBoth(t *testing.T) { lane.E2E(t); lane.Long(t) }",
	}), raceOff)
	if err == nil || !strings.Contains(err.Error(), "a_test.go: TestBoth declares two lanes") {
		t.Errorf("got %v, want an error that names the test", err)
	}
}

func TestInputsApplyToTheirFileOrPackage(t *testing.T) {
	tests, err := findTests(tree(map[string]string{
		"p/a_test.go": `package p; func TestA(t *testing.T) { lane.Reads(t, "a", "b") }; func TestSameFile(t *testing.T) {}`,
		"p/b_test.go": `package p; func TestOtherFile(t *testing.T) {}`,
		"p/c_test.go": `package p; var _ = lane.PackageReads("c")`,
		"q/a_test.go": `package q; func TestOtherPackage(t *testing.T) {}`,
	}), raceOff)
	var got []string
	for _, test := range tests {
		got = append(got, fmt.Sprint(test.name, test.inputs))
	}
	want := []string{"TestA[a b c]", "TestSameFile[a b c]", "TestOtherFile[c]", "TestOtherPackage[]"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestComputedInputIsRejected(t *testing.T) {
	_, err := findTests(tree(map[string]string{"a_test.go": "package a; func TestA(t *testing.T) { lane.Reads(t, page) }"}), raceOff)
	if want := "a_test.go: the input page must be a string literal"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

const header = `package p; import ("os"; "testing"; "m/lane")` + "\n"

// inModule changes to a new module with the files and package lane. It returns a runner and its log.
func inModule(t *testing.T, files map[string]string) (*runner, *strings.Builder) {
	t.Helper()
	source, err := os.ReadFile("../lane/lane.go")
	if err != nil {
		t.Fatal(err)
	}
	files["go.mod"], files["lane/lane.go"] = "module m\ngo 1.27\n", string(source)
	t.Chdir(t.TempDir())
	t.Setenv(lane.RequireAllEnv, "")
	t.Setenv("MAKEFLAGS", "")
	if err := os.CopyFS(".", tree(files)); err != nil {
		t.Fatal(err)
	}
	tests, err := findTests(tree(files), raceOff)
	if err != nil {
		t.Fatal(err)
	}
	log := new(strings.Builder)
	return &runner{options: options{jobs: 2}, all: tests, out: t.TempDir(), cache: t.TempDir(), log: log}, log
}

func TestRunReportsEveryOutcome(t *testing.T) {
	lane.E2E(t)
	r, log := inModule(t, map[string]string{
		"a/p/p_test.go": header + `
			func TestPass(t *testing.T) { lane.E2E(t); t.Log("noise") }
			func TestFail(t *testing.T) { lane.E2E(t); t.Error("wrong total") }
			func TestExit(t *testing.T) { lane.E2E(t); os.Exit(3) }
			func TestHidden(t *testing.T) { lane.E2E(t); func() { lane.System(t) }() }
			func TestSkip(t *testing.T) {
				lane.E2E(t)
				t.Run("optional", func(t *testing.T) { lane.Program(t, "no-such-tool") })
				t.Setenv(lane.RequireAllEnv, "1")
				t.Run("required", func(t *testing.T) { lane.Program(t, "no-such-tool") })
			}`,
		"b/p/p_test.go": header + `
			func TestMain(m *testing.M) { m.Run(); os.Exit(1) }
			func TestLeak(t *testing.T) { lane.E2E(t) }`,
		"broken/p_test.go": header + `func TestBroken(t *testing.T) { lane.E2E(t); undefined() }`,
	})
	r.keepGoing = true
	rep, err := r.run(r.all)
	if err != nil {
		t.Fatal(err, log.String())
	}
	got := log.String() + rep.summary()
	for _, want := range []string{
		"total: 2 passed, 7 failed, 1 skipped",
		"FAIL a/p TestFail", "wrong total",
		"FAIL a/p TestExit",
		"FAIL a/p TestHidden", "declare the lane once",
		"SKIP a/p TestSkip/optional: p_test.go:9: no-such-tool is not installed",
		"FAIL a/p TestSkip/required",
		"FAIL b/p TestMain",
		"FAIL broken (package): does not compile",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("output lacks %q:\n%s", want, got)
		}
	}
	if summary := rep.summary(); !strings.Contains(summary, "wrong total") {
		t.Errorf("the summary lacks failure messages:\n%s", summary)
	}
	if strings.Contains(got, "noise") {
		t.Errorf("output includes the log of a passing test:\n%s", got)
	}
	wantFailures(t, r, nil, "TestExit", "TestFail", "TestHidden", "TestSkip", "TestLeak", "TestBroken")
}

func TestTestsCanBeInterrupted(t *testing.T) {
	lane.E2E(t)
	// A child inherits an ignored signal, but not a handled one. This process may have been started
	// in the background, where the shell makes it ignore interrupts.
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt)
	defer signal.Stop(interrupts)

	r, log := inModule(t, map[string]string{"p/p_test.go": `package p; import ("os"; "os/signal"; "testing")
		func TestSignal(t *testing.T) {
			if signal.Ignored(os.Interrupt) { t.Error("the test ignores Ctrl-C") }
		}`})
	wantTotal(t, r, log, "total: 1 passed, 0 failed")
}

func TestTruncatedBinaryIsLinkedAgain(t *testing.T) {
	lane.E2E(t)
	r, log := inModule(t, map[string]string{"p/p_test.go": header + `func TestPass(t *testing.T) { lane.E2E(t); os.Getpid() }`})
	binaries, err := r.compile(r.all)
	if err != nil {
		t.Fatal(err, log.String())
	}
	if err := os.Truncate(binaries[r.all[0].target], 64<<10); err != nil {
		t.Fatal(err)
	}
	wantTotal(t, r, log, "total: 0 passed, 1 failed")
	wantTotal(t, r, log, "total: 1 passed, 0 failed")
}

func TestProgressNamesSkipsAndTheFirstRun(t *testing.T) {
	lane.E2E(t)
	r, log := inModule(t, map[string]string{"p/p_test.go": header + `func TestSkip(t *testing.T) { lane.E2E(t); t.Skip(os.Getpid()) }`})
	for range 2 {
		wantTotal(t, r, log, "total: 0 passed, 0 failed, 1 skipped")
	}
	for text, want := range map[string]int{firstRunNotice: 1, "\nskip ": 2, "\nok ": 0} {
		if got := strings.Count(log.String(), text); got != want {
			t.Errorf("got %q %d times, want %d:\n%s", text, got, want, log)
		}
	}
}

// wantTotal runs all tests and checks the summary's total.
func wantTotal(t *testing.T, r *runner, log *strings.Builder, want string) {
	t.Helper()
	rep, err := r.run(r.all)
	if err != nil {
		t.Fatal(err, log.String())
	}
	if got := rep.summary(); !strings.Contains(got, want) {
		t.Errorf("the summary lacks %q:\n%s%s", want, log, got)
	}
}

// wantFailures checks what `make test-failed` would repeat.
func wantFailures(t *testing.T, r *runner, checks []string, tests ...string) {
	t.Helper()
	last, err := readFailures(r.out)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, test := range last.among(slices.Clone(r.all)) {
		got = append(got, test.fullName())
	}
	slices.Sort(got)
	slices.Sort(tests)
	if !slices.Equal(got, tests) || !slices.Equal(last.Checks, checks) {
		t.Errorf("got failed checks %v and tests %v, want %v and %v", last.Checks, got, checks, tests)
	}
}

func TestFailedCheckOrCompilationStopsTheRun(t *testing.T) {
	lane.E2E(t)
	lane.Program(t, "make")
	r, log := inModule(t, map[string]string{
		"Makefile":         "bad:\n\tfalse\ngood:\n\ttrue\n",
		"a/p_test.go":      header + `func TestPass(t *testing.T) { lane.E2E(t); os.Getpid() }`,
		"broken/p_test.go": header + `func TestBroken(t *testing.T) { lane.E2E(t); undefined() }`,
	})
	run := func(want string, checks ...string) {
		t.Helper()
		r.checks, r.failures = checks, failures{}
		rep, err := r.run(r.all)
		if err != nil {
			t.Fatal(err, log)
		}
		if got, _ := rep.totals(""); got != want || rep.stopped == r.keepGoing {
			t.Errorf("checks %v: got %s, stopped %t, want %s\n%s", checks, got, rep.stopped, want, log)
		}
	}
	run("0 passed, 1 failed, 0 skipped", "bad", "good")
	wantFailures(t, r, []string{"bad"})
	run("1 passed, 1 failed, 0 skipped", "good")
	wantFailures(t, r, nil, "TestBroken")
	r.keepGoing = true
	run("2 passed, 2 failed, 0 skipped", "bad", "good")
	wantFailures(t, r, []string{"bad"}, "TestBroken")
}

func TestScriptsAreSelectedAndRepeatedOneByOne(t *testing.T) {
	lane.E2E(t)
	t.Setenv("USER_HOME", os.Getenv("HOME"))
	r, log := inModule(t, map[string]string{
		"cmd/creto/testdata/good.txt": "", "cmd/creto/testdata/bad.txt": "",
		"cmd/creto/p_test.go": header + `func TestScripts(t *testing.T) {
			lane.E2E(t)
			t.Run("good", func(t *testing.T) {
				if os.Getenv("HOME") == os.Getenv("USER_HOME") { t.Error("the test has the user's HOME") }
			})
			t.Run("bad", func(t *testing.T) { t.Fail() })
			t.Run("unlisted", func(t *testing.T) { t.Skip("reached") })
		}`,
	})
	rep, err := r.run(r.all)
	if err != nil || !strings.Contains(rep.summary(), "TestScripts/unlisted") {
		t.Fatalf("got %v, want every subtest to run\n%s", err, log)
	}
	wantFailures(t, r, nil, "TestScripts/bad")

	r.failures = failures{}
	rep, err = r.run(slices.DeleteFunc(slices.Clone(r.all), func(t test) bool { return t.subtest != "good" }))
	if err != nil {
		t.Fatal(err, log)
	}
	if got, _ := rep.totals(""); got != "1 passed, 0 failed, 0 skipped" {
		t.Errorf("got %s, want only one script to run\n%s", got, log)
	}
	wantFailures(t, r, nil)
}

func TestQueueStartsTheLongestBatchFirst(t *testing.T) {
	p := target{".", "p", false}
	var got []string
	for _, b := range queue([]test{
		{target: p, name: "TestA", lane: "unit"}, {target: p, name: "TestShort", lane: "e2e"},
		{target: p, name: "TestNew", lane: "e2e"}, {target: p, name: "TestB", lane: "unit"},
	}, durations{"p TestA": 20, "p TestB": 20, "p TestShort": 1}) {
		got = append(got, fmt.Sprint(b[0].name, "×", len(b)))
	}
	if want := []string{"TestA×2", "TestNew×1", "TestShort×1"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestSummaryRepeatsBoundedFailureMessages(t *testing.T) {
	var stream bytes.Buffer
	emit := func(action, test, output string) {
		if err := json.NewEncoder(&stream).Encode(event{Action: action, Test: test, Output: output}); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 20 {
		name := fmt.Sprint("TestNoisy", i)
		emit("output", name, "first line")
		for j := range 100 {
			emit("output", name, strings.Repeat("x", 1000))
			if j == 50 {
				emit("output", name, "    a_test.go:7: the cause")
			}
		}
		emit("output", name, "last line")
		emit(failed, name, "")
		if i == 0 {
			emit("output", "TestOther/Limit", "got 60 processes")
			emit(failed, "TestOther/Limit", "")
		}
	}
	summary := func(names ...string) string {
		results, _ := parseEvents("p", names, stream.Bytes(), nil)
		stream.Reset()
		return (&report{results: results}).summary()
	}
	got := summary()
	if len(got) > 16<<10 {
		t.Errorf("got a summary of %d bytes, want at most 16 KiB", len(got))
	}
	emit("output", "TestHung/Sub", "panic: test timed out")
	got += summary("TestHung")
	for _, want := range []string{
		"got 60 processes", "first line", "[48 lines omitted]", "the cause", "[46 lines omitted]", "last line", "16 more failed tests", "panic: test timed out",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the summary lacks %q:\n%s", want, got)
		}
	}
}

func TestSummaryKeepsAFailureBeforeTheLogsOfManyServers(t *testing.T) {
	output := slices.Repeat([]string{"a_test.go:1: a step"}, 10)
	output = append(output, "a_test.go:2: the run has ended:", "the error message")
	for range 8 {
		output = append(output, "a_test.go:3: end of a log:")
		output = append(output, slices.Repeat([]string{"time=now level=INFO msg=ready"}, 20)...)
	}
	got := (&report{results: []result{{name: "TestA", outcome: failed, output: output}}}).summary()
	if !strings.Contains(got, "the error message") {
		t.Errorf("the summary lacks the failure:\n%s", got)
	}
}

func TestOnlyACrashOfTheRaceDetectorIsRepeated(t *testing.T) {
	const crash = "ThreadSanitizer: CHECK failed: tsan_rtl.cpp:346\n"
	for output, want := range map[string]bool{
		crash:                          true,
		"WARNING: DATA RACE\n" + crash: false,
		"--- FAIL: TestVote\n" + crash: false,
		"panic: test timed out\n":      false,
	} {
		if got := detectorCrashed(output); got != want {
			t.Errorf("%q: got %t, want %t", output, got, want)
		}
	}
}
