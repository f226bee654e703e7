package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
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

// remembered is the outcome of a test that did not run, because it has passed with the same inputs.
const remembered = "remembered"

// unfinished is the reason of a test that reported no result.
const unfinished = "did not finish"

// result is the outcome of a top-level test, or of a subtest that did not pass.
type result struct {
	lane, dir, name, outcome, reason string
	seconds                          float64
	output                           []string // the lines that a failed test printed
}

func (r result) failed() bool { return r.outcome == failed }

// event is one line of test2json output.
type event struct {
	Action, Test, Output string
	Elapsed              float64
}

// parseEvents returns the results of one test process and its output, less that of tests that
// passed or were skipped. A test in names that reported no result has failed. A subtest in names
// may be absent, as long as its parent finished.
func parseEvents(dir string, names []string, stream []byte, exitErr error) ([]result, string) {
	var results []result
	var printed []event
	outcomes, lines := map[string]string{}, map[string][]string{}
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
				lines[e.Test] = append(lines[e.Test], text)
			}
		case passed, skipped, failed:
			if e.Test == "" {
				continue
			}
			outcomes[e.Test] = e.Action
			res := result{dir: dir, name: e.Test, outcome: e.Action, seconds: e.Elapsed}
			if own := lines[e.Test]; e.Action == skipped && len(own) > 0 {
				res.reason = own[len(own)-1]
			} else if e.Action == failed {
				res.output = own
			}
			if e.Action != passed || slices.Contains(names, e.Test) {
				results = append(results, res)
			}
		}
	}
	for _, name := range names {
		if parent, _, _ := strings.Cut(name, "/"); outcomes[name] == "" && outcomes[parent] == "" {
			// A crash or timeout is printed under the subtest that was running.
			var output []string
			for _, test := range slices.Sorted(maps.Keys(lines)) {
				if outcomes[test] == "" && strings.HasPrefix(test+"/", name+"/") {
					output = append(output, lines[test]...)
				}
			}
			results = append(results, result{dir: dir, name: name, outcome: failed, reason: unfinished, output: output})
		}
	}
	// TestMain can fail after every test has passed, for example on a leaked goroutine.
	if exitErr != nil && !slices.ContainsFunc(results, result.failed) {
		results = append(results, result{dir: dir, name: "TestMain", outcome: failed, reason: exitErr.Error(), output: lines[""]})
	}

	var output strings.Builder
	for _, e := range printed {
		if o := outcomes[e.Test]; o != passed && o != skipped {
			output.WriteString(e.Output)
		}
	}
	return results, output.String()
}

// report holds the results of a run.
type report struct {
	makeTime, compileTime, runTime time.Duration
	results                        []result
	costs                          costs
	stopped                        bool // before the tests, by a failed check or compilation
	slowLeftOut                    int  // slow tests of these lanes that were not selected
	raceLeftOut                    int  // see takeRaceTurns
}

// totals counts the results of a lane, or of all lanes if lane is empty.
func (r *report) totals(lane string) (text string, ran bool) {
	n := map[string]int{}
	for _, res := range r.results {
		if lane == "" || res.lane == lane {
			n[res.outcome]++
		}
	}
	text = fmt.Sprintf("%d passed, %d failed, %d skipped", n[passed], n[failed], n[skipped])
	if n[remembered] > 0 {
		text += fmt.Sprintf(", %d remembered", n[remembered])
	}
	return text, len(n) > 0
}

// summary lists every test that failed or was skipped, then the failure messages and the totals.
func (r *report) summary() string {
	var lines []string
	for _, res := range r.results {
		if res.outcome == passed || res.outcome == remembered {
			continue
		}
		line := fmt.Sprintf("  %s %s %s", strings.ToUpper(res.outcome), res.dir, res.name)
		if res.reason != "" {
			line += ": " + res.reason
		}
		lines = append(lines, line+"\n")
	}
	slices.Sort(lines)
	var b strings.Builder
	b.WriteString("== summary\n" + strings.Join(lines, "") + r.excerpts())
	for _, lane := range append([]string{checksLane}, laneOrder...) {
		if text, ok := r.totals(lane); ok {
			fmt.Fprintf(&b, "  %-12s %s\n", lane, text)
		}
	}
	if !r.stopped {
		fmt.Fprintf(&b, "  checks and tools took %.0f s, compiling %.0f s, tests %.0f s\n",
			r.makeTime.Seconds(), r.compileTime.Seconds(), r.runTime.Seconds())
	}
	if slices.ContainsFunc(r.results, func(res result) bool { return res.outcome == remembered }) {
		b.WriteString("  remembered tests did not run: they passed earlier with the same inputs; CI=true runs them\n")
	}
	if r.slowLeftOut > 0 {
		fmt.Fprintf(&b, "  %d slow tests of these lanes did not run; `make test-slow` runs them\n", r.slowLeftOut)
	}
	if r.raceLeftOut > 0 {
		fmt.Fprintf(&b, "  %d integration tests ran without the race detector; RACE_SEED selects the others\n", r.raceLeftOut)
	}
	text, _ := r.totals("")
	fmt.Fprintf(&b, "total: %s\n", text)
	return b.String()
}

// Limits of the failure messages in a summary.
const (
	excerptTests = 5
	excerptLines = 60 // of all tests
	excerptWidth = 240
)

// excerpts repeats the output of failed tests. Subtests come first, because their parents fail with
// them and usually add only logs.
func (r *report) excerpts() string {
	failures := slices.DeleteFunc(slices.Clone(r.results), func(res result) bool { return len(res.output) == 0 })
	slices.SortStableFunc(failures, func(a, b result) int {
		return cmp.Compare(strings.Count(b.name, "/"), strings.Count(a.name, "/"))
	})
	var b strings.Builder
	for i, res := range failures {
		if i == excerptTests {
			fmt.Fprintf(&b, "  [output of %d more failed tests omitted]\n", len(failures)-i)
			break
		}
		fmt.Fprintf(&b, "  output of %s %s:\n", res.dir, res.name)
		for _, line := range excerpt(res.output, excerptLines/min(len(failures), excerptTests)) {
			fmt.Fprintf(&b, "    %.*s\n", excerptWidth, line)
		}
	}
	return b.String()
}

// testMessage matches the first line of a call of t.Log or t.Error.
var testMessage = regexp.MustCompile(`^\s*\w+\.go:\d+: `)

// excerpt returns the start and the end of a test's output. It also has the first lines of the last
// messages, because the logs of servers often follow the failure. It drops their routine lines first.
func excerpt(lines []string, limit int) []string {
	if len(lines) > limit {
		lines = slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return strings.Contains(line, " level=INFO ") })
	}
	third := limit / 3
	var kept []string
	messages, omitted := 0, 0
	for i, line := range slices.Backward(lines) {
		atEdge := i < third || i >= len(lines)-third || len(lines) <= limit
		if !atEdge && (messages == third || !testMessage.MatchString(line)) {
			omitted++
			continue
		}
		if !atEdge {
			messages++
		}
		if omitted > 0 {
			kept = append(kept, fmt.Sprintf("[%d lines omitted]", omitted))
		}
		kept, omitted = append(kept, line), 0
	}
	slices.Reverse(kept)
	return kept
}
