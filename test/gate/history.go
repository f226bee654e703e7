package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// durations holds the seconds that each test last took. They only order the queue, so a missing
// or damaged file is no error.
type durations map[string]float64

const durationsFile = "test-durations.json"

func readDurations(cache string) durations {
	d := durations{}
	if err := readJSON(filepath.Join(cache, durationsFile), &d); err != nil || d == nil {
		return durations{}
	}
	return d
}

func (d durations) of(t test) float64 {
	return cmp.Or(d[t.key()], float64(slowTests[t.key()]), lanes[t.lane].typical)
}

func (d durations) save(cache string, results []result) error {
	for _, res := range results {
		if res.outcome == passed && res.lane != checksLane {
			d[res.dir+" "+res.name] = max(res.seconds, 0.001)
		}
	}
	return writeJSON(filepath.Join(cache, durationsFile), d)
}

// failures lists what failed in a checkout's last run.
type failures struct {
	Checks []string // make targets
	Tests  []string // "DIR NAME"
}

const failuresFile = "failed.json"

func readFailures(out string) (failures, error) {
	var f failures
	err := readJSON(filepath.Join(out, failuresFile), &f)
	if errors.Is(err, fs.ErrNotExist) {
		return f, errors.New("no earlier run in this checkout; run `make check` or `make test` first")
	}
	return f, err
}

// add records the failures of one process. If the process failed outside its tests, such as in
// TestMain, all of them run again.
func (f *failures) add(tests []test, results []result) {
	before := len(f.Tests)
	for _, t := range tests {
		if slices.ContainsFunc(results, func(res result) bool { return res.failed() && res.name == t.fullName() }) {
			f.Tests = append(f.Tests, t.key())
		}
	}
	if len(f.Tests) == before && slices.ContainsFunc(results, result.failed) {
		for _, t := range tests {
			f.Tests = append(f.Tests, t.key())
		}
	}
}

// among returns the tests that failed and still exist.
func (f failures) among(tests []test) []test {
	return slices.DeleteFunc(tests, func(t test) bool { return !slices.Contains(f.Tests, t.key()) })
}

func readJSON(name string, v any) error {
	data, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, v); err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	return nil
}

// writeJSON replaces the file, so that a reader in another checkout never sees half of it.
func writeJSON(name string, v any) error {
	data, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	temp := fmt.Sprintf("%s.%d", strings.TrimSuffix(name, ".json"), os.Getpid())
	if err := os.WriteFile(temp, data, 0o644); err != nil {
		return err
	}
	return os.Rename(temp, name)
}
