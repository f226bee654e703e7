//go:build linux

package oci

import (
	"errors"
	"testing"

	"github.com/creto-systems/creto/sandbox/batch/backend"
	"github.com/creto-systems/creto/sandbox/batch/backend/backendtest"
	"github.com/creto-systems/creto/test/lane"
)

func TestBackend(t *testing.T) {
	lane.System(t)
	lane.Race(t)
	backendtest.Suite(t, New(Config{}), true)
}

func TestProbeSaysWhatIsMissing(t *testing.T) {
	if err := New(Config{Program: "no-such-runc"}).Probe(t.Context()); !errors.Is(err, backend.ErrUnavailable) {
		t.Errorf("got %v, want ErrUnavailable", err)
	}
}

func TestKillLatency(t *testing.T) {
	lane.Long(t)
	backendtest.KillLatency(t, New(Config{}))
}
