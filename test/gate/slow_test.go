package main

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestSlowListNeedsSeconds(t *testing.T) {
	got, err := parseSlowList("# comment\n\np  TestA 30 # why\np TestB/case 1\n")
	if want := (slowTable{"p TestA": 30, "p TestB/case": 1}); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	for _, line := range []string{"p TestB", "p TestB 1.5", "p TestB 0", "TestB 3", "p TestB 3 4", "p TestA 2"} {
		if _, err := parseSlowList("p TestA 1\n" + line); err == nil || !strings.HasPrefix(err.Error(), "slow.txt:2: ") {
			t.Errorf("%q: got %v, want an error for line 2", line, err)
		}
	}
}

func TestSelectionOfSlowTests(t *testing.T) {
	defer func(saved slowTable) { slowTests = saved }(slowTests)
	slowTests = slowTable{"p TestSlow": 30, "p TestOther": 30}
	numbers := slowTests.divide(2)
	itsShard, otherShard := fmt.Sprint(numbers["p TestSlow"], "/2"), fmt.Sprint(numbers["p TestOther"], "/2")
	p := target{".", "p", false}
	for _, c := range []struct {
		lane, run, shard string
		dirs             []string
		want             string
	}{
		{lane: "e2e", want: "TestQuick"},
		{lane: "long", want: "TestSlow TestSoak"},
		{lane: "e2e", dirs: []string{"p"}, want: "TestQuick TestSlow"},
		{lane: "e2e", run: "Slow", want: "TestSlow"},
		{lane: "unit", run: "Slow"},
		{lane: "long", dirs: []string{"q"}},
		{lane: "e2e", shard: itsShard, want: "TestQuick TestSlow"},
		{lane: "e2e", shard: otherShard, want: "TestQuick"},
		{lane: "unit", shard: itsShard},
		{lane: "long", shard: itsShard, want: "TestSlow"},
		{lane: "long", shard: otherShard},
	} {
		o := options{lanes: []string{c.lane}, dirs: c.dirs, pattern: regexp.MustCompile(c.run)}
		if c.shard != "" {
			if err := o.shard.Set(c.shard); err != nil {
				t.Fatal(err)
			}
		}
		var got []string
		for _, test := range []test{
			{target: p, name: "TestQuick", lane: "e2e"},
			{target: p, name: "TestSlow", lane: "e2e"},
			{target: p, name: "TestSoak", lane: "long"},
		} {
			if o.selects(test) {
				got = append(got, test.name)
			}
		}
		if got := strings.Join(got, " "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestSummaryCountsSlowTestsThatDidNotRun(t *testing.T) {
	defer func(saved slowTable) { slowTests = saved }(slowTests)
	slowTests = slowTable{"p TestSlow": 30, "p TestOtherLane": 30}
	p := target{".", "p", false}
	all := []test{{target: p, name: "TestQuick", lane: "e2e"}, {target: p, name: "TestSlow", lane: "e2e"}, {target: p, name: "TestOtherLane", lane: "cli"}}
	rep := report{slowLeftOut: options{lanes: []string{"e2e"}}.countSlow(all)}
	if got, want := rep.summary(), "1 slow tests of these lanes did not run"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEveryIntegrationTestMeetsTheRaceDetector(t *testing.T) {
	all, err := findTests(os.DirFS("../.."), raceListed)
	if err != nil {
		t.Fatal(err)
	}
	turns := map[string]int{}
	for number := 1; number <= raceTurns; number++ {
		tests := slices.Clone(all)
		if moved := (&shard{number: number, count: 16}).takeRaceTurns(tests); moved == 0 || new(shard).takeRaceTurns(tests) != 0 {
			t.Errorf("shard %d moved %d tests, and a run without a shard must move none", number, moved)
		}
		for _, test := range tests {
			if test.race {
				turns[test.file+test.key()]++
			}
		}
	}
	for _, test := range all {
		want := 0
		if test.raceOptional && !test.slow() {
			want = 1
		} else if test.race {
			want = raceTurns
		}
		if got := turns[test.file+test.key()]; got != want {
			t.Errorf("%s has the race detector in %d shards, want %d", test.key(), got, want)
		}
	}
}

func TestInvalidShardIsRefused(t *testing.T) {
	for _, text := range []string{"", "3", "0/8", "9/8", "1/0", "-1/8", "1/8/2", "a/8"} {
		if err := new(shard).Set(text); err == nil {
			t.Errorf("%q: got no error", text)
		}
	}
}

// The gate runs four processes on two cores, so this many seconds of tests add about four minutes.
const maxShardSeconds = 960

func TestRotationCoversEveryTestInTime(t *testing.T) {
	text, err := os.ReadFile("../../.ci/shard")
	if err != nil {
		t.Fatal(err)
	}
	var current shard
	if err := current.Set(strings.TrimSpace(string(text))); err != nil {
		t.Fatalf(".ci/shard: %v", err)
	}
	seconds := map[int]int{}
	for name, s := range slowTests {
		seconds[current.numbers[name]] += s
	}
	for number := 1; number <= current.count; number++ {
		if s := seconds[number]; s == 0 || s > maxShardSeconds {
			t.Errorf("shard %d has %d s of tests, want 1 to %d; shorten tests or change the count in .ci/shard", number, s, maxShardSeconds)
		}
		delete(seconds, number)
	}
	if len(seconds) > 0 {
		t.Errorf("got tests outside the %d shards: %v", current.count, seconds)
	}
}

// A test that changes its shard during a rotation can miss its turn.
func TestNewTestMovesFewOthers(t *testing.T) {
	table := slowTable{}
	for i := range 200 {
		table[fmt.Sprint("p Test", i)] = 10 + i%20
	}
	before := table.divide(8)
	table["p TestNew"] = 20
	after := table.divide(8)
	moved := slices.DeleteFunc(slices.Collect(maps.Keys(before)), func(name string) bool { return before[name] == after[name] })
	if len(moved) > 7 {
		t.Errorf("got %d tests in another shard, want at most one for each cut: %v", len(moved), moved)
	}
}
