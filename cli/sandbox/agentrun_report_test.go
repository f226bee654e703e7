package sandbox

import "testing"

func TestNoticeLeavesTheCursorOfAFullScreenProgram(t *testing.T) {
	if got, want := notice("see\nlink", true, true), "\x1b7\x1b[Hsee link \x1b[K\x1b8"; got != want {
		t.Errorf("on a terminal: got %q, want %q", got, want)
	}
	if got, want := notice("see\nlink", false, true), "see link\n"; got != want {
		t.Errorf("in a file: got %q, want %q", got, want)
	}
}
