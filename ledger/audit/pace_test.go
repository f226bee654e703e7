package audit

import (
	"testing"
	"time"
)

// TestPace: from a fiftieth of a processor to all of it on an idle machine, and back on a full one or when it is held back.
func TestPace(t *testing.T) {
	var now ticks
	p := pace{machine: func() ticks { return now }}
	if got, want := p.rest(stint, 0, false), mostRest*stint; got != want {
		t.Errorf("nothing known: got %v, want %v", got, want)
	}
	for _, c := range []struct {
		name    string
		idle    uint64        // of 100
		stretch time.Duration // how many times as long a stint takes as it computes
		rests   []time.Duration
	}{
		{"idle", 40, 2, []time.Duration{24, 12, 6, 3, 1, 0, 0}},
		{"full", 30, 1, []time.Duration{1, 3, 7}},
		{"held back", 90, 5, []time.Duration{15, 31, 49, 49}},
	} {
		for i, want := range c.rests {
			now.all, now.idle = now.all+100, now.idle+c.idle
			if got := p.rest(c.stretch*stint/2, stint/2, true); got != 0 {
				t.Errorf("%s: got a rest of %v within stint %d, want none", c.name, got, i)
			}
			if got := p.rest(c.stretch*stint/2, stint/2, true); got != want*stint {
				t.Errorf("%s: got a rest of %v after stint %d, want %v", c.name, got, i, want*stint)
			}
		}
	}
}
