// Gate runs the static checks and the tests, from the repository root. Use it through make.
//
//	go run ./test/gate [FLAGS] LANE[,LANE...] [DIR...]
//
// It reads each test's lane from the source (see package lane), makes the programs that the tests
// need, compiles the test binaries, and then runs all lanes from one queue, longest test first.
// It leaves out tests that passed with the same inputs, unless CI=true.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/test/lane"
)

// laneConfig says how the tests of a lane run.
type laneConfig struct {
	batch   int           // tests per process
	timeout time.Duration // per process; 0 means none
	serial  bool          // one process at a time
	binary  bool          // its tests may run the built programs
	typical float64       // seconds assumed for a test that has never run
}

// Tests outside the unit lane take seconds each, so one process per test keeps all cores busy.
var lanes = map[string]laneConfig{
	"unit":        {batch: 32, timeout: 15 * time.Minute, typical: 0.05},
	"integration": {batch: 1, timeout: 10 * time.Minute, typical: 3},
	"demo":        {batch: 1, timeout: 10 * time.Minute, binary: true, typical: 20},
	"volume":      {batch: 1, timeout: 15 * time.Minute, typical: 5},
	"cli":         {batch: 1, timeout: 30 * time.Minute, binary: true, typical: 10},
	"e2e":         {batch: 1, timeout: 30 * time.Minute, binary: true, typical: 10},
	"system":      {batch: 1, timeout: 15 * time.Minute, binary: true, typical: 10},
	"long":        {batch: 1, serial: true, binary: true},
}

// laneOrder is the order of the lanes in reports.
var laneOrder = []string{"unit", "integration", "demo", "volume", "cli", "e2e", "system", "long"}

// options are the command's arguments.
type options struct {
	lanes, dirs, checks              []string
	pattern                          *regexp.Regexp
	race                             raceMode
	raceSeed                         string
	jobs                             int
	base                             string
	list, changed, failed, keepGoing bool
	onlySlow                         bool
}

func main() {
	o, err := parseFlags()
	if err == nil {
		err = run(o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "gate:", err)
		os.Exit(1)
	}
}

func parseFlags() (options, error) {
	var o options
	flag.BoolVar(&o.list, "list", false, "print the selected tests without running them")
	flag.BoolVar(&o.changed, "changed", false, "select what uncommitted and unpushed changes can affect")
	flag.StringVar(&o.base, "base", "", "with -changed, the `commit` to compare with (default: the upstream branch)")
	flag.BoolVar(&o.failed, "failed", false, "select the checks and tests that failed in the last run")
	flag.BoolVar(&o.keepGoing, "keep-going", false, "run the tests even if a static check or the compiler fails")
	// Cluster tests wait for elections and disks about as long as they compute.
	flag.IntVar(&o.jobs, "j", min(2*runtime.GOMAXPROCS(0), 8), "test processes to run at once")
	race := flag.String("race", "0", "`tests` under the race detector: 0 for none, 1 for the concurrent ones, or all")
	checks := flag.String("checks", "", "make `targets` to run before the tests, separated by spaces")
	pattern := flag.String("run", "", "select only tests that match this `regexp`")
	flag.StringVar(&o.raceSeed, "race-seed", "", "with -race 1, a `text` that selects a quarter of the integration lane for the detector")
	flag.BoolVar(&o.onlySlow, "slow", false, "select only the tests in slow.txt")
	flag.Parse()

	o.checks, o.lanes = strings.Fields(*checks), laneOrder
	if flag.NArg() > 0 || !o.failed {
		o.lanes, o.dirs = strings.Split(flag.Arg(0), ","), flag.Args()[min(1, flag.NArg()):]
	}
	for _, name := range o.lanes {
		if _, ok := lanes[name]; !ok {
			return o, fmt.Errorf("unknown lane %q: use one of %s", name, strings.Join(laneOrder, ", "))
		}
	}
	if o.race = raceMode(*race); o.race != raceOff && o.race != raceListed && o.race != raceAll {
		return o, fmt.Errorf("-race is %q: use 0, 1 or all", *race)
	}
	if o.jobs < 1 {
		return o, errors.New("-j must be at least 1")
	}
	var err error
	if o.pattern, err = regexp.Compile(*pattern); err != nil {
		return o, fmt.Errorf("-run: %w", err)
	}
	return o, nil
}

func run(o options) error {
	out, err := filepath.Abs(filepath.Join("bin", "test"))
	if err != nil {
		return err
	}
	tree := os.DirFS(".")
	all, err := findTests(tree, o.race)
	if err != nil {
		return err
	}
	tests := slices.Clone(all)
	switch {
	case o.failed:
		last, err := readFailures(out)
		if err != nil {
			return err
		}
		o.checks, tests = last.Checks, last.among(tests)
		if len(o.checks)+len(tests) == 0 {
			fmt.Println("nothing failed in the last run")
			return nil
		}
	case o.changed:
		if tests, err = selectChanged(tree, tests, o, os.Stderr); err != nil {
			return err
		}
	}
	tests = slices.DeleteFunc(tests, func(t test) bool { return !o.selects(t) })
	if len(tests) == 0 && !o.changed && !o.failed {
		return fmt.Errorf("no test in %s matches", strings.Join(o.lanes, ", "))
	}
	if o.list {
		for _, t := range tests {
			fmt.Println(t.dir, t.fullName())
		}
		return nil
	}

	cache, err := lane.CacheDir()
	if err != nil {
		return err
	}
	r := runner{options: o, all: all, out: out, cache: cache, log: os.Stdout, remember: !inCI()}
	slowLeftOut := o.countSlow(all) - o.countSlow(tests)
	raceLeftOut := takeRaceTurns(tests, o.raceSeed)
	r.prepare = prerequisites(tests)
	rep, err := r.run(tests)
	if err != nil {
		return err
	}
	rep.slowLeftOut, rep.raceLeftOut = slowLeftOut, raceLeftOut
	fmt.Print(rep.costs.summary(), rep.summary())
	if err := os.WriteFile(filepath.Join(out, "costs.txt"), []byte(rep.costs.table()), 0o644); err != nil {
		return err
	}
	// .ci/run repeats this file at the end of its output.
	if err := os.WriteFile(filepath.Join(out, "summary.txt"), []byte(rep.summary()), 0o644); err != nil {
		return err
	}
	switch {
	case rep.stopped:
		return errors.New("no test ran; fix the errors above, or set KEEP_GOING=1 to run the tests anyway")
	case slices.ContainsFunc(rep.results, result.failed):
		return errors.New("failed; `make test-failed` repeats only the failures")
	}
	return nil
}

// under reports whether name is in one of the given trees. An empty list selects everything.
func under(name string, trees []string) bool {
	return len(trees) == 0 || slices.ContainsFunc(trees, func(tree string) bool {
		tree = filepath.ToSlash(filepath.Clean(tree))
		return tree == "." || strings.HasPrefix(name+"/", tree+"/")
	})
}
