package backend

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/sandbox/kind"
)

func TestSampleWithoutMemoryPeak(t *testing.T) {
	dir := tree(t, [2]string{"cpu.stat", "usage_usec 2000\n"}, [2]string{"memory.events", "oom 1\noom_kill 1\n"})
	g := &Cgroup{from: kind.FromCgroup2, dirs: map[string]string{"": dir}}
	want := Sample{CPU: 2 * time.Millisecond, MemoryFull: true, From: kind.FromCgroup2}
	if got, err := g.Sample(); got != want || err != nil {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}
