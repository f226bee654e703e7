package control

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/test/lane"
)

// mutation makes the record omit some rows, as that of release 0.7 does. Only the mismatch that this
// causes is reported. The zero value changes nothing.
type mutation struct {
	name    string
	hides   string   // a cause in escapes.csv, or a reason in outside.csv
	want    string   // the kind of the mismatch
	without []string // the actions that could cause that mismatch in another way
	// laterPeriods limits the mutation to the periods in which the policy did not change.
	laterPeriods bool
}

var mutations = []mutation{
	{
		name: "somebody leaves a team that enforces", hides: "team-records", want: "missing escape, team-records",
		without: []string{"set supervision", "new agent", "new workload"},
	},
	{
		name: "an agent starts without a team", hides: "no-team", want: "missing escape, no-team",
		without: []string{"move a shared account", "move an agent's account", "nest an agent's account", "change a sign-in rule's account"},
	},
	{name: "a rule was weakened before the period", hides: "owner-confirmed", want: "missing escape, owner-confirmed", laterPeriods: true},
	{name: "an agent is not supervised", hides: "unsupervised", want: "missing time outside, unsupervised"},
}

// compare returns the first mismatch in a period's record.
func (m mutation) compare(o *oracle, p period, r record) *mismatch {
	if m.laterPeriods && p.edited {
		return nil
	}
	if m.hides != "" {
		r.escapes = slices.DeleteFunc(r.escapes, func(r row) bool { return r["cause"] == m.hides })
		r.outside = slices.DeleteFunc(r.outside, func(r row) bool { return r["reason"] == m.hides })
	}
	for _, found := range o.compare(p, r) {
		if m.want == "" || found.kind == m.want {
			return found
		}
	}
	return nil
}

// result is what a sequence did.
type result struct {
	steps []step
	story []string
	seen  map[string]int
	found *mismatch // the first, or nil
}

func (r result) String() string {
	return fmt.Sprintf("%s\n  %s\nsteps: %v", r.found.text, strings.Join(r.story, "\n  "), r.steps)
}

// end completes the result of a run, which can have panicked.
func (r *result) end(of *run, recovered any) {
	switch e := recovered.(type) {
	case nil:
	case *mismatch:
		r.found = e
	default:
		r.found = differ("error", "%v", e)
	}
	r.story = of.story
	r.seen = of.seen
}

// play runs steps, and then compares the record of each period with the model.
func play(t *testing.T, steps []step, m mutation) (played result) {
	played.steps = steps
	activeLevel := uint32(level.Supported)
	if slices.ContainsFunc(steps, func(s step) bool { return s.action == raiseLevel }) {
		activeLevel = level.V7
	}
	cleanups := &cleaner{TB: t}
	defer cleanups.run()
	r := newRun(newProduct(cleanups, activeLevel), activeLevel)
	defer func() { played.end(r, recover()) }()
	for _, s := range steps {
		r.p.Advance(time.Second)
		i := slices.IndexFunc(actions, func(a action) bool { return a.name == s.action })
		if !slices.Contains(m.without, s.action) && actions[i].do(r, s) {
			r.seen[s.action]++
		}
	}
	r.p.Advance(time.Second)
	r.forcePushAll()
	played.found = r.audit(m)
	return played
}

// audit ends the last period, and returns the first mismatch in any record.
func (r *run) audit(m mutation) *mismatch {
	r.p.Advance(time.Second)
	r.o.periods[len(r.o.periods)-1].to = r.p.Now
	for _, p := range r.o.periods {
		record := r.p.record(p.from, p.to)
		r.seen[fmt.Sprint("record with complete=", record.complete)]++
		for _, row := range record.outside {
			r.seen["time outside, "+row["reason"]]++
		}
		if found := m.compare(&r.o, p, record); found != nil {
			return found
		}
	}
	return nil
}

// cleaner lets one sequence release its ledger before the test ends.
type cleaner struct {
	testing.TB
	cleanups []func()
}

func (c *cleaner) Cleanup(fn func()) { c.cleanups = append(c.cleanups, fn) }

func (c *cleaner) run() {
	for _, fn := range slices.Backward(c.cleanups) {
		fn()
	}
}

// shrink removes ever shorter spans of steps, for as long as the same kind of mismatch stays.
func shrink(failed result, play func([]step) result) result {
	for span := len(failed.steps) / 2; span > 0; {
		before := len(failed.steps)
		for end := before; end > 0; end -= span {
			fewer := slices.Delete(slices.Clone(failed.steps), max(end-span, 0), end)
			if again := play(fewer); again.found != nil && again.found.kind == failed.found.kind {
				failed = again
			}
		}
		if span > 1 || len(failed.steps) == before {
			span /= 2
		}
	}
	return failed
}

