package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// maxPassAge limits how long a pass hides a change in something that is not an input, such as the
// date or a system library.
const maxPassAge = 7 * 24 * time.Hour

// inCI reports whether this is an automated run, which remembers nothing. CI services set the variable.
func inCI() bool {
	return !slices.Contains([]string{"", "0", "false"}, strings.ToLower(os.Getenv("CI")))
}

// pass records a test's last pass: what its process used, and a digest of the state of all that.
type pass struct {
	Time   time.Time
	Used   usage
	Digest string
}

// memory keeps the last pass of each test below the gate's output directory.
type memory struct {
	out    string
	inputs *inputs
}

// passFile includes the build, because a pass without the race detector says nothing about races.
func passFile(out string, t test) string {
	return filepath.Join(out, "passed", fmt.Sprintf("%x.json", sha256.Sum256(fmt.Append(nil, t.key(), t.race))))
}

// forget removes the passes of tests that are about to run. Every run does that, also one that
// remembers nothing, so that no earlier pass hides a failure.
func forget(out string, tests []test) error {
	for _, t := range tests {
		if err := os.Remove(passFile(out, t)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("forget the last pass of %s: %w", t.key(), err)
		}
	}
	return nil
}

// has reports whether a test passed with the inputs that it has now. A damaged record is no pass.
func (m *memory) has(t test, binary string, env []string) bool {
	var last pass
	if err := readJSON(passFile(m.out, t), &last); err != nil {
		return false
	}
	if time.Since(last.Time) > maxPassAge {
		return false
	}
	digest, err := m.inputs.digest(t, binary, env, last.Used)
	return err == nil && digest == last.Digest
}

// update records the tests of one process that passed whole. A test with a skipped subtest runs
// again, so that the skip stays visible. So do all tests of a process that failed outside them, or
// whose inputs were edited while the tests ran.
func (m *memory) update(b batch, results []result, binary string, env []string, testLog string) error {
	var repeat failures
	repeat.add(b, results)
	used, err := m.inputs.readUsage(testLog, b[0].dir)
	reliable := err == nil && !m.inputs.edited(b, used)

	var errs []error
	for _, t := range b {
		if !reliable || !passedWhole(t, results) || slices.Contains(repeat.Tests, t.key()) {
			continue
		}
		digest, err := m.inputs.digest(t, binary, env, used)
		if err == nil {
			err = writeJSON(passFile(m.out, t), pass{Time: time.Now(), Used: used, Digest: digest})
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// passedWhole reports whether a test passed and none of its subtests was skipped.
func passedWhole(t test, results []result) bool {
	own := slices.DeleteFunc(slices.Clone(results), func(res result) bool {
		return !strings.HasPrefix(res.name+"/", t.fullName()+"/")
	})
	return len(own) == 1 && own[0].outcome == passed
}

// recall starts the run's memory, adds the remembered passes to the report, and returns the tests
// that must run. Tests that the user asks for by name, or because they failed, always do.
func (r *runner) recall(rep *report, tests []test, binaries map[target]string) ([]test, error) {
	if !r.remember {
		return tests, nil
	}
	in, err := readInputs(r.out, r.goEnv["GOCACHE"])
	if err != nil {
		return nil, fmt.Errorf("read the tests' inputs: %w", err)
	}
	r.memory = &memory{out: r.out, inputs: in}
	byName := r.pattern != nil && r.pattern.String() != ""
	if byName || r.failed {
		return tests, nil
	}
	return slices.DeleteFunc(slices.Clone(tests), func(t test) bool {
		if !r.memory.has(t, binaries[t.target], r.testEnv(t.lane)) {
			return false
		}
		rep.results = append(rep.results, result{lane: t.lane, dir: t.dir, name: t.fullName(), outcome: remembered})
		return true
	}), nil
}
