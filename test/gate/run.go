package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/creto-systems/creto/test/lane"
)

// runner runs static checks and tests.
type runner struct {
	options
	prepare []string // make targets that the tests need
	all     []test   // selected or not
	out     string   // absolute path of the directory for binaries and reports
	cache   string   // absolute path of the directory that checkouts share
	log     io.Writer

	remember bool // leave out tests that passed with the same inputs, and record new passes

	goEnv    map[string]string // the go command's directories
	failures failures
	memory   *memory // nil unless the run remembers
}

// batch is the tests that one process runs. They have the same binary and lane.
type batch []test

func (r *runner) run(tests []test) (*report, error) {
	env, err := exec.Command("go", "env", "-json", "GOCACHE", "GOMODCACHE", "GOPATH", "GOENV").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	if err := json.Unmarshal(env, &r.goEnv); err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	if _, err := os.Stat(filepath.Join(r.out, "binaries")); err != nil {
		fmt.Fprint(r.log, firstRunNotice)
	}

	rep := &report{}
	stop := func() (*report, error) {
		rep.stopped = true
		return rep, r.saveFailures()
	}
	start := time.Now()
	for _, check := range r.checks {
		if !r.make(rep, check) && !r.keepGoing {
			return stop()
		}
	}
	if len(r.prepare) > 0 && !r.make(rep, r.prepare...) && !r.keepGoing {
		return stop()
	}
	rep.makeTime = time.Since(start)

	start = time.Now()
	test2json := filepath.Join(r.out, "binaries", "test2json")
	if err := r.goCommand(".", "build", "-o", test2json, "cmd/test2json").Run(); err != nil {
		return nil, fmt.Errorf("build test2json: %w", err)
	}
	binaries, err := r.compile(tests)
	if err != nil {
		return nil, err
	}
	rep.compileTime = time.Since(start)
	tests, broken := withoutBinary(tests, binaries)
	for _, b := range broken {
		res := []result{{lane: b[0].lane, dir: b[0].dir, name: "(package)", outcome: failed, reason: "does not compile"}}
		rep.results = append(rep.results, res...)
		r.failures.add(b, res)
	}
	if len(broken) > 0 && !r.keepGoing {
		return stop()
	}

	start = time.Now()
	if tests, err = r.recall(rep, tests, binaries); err != nil {
		return nil, err
	}
	if err := forget(r.out, tests); err != nil {
		return nil, err
	}
	if late := latePrerequisites(tests); len(late) > 0 && !r.make(rep, late...) && !r.keepGoing {
		return stop()
	}
	rep.makeTime += time.Since(start)

	start = time.Now()
	times := readDurations(r.cache)
	// Tests of a serial lane measure time, so they run alone.
	var parallel, serial []batch
	for _, b := range queue(tests, times) {
		if lanes[b[0].lane].serial {
			serial = append(serial, b)
		} else {
			parallel = append(parallel, b)
		}
	}
	r.runQueue(rep, parallel, r.jobs, test2json, binaries)
	r.runQueue(rep, serial, 1, test2json, binaries)
	rep.runTime = time.Since(start)
	removeCrashed(rep.results, binaries)
	// No later run can use the bytecode of Python files in temporary directories.
	_ = os.RemoveAll(filepath.Join(r.out, "pycache", os.TempDir()))
	if err := times.save(r.cache, rep.results); err != nil {
		fmt.Fprintln(r.log, "save test durations:", err)
	}
	return rep, r.saveFailures()
}

func (r *runner) saveFailures() error {
	return writeJSON(filepath.Join(r.out, failuresFile), r.failures)
}

