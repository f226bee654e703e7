package main

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// checksLane labels the results of static checks and other make targets in a report.
const checksLane = "checks"

// slowPrerequisites are make targets that take long and that few tests need, by test file.
// Each lane's LANE-deps target makes the rest.
var slowPrerequisites = map[string][]string{
	"test/packages/package_test.go": {"test-dist"},
	"test/deploy/deploy_test.go":    {"test-dist"},
}

// prerequisites returns the make targets that build or install what the tests run. Making them
// first keeps the compiler from starving running clusters.
func prerequisites(tests []test) []string {
	var targets []string
	for _, t := range tests {
		if lanes[t.lane].binary {
			targets = append(targets, t.lane+"-deps")
		} else if t.lane == "unit" {
			targets = append(targets, "unit-deps")
		}
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}

// latePrerequisites returns the slow prerequisites of the tests. A remembered pass needs none.
func latePrerequisites(tests []test) []string {
	var targets []string
	for _, t := range tests {
		targets = append(targets, slowPrerequisites[t.file]...)
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}

// make runs make and adds its result to the report. It reports whether make succeeded.
func (r *runner) make(rep *report, targets ...string) bool {
	name := strings.Join(targets, " ")
	fmt.Fprintln(r.log, "== make", name)
	cmd := exec.Command("make", append([]string{"--keep-going"}, targets...)...)
	cmd.Stdout, cmd.Stderr = r.log, r.log
	start := time.Now()
	res := result{lane: checksLane, dir: "make", name: name, outcome: passed}
	if err := cmd.Run(); err != nil {
		res.outcome, res.reason = failed, err.Error()
		r.failures.Checks = append(r.failures.Checks, targets...)
	}
	rep.costs = append(rep.costs, measure(cmd, start, cost{lane: checksLane, dir: "make", name: name}))
	rep.results = append(rep.results, res)
	return !res.failed()
}

const firstRunNotice = `This checkout has no test binaries yet, so this run first builds them. With empty caches, that takes
longer than the tests themselves. test/README.md has the time and disk space to allow.
`
