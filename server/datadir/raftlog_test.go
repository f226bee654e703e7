package datadir

import "testing"

func TestOnlyTheDefaultLogSizeMayGrow(t *testing.T) {
	for maxBytes, want := range map[int64]bool{0: true, 4 << 30: false} {
		c := Config{RaftLog: RaftLogConfig{MaxBytes: maxBytes}}
		c.EnsureDefaults()
		c.EnsureDefaults() // the command and the server both call it
		if got := c.RaftLog.MayGrow(); got != want {
			t.Errorf("max_bytes %d: got %t, want %t", maxBytes, got, want)
		}
	}
}
