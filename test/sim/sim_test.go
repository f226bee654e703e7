package sim

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/lane"
)

// TestMain lets the heap grow further between collections: runs are short, and what they leave is dropped as a whole. At the end
// it says what all runs together have done, in the file that CRETO_SIM_SUMMARY names.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	allRuns.began = time.Now()
	code := m.Run()
	if name := os.Getenv("CRETO_SIM_SUMMARY"); name != "" {
		if err := os.WriteFile(name, []byte(allRuns.summary()), 0o644); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

// allRuns sums up all runs of this process.
var allRuns = total{began: time.Now()}

// again is how often a seed that failed is run once more: the order of goroutines is not the seed's.
const again = 3

// options are what a seed alone decides: every fourth run has its clocks certified, and every second has model calls.
func options(seed uint64) Options {
	o := Options{Seed: seed, Steps: fixedStep, Time: seed%4 == 3, Calls: seed%2 == 0}
	if os.Getenv("CRETO_SIM_TRACE") != "" {
		o.Trace = os.Stderr
	}
	if os.Getenv("CRETO_SIM_LOG") != "" {
		o.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	return o
}

// try runs one seed, and some more times if it fails. keep is where a failure is kept, "" nowhere.
func (s *total) try(t *testing.T, o Options, keep string) *Outcome {
	t.Helper()
	out := Run(t, o)
	s.add(out)
	if s != &allRuns {
		allRuns.add(out)
	}
	t.Log(out)
	if out.Err() == nil {
		return out
	}
	t.Errorf("seed %d: %v\n%s", o.Seed, out.Err(), out.Trace)
	failed := 1
	for range again {
		if Run(t, o).Err() != nil {
			failed++
		}
	}
	t.Logf("seed %d: %d of %d runs failed", o.Seed, failed, again+1)
	if keep == "" || o.Script != nil {
		return out
	}
	k := kept{seed: o.Seed, clocks: o.Time, plan: out.Plan}
	k.note = fmt.Sprintf("failed %d times of %d\n%v\n\n%s\n", failed, again+1, out.Err(), out.Trace)
	if failed > 1 {
		if plan, tried := shorter(t, o, out); len(plan) < len(out.Plan) {
			k.plan = plan
			k.note = fmt.Sprintf("%d of %d faults are enough, found in %d runs\n", len(plan), len(out.Plan), tried) + k.note
		}
	}
	if err := k.write(keep); err != nil {
		t.Error(err)
	}
	t.Logf("kept; replay it with\n  go test ./test/sim -run 'TestKeptSeeds/%d$' -v", o.Seed)
	return out
}

// seeds are the fixed ones, or those of CRETO_SIM_SEEDS: "7" or "1..100", the last one included.
func seeds(t *testing.T) (from, to uint64) {
	v := os.Getenv("CRETO_SIM_SEEDS")
	if v == "" {
		return 1, fixed
	}
	a, b, found := strings.Cut(v, "..")
	if !found {
		b = a
	}
	from, err := strconv.ParseUint(a, 10, 64)
	if err == nil {
		to, err = strconv.ParseUint(b, 10, 64)
	}
	if err != nil || from > to {
		t.Fatalf("CRETO_SIM_SEEDS is %q, want n or n..m", v)
	}
	return from, to
}

// TestSim runs whole schedules, as many at a time as there are processors: each is one bubble, whose goroutines mostly wait for each
// other.
func TestSim(t *testing.T) {
	lane.Volume(t)
	from, to := seeds(t)
	runSeeds(t, from, to)
}

func TestSimMoreSeeds(t *testing.T) {
	lane.Volume(t)
	runSeeds(t, fixed+1, 4*fixed)
}

func runSeeds(t *testing.T, from, to uint64) {
	keep := ""
	if os.Getenv("CRETO_SIM_SEEDS") != "" {
		keep = seedDir
	}
	s := total{began: time.Now()}
	next, mu := from, sync.Mutex{}
	t.Run("seeds", func(t *testing.T) {
		for range runtime.GOMAXPROCS(0) {
			t.Run("worker", func(t *testing.T) {
				t.Parallel()
				for {
					mu.Lock()
					seed := next
					next++
					mu.Unlock()
					if seed > to {
						return
					}
					s.try(t, options(seed), keep)
				}
			})
		}
	})
	t.Log(s.summary())
	if s.deaths == 0 || s.reads == 0 || from != to && s.unsure == 0 {
		t.Errorf("%d deaths, %d reads, %d events without an answer: too little has happened to show anything", s.deaths, s.reads, s.unsure)
	}
	if from != to && s.looked["calls"] == 0 {
		t.Error("no model call was settled")
	}
}

// TestKeptSeeds runs the plans that once failed, with the seeds that had drawn them.
func TestKeptSeeds(t *testing.T) {
	lane.Volume(t)
	files, err := filepath.Glob(filepath.Join(seedDir, "*.txt"))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		t.Run(strings.TrimSuffix(filepath.Base(f), ".txt"), func(t *testing.T) {
			t.Parallel()
			k, err := readKept(f)
			if err != nil {
				t.Fatal(err)
			}
			o := options(k.seed)
			o.Plan, o.Time = k.plan, k.clocks
			allRuns.try(t, o, "")
		})
	}
}

// progress is how often a soak says how far it is.
const progress = 15 * time.Second

// TestSoakSim goes on with ever new seeds for as long as CRETO_SOAK says.
func TestSoakSim(t *testing.T) {
	lane.Long(t)
	d, err := time.ParseDuration(os.Getenv("CRETO_SOAK"))
	if err != nil {
		t.Skip("runs under make soak: CRETO_SOAK says for how long")
	}
	s := total{began: time.Now()}
	first, mu, end := uint64(time.Now().Unix()), sync.Mutex{}, time.Now().Add(d)
	done := make(chan struct{})
	go func() {
		tick := time.NewTicker(progress)
		defer tick.Stop()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
				fmt.Println(&s)
			}
		}
	}()
	t.Run("seeds", func(t *testing.T) {
		for range runtime.GOMAXPROCS(0) {
			t.Run("worker", func(t *testing.T) {
				t.Parallel()
				for time.Now().Before(end) {
					mu.Lock()
					seed := first
					first++
					mu.Unlock()
					s.try(t, options(seed), seedDir)
				}
			})
		}
	})
	close(done)
	t.Log(s.summary())
}