// queue divides the tests into batches, longest first. Short tests then fill the cores while the
// long ones wait, and no long test is left running alone at the end.
func queue(tests []test, times durations) []batch {
	type key struct {
		target
		lane, parent string
	}
	var batches []batch
	open := map[key]int{} // index of the batch that takes more tests
	for _, t := range tests {
		k, limit := key{target: t.target, lane: t.lane}, lanes[t.lane].batch
		if t.subtest != "" { // subtests share what their parent starts
			k.parent, limit = t.name, len(tests)
		}
		i, ok := open[k]
		if !ok || len(batches[i]) == limit {
			i = len(batches)
			open[k], batches = i, append(batches, nil)
		}
		batches[i] = append(batches[i], t)
	}
	seconds := func(b batch) (sum float64) {
		for _, t := range b {
			sum += times.of(t)
		}
		return sum
	}
	slices.SortStableFunc(batches, func(a, b batch) int { return cmp.Compare(seconds(b), seconds(a)) })
	return batches
}

func (r *runner) runQueue(rep *report, batches []batch, jobs int, test2json string, binaries map[target]string) {
	if len(batches) == 0 {
		return
	}
	r.jobs = jobs
	fmt.Fprintf(r.log, "== run %d test processes, %d at a time\n", len(batches), r.jobs)
	var mu sync.Mutex // guards rep, r.failures, r.memory and r.log
	var running sync.WaitGroup
	slots := make(chan struct{}, r.jobs)
	for i, b := range batches {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			binary := binaries[b[0].target]
			testLog := filepath.Join(r.out, fmt.Sprintf("testlog-%d-%d.txt", os.Getpid(), i))
			defer os.Remove(testLog)
			results, spent, text := r.runBatch(test2json, binary, testLog, b)
			if detectorCrashed(text) {
				results, spent, text = r.runBatch(test2json, binary, testLog, b)
				text = "the race detector crashed in " + b[0].dir + "; this is a second run\n" + text
			}
			mu.Lock()
			defer mu.Unlock()
			rep.results = append(rep.results, results...)
			rep.costs = append(rep.costs, spent)
			fmt.Fprint(r.log, text)
			if slices.ContainsFunc(results, result.failed) {
				r.failures.add(b, results)
				_ = r.saveFailures() // in case of an interrupt; the last save reports errors
			}
			if r.memory == nil {
				return
			}
			if err := r.memory.update(b, results, binary, r.testEnv(b[0].lane), testLog); err != nil {
				fmt.Fprintln(r.log, "record passed tests:", err)
			}
		})
	}
	running.Wait()
}

// detectorCrashed reports whether a test process failed only because the race detector crashed,
// which it occasionally does with testing/synctest (https://go.dev/issue/78156).
func detectorCrashed(output string) bool {
	return strings.Contains(output, "ThreadSanitizer: CHECK failed") &&
		!strings.Contains(output, "DATA RACE") && !strings.Contains(output, "--- FAIL")
}

