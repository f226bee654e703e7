package backendtest

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/sandbox/batch/backend"
	"github.com/creto-systems/creto/sandbox/kind"
)

// KillLatency checks that a backend kills a run soon after its wall limit. It needs an idle machine.
func KillLatency(t *testing.T, b backend.Backend) {
	Ready(t, b)
	rootfs, program := Build(t, "github.com/creto-systems/creto/sandbox/batch/backend/backendtest/probe")
	s := suite{t, b, rootfs, program, new(int)}
	spec := s.spec("spin")
	spec.Wall = 300 * time.Millisecond
	if r := s.run(spec); r.Status != kind.Killed || r.Wall > 10*time.Second {
		t.Errorf("got %s after %s, want killed within 10s", r.Status, r.Wall)
	}
}
