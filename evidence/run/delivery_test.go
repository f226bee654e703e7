package run

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/sandbox/runspec"
)

func TestTaskNamesUnverifiedWriters(t *testing.T) {
	got := taskText(runspec.Task{Sources: []runspec.Source{{Authors: []string{"eve"}, Unverified: []string{"ben"}}}})
	if _, names, _ := strings.Cut(got, "write access not verified: "); !strings.Contains(names, "ben") {
		t.Errorf("got %q, want a caveat about ben", got)
	}
}
