//go:build linux

package company

import (
	"maps"
	"slices"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// steps records how each subtest ended, for later ones that build on it. The result of t.Run cannot
// tell them: it is also true for a subtest that was skipped or not selected.
type steps map[string]stepResult

type stepResult int

const (
	notSelected stepResult = iota
	skipped
	aborted  // by t.Fatal
	finished // perhaps with errors
)

// run runs a subtest if the steps that it needs have finished. It returns the result of t.Run.
func (s steps) run(t *testing.T, name string, step func(*testing.T), needs ...string) bool {
	t.Helper()
	s[name] = notSelected
	return t.Run(name, func(t *testing.T) {
		s[name] = aborted
		defer func() {
			if t.Skipped() {
				s[name] = skipped
			}
		}()
		s.need(t, needs...)
		step(t)
		s[name] = finished
	})
}

// need ends the test unless these earlier steps have finished.
func (s steps) need(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		result, ok := s[name]
		switch {
		case !ok:
			t.Fatalf("needs %q, which is not an earlier step", name)
		case result == notSelected:
			lane.Missing(t, "needs %q, which -run or -skip left out", name)
		case result == skipped:
			lane.Missing(t, "needs %q, which was skipped", name)
		case result == aborted:
			t.Skipf("needs %q, which failed", name) // that failure is the one to read
		}
	}
}

// needAll ends the test unless every step so far has finished.
func (s steps) needAll(t *testing.T) {
	t.Helper()
	s.need(t, slices.Sorted(maps.Keys(s))...)
}

// end keeps a test from passing if one of its steps was skipped.
func (s steps) end(t *testing.T) {
	t.Helper()
	var count int
	for _, result := range s {
		if result == skipped {
			count++
		}
	}
	if count > 0 && !t.Failed() {
		lane.Missing(t, "%d of %d steps were skipped", count, len(s))
	}
}
