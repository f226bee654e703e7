package datadir

import (
	"strings"
	"testing"
	"time"
)

func TestNodeRefusesARestoreInItsFuture(t *testing.T) {
	cfg, now := &Config{DataDir: t.TempDir()}, time.Now()
	if err := cfg.WriteRestoreTime(now.Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := cfg.ConfirmRestoreTime(now); err == nil || !strings.Contains(err.Error(), "1h0m0s ahead of this node's clock") {
			t.Errorf("got %v, want a refusal", err)
		}
	}
	// Once the node has started, a clock that is set back does not stop it.
	for _, at := range []time.Time{now.Add(time.Hour - time.Second), now} {
		if err := cfg.ConfirmRestoreTime(at); err != nil {
			t.Error(err)
		}
	}
}
