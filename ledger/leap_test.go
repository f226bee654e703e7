package ledger_test

import (
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/test/lane"
)

// A leap second, as clocks live through it: stepped by one second, which a node notices and says for a minute, or smeared over
// hours. tick holds every stamp against the rules: after the one before, and not beyond the ceiling. What is left is which
// quality tells it, and how far stamps are off meanwhile.
func TestFault12LeapSecond(t *testing.T) {
	lane.Volume(t)
	// step moves the clocks of some nodes; they say so for the minute in which they do not count.
	step := func(nodes int, by time.Duration) func(c *clocks) {
		return func(c *clocks) {
			for _, n := range c.nodes[len(c.nodes)-nodes:] {
				n.offset += int64(by)
				n.status |= timecert.Stepped
			}
			c.run(time.Minute)
			for _, n := range c.nodes {
				n.status &^= timecert.Stepped
			}
		}
	}
	slew := func(nodes int, ppm int64, d time.Duration) func(c *clocks) {
		return func(c *clocks) {
			for _, n := range c.nodes[len(c.nodes)-nodes:] {
				n.offset -= (c.Now - c.start) * ppm / 1_000_000 // begin from where it is
				n.ppm = ppm
			}
			c.run(d)
			for _, n := range c.nodes {
				n.offset += (c.Now - c.start) * n.ppm / 1_000_000
				n.ppm = 0
			}
		}
	}
	for _, tc := range []struct {
		name   string
		do     func(c *clocks)
		during []verify.QualityCode
		off    time.Duration // at its end, from what is true
	}{
		{"one of three repeats the second", step(1, -time.Second), []verify.QualityCode{good}, time.Second},
		{"one of three leaves it out", step(1, time.Second), []verify.QualityCode{good}, time.Second},
		// The certificate from before carries five seconds; then stamps stand still at its ceiling for the rest of the minute.
		{"all repeat the second", step(3, -time.Second), []verify.QualityCode{good, stale}, time.Minute},
		{"all leave it out", step(3, time.Second), []verify.QualityCode{good, stale}, time.Minute},
		{"two of three repeat it", step(2, -time.Second), []verify.QualityCode{good, stale}, time.Minute},
		// A second in 200 s is hundreds of times faster than any smear in use.
		{"all smear it", slew(3, -5000, 200*time.Second), []verify.QualityCode{good}, 1300 * time.Millisecond},
		{"one of three smears it, the others wait", slew(1, -5000, 200*time.Second), []verify.QualityCode{good}, time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newClocks(t, 3)
			c.run(5 * time.Second)
			c.wantOnly(good)
			tc.do(c)
			if c.off() > tc.off {
				t.Errorf("stamps are %v off, want at most %v", c.off(), tc.off)
			}
			t.Logf("at the end of it stamps are %v off, of %d good and %d stale ones", c.off(), c.seen[good], c.seen[stale])
			c.wantOnly(tc.during...)
			c.round() // the first in which they count again
			c.run(10 * time.Second)
			c.wantOnly(good)
			if c.off() > 1300*time.Millisecond {
				t.Errorf("stamps are %v off afterwards, want at most a second and what passes between two stamps", c.off())
			}
			c.replay()
		})
	}
}

// What nodes say about leap seconds is in the result of a round, and their clocks count all the same.
func TestLeapModes(t *testing.T) {
	for _, steps := range []bool{false, true} {
		c := newClocks(t, 3)
		if steps {
			c.nodes[1].status |= timecert.LeapSteps
		}
		r := c.round()
		got := slices.Contains(r.LeapSteps, c.Voters[1].ID)
		if got != steps || len(r.LeapSteps)+len(r.LeapSmears) != 3 || !r.Certified || len(r.Certificate.Members) != 3 {
			t.Errorf("got %d that step, %d that smear, certified %t", len(r.LeapSteps), len(r.LeapSmears), r.Certified)
		}
	}
}
