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

// TestPaceOnTwoProcessors runs the pace beside other work that wants a fixed share of the machine.
func TestPaceOnTwoProcessors(t *testing.T) {
	for _, c := range []struct{ load, least, most float64 }{ // in processors
		{0.5, 0.95, 1},
		{1, 0.4, 1},
		{1.2, 0.3, 0.8},
		{1.4, 0, 0.03},
		{2, 0, 0.03},
	} {
		var wall, idle, used, rest time.Duration
		p := pace{machine: func() ticks { return ticks{all: uint64(2 * wall / tick), idle: uint64(idle / tick)} }}
		for range 2000 {
			wall, used = wall+rest+stint, used+stint
			idle += time.Duration(float64(rest)*(2-c.load) + float64(stint)*max(0, 1-c.load))
			rest = p.rest(stint, stint, true)
		}
		got := float64(used) / float64(wall)
		if got < c.least || got > c.most {
			t.Errorf("load of %v processors: got a share of %.2f, want %v to %v", c.load, got, c.least, c.most)
		}
	}
}
