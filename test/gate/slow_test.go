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
	slowTests = slowTable{"p TestSlow": 30}
	p := target{".", "p", false}
	for _, c := range []struct {
		lane, run string
		onlySlow  bool
		dirs      []string
		want      string
	}{
		{lane: "e2e", want: "TestQuick"},
		{lane: "long", want: "TestSlow TestSoak"},
		{lane: "e2e", dirs: []string{"p"}, want: "TestQuick TestSlow"},
		{lane: "e2e", run: "Slow", want: "TestSlow"},
		{lane: "unit", run: "Slow"},
		{lane: "long", dirs: []string{"q"}},
		{lane: "e2e", onlySlow: true, want: "TestSlow"},
		{lane: "unit", onlySlow: true},
		{lane: "long", onlySlow: true},
	} {
		o := options{lanes: []string{c.lane}, dirs: c.dirs, pattern: regexp.MustCompile(c.run), onlySlow: c.onlySlow}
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
	seeds := map[int]string{} // one for each turn
	for i := range 100 {
		commit := fmt.Sprintf("%040x", i)
		seeds[raceTurn(commit)] = commit
	}
	turns := map[string]int{}
	for _, seed := range seeds {
		tests := slices.Clone(all)
		if takeRaceTurns(tests, "") != 0 || takeRaceTurns(tests, seed) == 0 {
			t.Errorf("the seed %s must move tests, and a run without a seed must move none", seed)
		}
		for _, test := range tests {
			if test.race {
				turns[test.file+test.key()]++
			}
		}
	}
	for _, test := range all {
		want := 0
		if test.raceOptional {
			want = 1
		} else if test.race {
			want = raceTurns
		}
		if got := turns[test.file+test.key()]; got != want {
			t.Errorf("%s has the race detector in %d turns, want %d", test.key(), got, want)
		}
	}
}
