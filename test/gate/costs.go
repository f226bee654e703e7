package main

import (
	"cmp"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// cost is the time that one process took: a make target or a batch of tests.
type cost struct {
	lane, dir, name string
	race            bool
	wall            time.Duration
	cpu             time.Duration // includes the child processes that it waited for
}

// measure adds the times of a finished command to c.
func measure(cmd *exec.Cmd, start time.Time, c cost) cost {
	c.wall = time.Since(start)
	if state := cmd.ProcessState; state != nil {
		c.cpu = state.UserTime() + state.SystemTime()
	}
	return c
}

func (c cost) build() string {
	if c.race {
		return "race"
	}
	return "plain"
}

type costs []cost

// summary shows where a run spent its CPU time.
func (cs costs) summary() string {
	tests := slices.DeleteFunc(slices.Clone(cs), func(c cost) bool { return c.lane == checksLane })
	return cs.rank("CPU seconds by lane", len(cs), func(c cost) string { return c.lane }) +
		tests.rank("CPU seconds by build", len(cs), cost.build) +
		tests.rank("most expensive packages", 10, func(c cost) string { return c.dir }) +
		tests.rank("most expensive tests", 20, func(c cost) string { return c.dir + " " + c.name })
}

// rank sums the CPU time by key, and lists the n largest sums.
func (cs costs) rank(title string, n int, key func(cost) string) string {
	if len(cs) == 0 {
		return ""
	}
	sums := map[string]time.Duration{}
	for _, c := range cs {
		sums[key(c)] += c.cpu
	}
	keys := slices.SortedFunc(maps.Keys(sums), func(a, b string) int {
		return cmp.Or(cmp.Compare(sums[b], sums[a]), cmp.Compare(a, b))
	})
	var b strings.Builder
	fmt.Fprintln(&b, "==", title)
	for _, k := range keys[:min(n, len(keys))] {
		fmt.Fprintf(&b, "  %6.0f %s\n", sums[k].Seconds(), k)
	}
	return b.String()
}

// table lists every process, with tabs between the columns.
func (cs costs) table() string {
	var b strings.Builder
	b.WriteString("cpu_seconds\twall_seconds\tlane\tbuild\tpackage\ttests\n")
	for _, c := range cs {
		fmt.Fprintf(&b, "%.2f\t%.2f\t%s\t%s\t%s\t%s\n", c.cpu.Seconds(), c.wall.Seconds(), c.lane, c.build(), c.dir, c.name)
	}
	return b.String()
}
