package admission

import (
	"errors"
	"testing"
)

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// A drain refuses new calls from its beginning, and is idle when the last of the old ones has ended.
func TestDrain(t *testing.T) {
	d := NewDrain()
	var ends []func()
	for range 2 {
		end, err := d.Enter()
		if err != nil {
			t.Fatal(err)
		}
		ends = append(ends, end)
	}
	if d.On() || isClosed(d.Begun()) {
		t.Error("it has begun by itself")
	}
	idle := d.Begin()
	if _, err := d.Enter(); !errors.Is(err, errDraining) {
		t.Errorf("a new call: got %v, want %v", err, errDraining)
	}
	if !d.On() || !isClosed(d.Begun()) {
		t.Error("it has not begun")
	}
	ends[0]()
	if isClosed(idle) {
		t.Error("idle with a call under way")
	}
	ends[1]()
	if !isClosed(idle) || !isClosed(d.Begin()) {
		t.Error("not idle after the last call")
	}
	if !isClosed(NewDrain().Begin()) {
		t.Error("not idle without calls")
	}
}
