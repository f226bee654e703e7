package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Outcomes of a test, as test2json names them.
const (
	passed  = "pass"
	skipped = "skip"
	failed  = "fail"
)

// result is the outcome of a top-level test, or of a subtest that did not pass.
type result struct {
	dir, name, outcome, reason string
	seconds                    float64
}

func (r result) failed() bool { return r.outcome == failed }

// event is one line of test2json output.
type event struct {
	Action, Test, Output string
	Elapsed              float64
}

// parseEvents returns the results of one test process and its output, less that of tests that
// passed or were skipped. A test in names that reported no result has failed.
func parseEvents(dir string, names []string, stream []byte, exitErr error) ([]result, string) {
	var results []result
	var printed []event
	outcomes, lastLine := map[string]string{}, map[string]string{}
	for line := range bytes.Lines(stream) {
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Action: "output", Output: string(line)}
		}
		switch e.Action {
		case "output":
			text := strings.TrimSpace(e.Output)
			if strings.HasPrefix(text, "=== ") {
				continue
			}
			printed = append(printed, e)
			if text != "" && !strings.HasPrefix(text, "--- ") {
				lastLine[e.Test] = text
			}
		case passed, skipped, failed:
			if e.Test == "" {
				continue
			}
			outcomes[e.Test] = e.Action
			res := result{dir: dir, name: e.Test, outcome: e.Action, seconds: e.Elapsed}
			if e.Action == skipped {
				res.reason = lastLine[e.Test]
			}
			if e.Action != passed || slices.Contains(names, e.Test) {
				results = append(results, res)
			}
		}
	}
	for _, name := range names {
		if outcomes[name] == "" {
			results = append(results, result{dir: dir, name: name, outcome: failed, reason: "did not finish"})
		}
	}
	// TestMain can fail after every test has passed, for example on a leaked goroutine.
	if exitErr != nil && !slices.ContainsFunc(results, result.failed) {
		results = append(results, result{dir: dir, name: "TestMain", outcome: failed, reason: exitErr.Error()})
	}

	var output strings.Builder
	for _, e := range printed {
		if o := outcomes[e.Test]; o != passed && o != skipped {
			output.WriteString(e.Output)
		}
	}
	return results, output.String()
}

// report holds the results of a lane.
type report struct {
	lane                 string
	compileTime, runTime time.Duration
	results              []result
}

func (r *report) count(outcome string) int {
	n := 0
	for _, res := range r.results {
		if res.outcome == outcome {
			n++
		}
	}
	return n
}

// summary gives the totals and lists every test that failed or was skipped.
func (r *report) summary() string {
	var lines []string
	for _, res := range r.results {
		if res.outcome == passed {
			continue
		}
		line := fmt.Sprintf("  %s %s %s", strings.ToUpper(res.outcome), res.dir, res.name)
		if res.reason != "" {
			line += ": " + res.reason
		}
		lines = append(lines, line+"\n")
	}
	slices.Sort(lines)
	return fmt.Sprintf("%s: %d passed, %d skipped, %d failed (compiled in %.0fs, ran in %.0fs)\n%s",
		r.lane, r.count(passed), r.count(skipped), r.count(failed),
		r.compileTime.Seconds(), r.runTime.Seconds(), strings.Join(lines, ""))
}

func (r *report) slowest(n int) string {
	sorted := slices.SortedFunc(slices.Values(r.results), func(a, b result) int {
		return cmp.Compare(b.seconds, a.seconds)
	})
	var b strings.Builder
	b.WriteString("slowest tests:\n")
	for _, res := range sorted[:min(n, len(sorted))] {
		fmt.Fprintf(&b, "  %6.1fs %s %s\n", res.seconds, res.dir, res.name)
	}
	return b.String()
}
