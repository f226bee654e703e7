package main

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(lookEnv); dir != "" {
		if err := look(dir); err != nil {
			fmt.Fprintln(os.Stderr, "look:", err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// TestLargeLedger runs the part large with 3,000 events: that the fill is accepted, and that another process finds, proves and replays
// what a crash has left.
func TestLargeLedger(t *testing.T) {
	lane.Volume(t)
	var out bytes.Buffer
	b := &bench{out: &out}
	if err := b.grow(t, t.TempDir(), 3_000); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	figures := make(map[string]Figure)
	for _, f := range b.report.Figures {
		figures[f.Name] = f
	}
	for _, name := range []string{"large ledger, restart, with nothing in memory", "large ledger, inclusion proof built, warm", "large ledger, find 100 leaves by agent, kind, time, warm"} {
		if figures[name].Value <= 0 {
			t.Errorf("%s: got %v, want a figure\n%s", name, figures[name], &out)
		}
	}
	if got := figures["large ledger, restart, with nothing in memory"].More["applied_again"]; got < 2400 {
		t.Errorf("events that were applied again after the crash: got %v, want those since the last Sync", got)
	}
	if got := strings.Count(out.String(), "restart"); got != 2 {
		t.Errorf("looks at the store: got %d, want one at a tenth and one at the end\n%s", got, &out)
	}
}
