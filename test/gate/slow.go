package main

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"log"
	"maps"
	"slices"
	"strconv"
	"strings"
)

//go:embed slow.txt
var slowList string

// slowTests are the tests that take turns in the gate. They keep the prerequisites and the build
// of their own lane.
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

// divide assigns each test to one of n shards, numbered from 1, that take about the same time.
//
// It orders the tests by a hash of their names and cuts that sequence into n parts. Every shard
// thus has tests of all kinds, and an edit of the list moves only the tests next to a cut.
func (table slowTable) divide(n int) map[string]int {
	names := slices.SortedFunc(maps.Keys(table), func(a, b string) int {
		hashA, hashB := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
		return bytes.Compare(hashA[:], hashB[:])
	})
	total := 0
	for _, seconds := range table {
		total += seconds
	}
	shards, before := map[string]int{}, 0
	for _, name := range names {
		middle := before + table[name]/2
		shards[name] = 1 + middle*n/total
		before += table[name]
	}
	return shards
}

// shard is one part of the slow tests. The zero value means that the run names no shard.
type shard struct {
	number, count int
	numbers       map[string]int // the shard of every slow test
}

func (s *shard) String() string { return fmt.Sprintf("%d/%d", s.number, s.count) }

// Set parses K/N.
func (s *shard) Set(text string) error {
	k, n, _ := strings.Cut(text, "/")
	number, numberErr := strconv.Atoi(k)
	count, countErr := strconv.Atoi(n)
	if numberErr != nil || countErr != nil || number < 1 || number > count {
		return errors.New("use K/N with K from 1 to N, such as 3/8")
	}
	*s = shard{number, count, slowTests.divide(count)}
	return nil
}

func (s *shard) named() bool { return s.count > 0 }

func (s *shard) has(t test) bool { return s.numbers[t.key()] == s.number }

func (t test) slow() bool { return slowTests[t.key()] != 0 }

// selects reports whether the arguments select a test.
//
// A slow test runs with the long lane. It runs with its own lane if it is in the named shard, or if
// the arguments narrow a run that names no shard. A shard leaves out the long lane's own tests.
func (o options) selects(t test) bool {
	if !o.pattern.MatchString(t.name) || !under(t.dir, o.dirs) {
		return false
	}
	ownLane, long := slices.Contains(o.lanes, t.lane), slices.Contains(o.lanes, "long")
	switch {
	case t.lane == "long":
		return long && !o.shard.named()
	case !t.slow():
		return ownLane
	case o.shard.named():
		return (ownLane || long) && o.shard.has(t)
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