// runBatch runs tests in one process. It returns their results, their cost and the text to print.
func (r *runner) runBatch(test2json, binary, testLog string, b batch) ([]result, cost, string) {
	dir, laneName := b[0].dir, b[0].lane
	names := make([]string, len(b))
	for i, t := range b {
		names[i] = t.fullName()
	}
	cmd := exec.Command(binary, "-test.v=test2json", "-test.paniconexit0",
		"-test.shuffle=on", "-test.timeout="+lanes[laneName].timeout.String(),
		fmt.Sprint("-test.parallel=", max(r.jobs, 2)), "-test.run="+r.runPattern(b))
	if r.memory != nil {
		cmd.Args = append(cmd.Args, "-test.testlogfile="+testLog)
	}
	cmd.Dir = dir

	start := time.Now()
	var printed []byte
	home, err := os.MkdirTemp("", "creto-home-")
	if err == nil {
		defer os.RemoveAll(home)
		cmd.Env = slices.Concat(cmd.Environ(), r.testEnv(laneName), []string{"HOME=" + home})
		printed, err = cmd.CombinedOutput()
	}
	events, convertErr := toEvents(test2json, printed)
	if err = errors.Join(err, convertErr); err != nil && len(printed) == 0 {
		events = fmt.Appendln(nil, err)
	}
	results, output := parseEvents(dir, names, events, err)
	for i := range results {
		results[i].lane = laneName
	}

	label := names[0]
	if len(b) > 1 && b[0].subtest != "" {
		label = fmt.Sprintf("%s (%d subtests)", b[0].name, len(b))
	} else if len(b) > 1 {
		slowest := slices.MaxFunc(results, func(a, b result) int { return cmp.Compare(a.seconds, b.seconds) })
		label = fmt.Sprintf("%s and %d more", slowest.name, len(b)-1)
		if i := slices.IndexFunc(results, result.failed); i >= 0 {
			label = fmt.Sprintf("%s, in a process of %d tests", results[i].name, len(b))
		}
	}
	spent := measure(cmd, start, cost{lane: laneName, dir: dir, name: label, race: b[0].race})
	if i := slices.IndexFunc(results, func(res result) bool { return res.name == label }); i >= 0 {
		results[i].seconds = spent.wall.Seconds() // a test's own time omits its parallel subtests
	}
	line := fmt.Sprintf("%6.1fs %6.1fs CPU %s %s\n", spent.wall.Seconds(), spent.cpu.Seconds(), dir, label)
	if slices.ContainsFunc(results, result.failed) {
		return results, spent, output + "FAIL " + line
	}
	if !slices.ContainsFunc(results, func(res result) bool { return res.outcome == passed }) {
		return results, spent, "skip " + line
	}
	return results, spent, "ok   " + line
}

// toEvents converts a test binary's output to JSON. test2json can also start the binary, but the
// tests would then inherit its setting to ignore Ctrl-C.
func toEvents(test2json string, printed []byte) ([]byte, error) {
	cmd := exec.Command(test2json, "-t") // without it, events have no durations
	cmd.Stdin = bytes.NewReader(printed)
	events, err := cmd.Output()
	if err != nil {
		return printed, fmt.Errorf("run %s: %w; delete it to have it built again", test2json, err)
	}
	return events, nil
}

// runPattern returns the value of -test.run that selects a batch. If the batch has all the known
// subtests of a test, the test runs unfiltered, so that a subtest without a file still runs.
func (r *runner) runPattern(b batch) string {
	var names []string
	for _, t := range b {
		names = append(names, regexp.QuoteMeta(cmp.Or(t.subtest, t.name)))
	}
	pattern := "^(" + strings.Join(names, "|") + ")$"
	if b[0].subtest == "" {
		return pattern
	}
	parent := "^" + b[0].name + "$"
	leftOut := func(t test) bool {
		return t.dir == b[0].dir && t.name == b[0].name && !slices.Contains(names, regexp.QuoteMeta(t.subtest))
	}
	if slices.ContainsFunc(r.all, leftOut) {
		return parent + "/" + pattern
	}
	return parent
}

// testEnv returns the variables that a test process gets besides an empty HOME. It must not read or
// change the user's configuration, keys or development cluster. The caches stay where they are.
func (r *runner) testEnv(laneName string) []string {
	env := []string{
		lane.Env + "=" + laneName,
		"CI=", // in a CI job, creto run prints no output
		"GORACE=atexit_sleep_ms=0 " + os.Getenv("GORACE"), // the default is a second
		"GOGC=400", // a short command otherwise spends a fifth of its time collecting garbage
		// Compile each Python module once, outside the source tree.
		"PYTHONDONTWRITEBYTECODE=", "PYTHONPYCACHEPREFIX=" + filepath.Join(r.out, "pycache"),
		"XDG_CACHE_HOME=" + filepath.Dir(r.cache),
		"XDG_CONFIG_HOME=", "XDG_DATA_HOME=", "XDG_STATE_HOME=", "XDG_RUNTIME_DIR=",
	}
	for name, value := range r.goEnv {
		env = append(env, name+"="+value)
	}
	return env
}
