package audit

import "testing"

// TestPace: from a fiftieth of a processor to all of it while stints run undisturbed, and back when they wait.
func TestPace(t *testing.T) {
	var p pace
	if got, want := p.rest(stint, 0, false), mostRest*stint; got != want {
		t.Errorf("nothing known: got %v, want %v", got, want)
	}
	for i, want := range []int{32, 21, 14, 9, 6, 4, 2, 1, 0, 0} {
		if got := p.rest(stint, stint, true); int(got/stint) != want {
			t.Errorf("undisturbed stint %d: got a rest of %v, want %d stints", i, got, want)
		}
	}
	for i, want := range []int{3, 15, 49, 49} {
		// The first half gets its processor at once, as after a sleep.
		if got := p.rest(stint/2, stint/2, true); got != 0 {
			t.Errorf("got a rest of %v within a stint, want none", got)
		}
		if got := p.rest(2*stint, stint/2, true); int(got/stint) != want {
			t.Errorf("stint %d that waits: got a rest of %v, want %d stints", i, got, want)
		}
	}
}
