package daemon

import (
	"testing"

	"github.com/creto-systems/creto/sandbox/kind"
)

func TestSamplesGoOnDuringTheLastSave(t *testing.T) {
	t.Parallel()
	python := testTemplate("python", 0)
	w := newWorld(t, "lease: 1h", python)
	w.assign(1, python)
	w.run(1, "a", "true")
	w.node.mu.Lock()
	s := w.node.sessions[1]
	w.node.mu.Unlock()
	work := newRunWork(s)
	work.saving.Lock() // the last save waits for it
	s.work = work
	s.end(kind.EndKilled, "")
	for n := 1; n <= 2; n++ {
		s.sampleSoon()
		w.await("a sample during the save", func() bool { return len(w.samples) == n && w.samples[n-1].End == "" })
	}
	work.saving.Unlock()
	if got := w.final(1); got.End != kind.EndKilled || got.Sequence != 3 {
		t.Errorf("got the final sample %+v, want number 3 with the end killed", got)
	}
}
