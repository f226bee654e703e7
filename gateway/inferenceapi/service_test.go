package inferenceapi

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/meter/kind"
)

func TestLeaseEndsOnlyWhileTheClusterIsAvailable(t *testing.T) {
	const s, now = time.Second, time.Hour
	for _, c := range []struct {
		name                             string
		timeout, renewed, stable, silent time.Duration
		unresolved                       bool
	}{
		{"renewed", kind.CallLease, 24 * s, now, 0, false},
		{"dead replica", kind.CallLease, 25 * s, now, 25 * s, true},
		{"no quorum", kind.CallLease, 70 * s, 0, 0, false},
		{"just after an outage", kind.CallLease, 70 * s, 10 * s, 0, false},
		{"still silent after an outage", kind.CallLease, 200 * s, 30 * s, 30 * s, true},
		{"no lease", 10 * time.Minute, 70 * s, now, 0, false},
		{"no lease, past its deadline", time.Minute, 70 * s, 0, 0, true},
	} {
		call := &calls.Call{Reservation: kind.CallReserveBody{Timeout: int64(c.timeout)}, Renewed: int64(now - c.renewed)}
		if m := callMessage(1, call, int64(now), c.stable); m.GetUnresolved() != c.unresolved || m.GetSilentNs() != int64(c.silent) {
			t.Errorf("%s: got unresolved %t and silent for %s, want %t and %s", c.name, m.GetUnresolved(), time.Duration(m.GetSilentNs()), c.unresolved, c.silent)
		}
	}
}
