package main

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// resumes reports whether the run leaves out tests that passed at this commit. The long lane takes
// hours, so it does, unless the user asks for tests by name.
func (o options) resumes() bool {
	return slices.Equal(o.lanes, []string{"long"}) && o.pattern.String() == ""
}

// resume returns the tests that have yet to pass at this commit, and makes the run record passes.
func (r *runner) resume(tests []test) ([]test, error) {
	commit, err := cleanCommit()
	if err != nil {
		fmt.Fprintf(r.log, "== every test runs, and this run cannot be resumed: %v\n", err)
		return tests, nil
	}
	r.passes = &passes{file: filepath.Join(r.cache, "passed", commit+".json")}
	if err := readJSON(r.passes.file, &r.passes.tests); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	fmt.Fprintf(r.log, "== tests that pass at this commit run only once; delete %s to repeat them\n", r.passes.file)
	return slices.DeleteFunc(tests, r.passes.has), nil
}

// cleanCommit returns the commit of a checkout that has no changes.
func cleanCommit() (string, error) {
	commit, err := git("rev-parse", "HEAD")
	if err != nil {
		return "", err
	}
	changes, err := git("status", "--porcelain", "--untracked-files=normal")
	if err != nil {
		return "", err
	}
	if changes != "" {
		return "", errors.New("the checkout has uncommitted changes")
	}
	return strings.TrimSpace(commit), nil
}

// passes lists the tests that passed at one commit.
type passes struct {
	file  string
	tests []string
}

// passKey includes the build, because a pass without the race detector says nothing about races.
func passKey(t test) string {
	if t.race {
		return t.key() + " (race)"
	}
	return t.key()
}

func (p *passes) has(t test) bool { return slices.Contains(p.tests, passKey(t)) }

// add records the tests of one process that passed whole. A test with a skipped subtest runs again,
// so that the skip stays visible. So do all tests of a process that failed outside them.
func (p *passes) add(b batch, results []result) error {
	var repeat failures
	repeat.add(b, results)
	for _, t := range b {
		own := slices.DeleteFunc(slices.Clone(results), func(res result) bool {
			return !strings.HasPrefix(res.name+"/", t.fullName()+"/")
		})
		if len(own) == 1 && own[0].outcome == passed && !slices.Contains(repeat.Tests, t.key()) {
			p.tests = append(p.tests, passKey(t))
		}
	}
	return writeJSON(p.file, p.tests)
}