// regressions are sequences that new seeds have found.
var regressions = [][]step{
	// A delegation expires after the level is raised, and before any event changes a state.
	{{"move an agent's account", 0, 2, 0}, {raiseLevel, 0, 0, 0}, {"wait", 2, 0, 0}},
	// An agent, or its person, is suspended while the level is raised.
	{{"suspend or revoke an agent", 342, 1, 0}, {raiseLevel, 0, 0, 0}, {"move an agent's account", 662, 696, 195}, {"resume", 0, 0, 0}},
	{{"suspend or revoke a person", 342, 1, 0}, {raiseLevel, 0, 0, 0}, {"move an agent's account", 662, 696, 195}, {"resume", 0, 0, 0}},
}

const fixedSeeds = 24

// TestRecordFollowsTheModel runs fixed seeds. CRETO_CONTROL_FOR=20m runs new ones for that long.
func TestRecordFollowsTheModel(t *testing.T) {
	lane.Volume(t)
	playSteps := func(steps []step) result { return play(t, steps, mutation{}) }
	for _, steps := range regressions {
		if played := playSteps(steps); played.found != nil {
			t.Error(played)
		}
	}
	explore(t, fixedSeeds, generate, wanted(), playSteps)
}

// explore plays the first seeds, or new ones. It fails at a mismatch, or if a wanted outcome never occurs.
func explore(t *testing.T, seeds uint64, generate func(seed uint64) []step, wanted []string, play func([]step) result) {
	first := uint64(1)
	more := func(seed uint64) bool { return seed <= seeds }
	if text := os.Getenv("CRETO_CONTROL_FOR"); text != "" {
		end := time.Now().Add(must(time.ParseDuration(text)))
		first = uint64(time.Now().UnixNano())
		more = func(uint64) bool { return time.Now().Before(end) }
	}
	seen := map[string]int{}
	seed := first
	for ; more(seed); seed++ {
		played := play(generate(seed))
		if played.found != nil {
			t.Fatalf("seed %d: %s", seed, shrink(played, play))
		}
		for name, n := range played.seen {
			seen[name] += n
		}
	}
	t.Logf("%d sequences from seed %d exercised %v", seed-first, first, seen)
	for _, name := range wanted {
		if seen[name] == 0 {
			t.Errorf("no sequence had %q", name)
		}
	}
}

// wanted returns the steps and outcomes that the sequences must exercise.
func wanted() []string {
	names := []string{
		"held call", "refused call", "call with two humans", "escape before level 8", "token for a sub-account",
		"escape, policy-allows", "escape, owner-confirmed", "escape, owner-prompted", "time outside, unsupervised",
		"record with complete=true", "record with complete=false",
	}
	for _, reason := range []string{"team-records", "team-off", "no-team"} {
		names = append(names, "escape, "+reason, "time outside, "+reason)
	}
	for _, how := range slices.Concat(forms, ways) {
		names = append(names, "escape "+how, "routine call "+how)
	}
	for _, c := range ruled {
		names = append(names, "escape of "+c.text)
	}
	for _, a := range actions {
		names = append(names, a.name)
		names = append(names, a.kinds...)
	}
	return names
}

func TestModelFindsMutations(t *testing.T) {
	lane.Volume(t)
	for _, m := range mutations {
		t.Run(m.name, func(t *testing.T) {
			find(t, fixedSeeds, generate, m.want, func(steps []step) result { return play(t, steps, m) })
		})
	}
}

// find checks that one of the first seeds has a mismatch of a kind, and that it shrinks to a few steps.
func find(t *testing.T, seeds uint64, generate func(seed uint64) []step, want string, play func([]step) result) {
	const fewSteps = 4
	for seed := uint64(1); seed <= seeds; seed++ {
		played := play(generate(seed)[:sequenceLength/2]) // which takes less time to shrink
		if played.found == nil {
			continue
		}
		shrunk := shrink(played, play)
		t.Logf("seed %d: %s", seed, shrunk)
		if shrunk.found.kind != want || len(shrunk.steps) > fewSteps {
			t.Errorf("got %q in %d steps, want %q in at most %d", shrunk.found.kind, len(shrunk.steps), want, fewSteps)
		}
		return
	}
	t.Error("no sequence found it")
}
