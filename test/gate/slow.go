package main

import (
	_ "embed"
	"fmt"
	"log"
	"slices"
	"strconv"
	"strings"
)

//go:embed slow.txt
var slowList string

// slowTests are the tests that cost too much to run for every commit. They keep the prerequisites
// and the build of their own lane.
var slowTests = func() slowTable {
	table, err := parseSlowList(slowList)
	if err != nil {
		log.Fatal(err)
	}
	return table
}()

// slowTable holds the seconds that each slow test takes, by "DIR NAME".
type slowTable map[string]int

func parseSlowList(text string) (slowTable, error) {
	table := slowTable{}
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		seconds, err := strconv.Atoi(fields[len(fields)-1])
		if len(fields) != 3 || err != nil || seconds < 1 {
			return nil, fmt.Errorf("slow.txt:%d: got %q, want a directory, a test and its whole seconds", i+1, line)
		}
		name := fields[0] + " " + fields[1]
		if table[name] != 0 {
			return nil, fmt.Errorf("slow.txt:%d: %s is listed twice", i+1, name)
		}
		table[name] = seconds
	}
	return table, nil
}

func (t test) slow() bool { return slowTests[t.key()] != 0 }

// selects reports whether the arguments select a test.
//
// A slow test runs with -slow and with the long lane. It runs with its own lane if the arguments
// narrow the run.
func (o options) selects(t test) bool {
	if !o.pattern.MatchString(t.name) || !under(t.dir, o.dirs) {
		return false
	}
	ownLane, long := slices.Contains(o.lanes, t.lane), slices.Contains(o.lanes, "long")
	switch {
	case o.onlySlow:
		return ownLane && t.slow()
	case !t.slow():
		return ownLane
	}
	narrowed := o.changed || len(o.dirs) > 0 || o.pattern.String() != ""
	return long || narrowed && ownLane
}

// countSlow returns how many of the tests are slow ones of the lanes and directories in the arguments.
func (o options) countSlow(tests []test) (n int) {
	for _, t := range tests {
		if t.slow() && under(t.dir, o.dirs) && (slices.Contains(o.lanes, t.lane) || slices.Contains(o.lanes, "long")) {
			n++
		}
	}
	return n
}
