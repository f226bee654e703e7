package audit

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
)

// BenchmarkScale runs the binary in CRETO_BIN on two synthetic exports, one ten times the other. It
// fails if the larger takes more than twelve times the CPU time, or if a run needs 256 MiB.
func BenchmarkScale(b *testing.B) {
	if dir := os.Getenv("CRETO_SCALE_DIR"); dir != "" {
		writeScaleExport(b, dir)
		return
	}
	binary := os.Getenv("CRETO_BIN")
	if binary == "" {
		b.Skip("run make bench-audit")
	}
	const small, large, rounds = 50_000, 500_000, 3
	commands := []struct {
		name string
		args []string
	}{
		{"population", []string{"audit", "population", "--export", logFile, "--out", "out/population"}},
		{"sample", []string{"audit", "sample", "out/population", "--size", "100", "--seed", "s", "--select-only", "--out", "out/sample"}},
		{"pack", []string{"audit", "pack", "--export", logFile, "--out", "out/pack"}},
		{"verify pack", []string{"verify", "out/pack"}},
	}
	root := b.TempDir()
	run := func(cmd *exec.Cmd) *os.ProcessState {
		if out, err := cmd.CombinedOutput(); err != nil {
			b.Fatalf("%v: %v\n%s", cmd.Args, err, out)
		}
		return cmd.ProcessState
	}
	// Another process writes the exports, because a child's peak memory starts at its parent's.
	for _, events := range []int{small, large} {
		cmd := exec.CommandContext(b.Context(), os.Args[0], "-test.run=^$", "-test.bench=^BenchmarkScale$", "-test.benchtime=1x")
		cmd.Env = append(os.Environ(), "CRETO_SCALE_DIR="+filepath.Join(root, strconv.Itoa(events)))
		run(cmd)
	}
	type key struct{ command, events int }
	cpu, peakMiB := map[key]time.Duration{}, map[key]int64{}
	for range rounds {
		for _, events := range []int{small, large} {
			dir := filepath.Join(root, strconv.Itoa(events))
			check(b, os.RemoveAll(filepath.Join(dir, "out")))
			check(b, os.Mkdir(filepath.Join(dir, "out"), 0o700))
			for i, c := range commands {
				cmd := exec.CommandContext(b.Context(), binary, append(c.args, "--trust", "trust.txt")...)
				cmd.Dir = dir
				state, k := run(cmd), key{i, events}
				cpu[k] += (state.UserTime() + state.SystemTime()) / rounds
				peakMiB[k] = max(peakMiB[k], int64(state.SysUsage().(*syscall.Rusage).Maxrss)>>10)
			}
		}
	}
	for i, c := range commands {
		s, l := key{i, small}, key{i, large}
		ratio := cpu[l].Seconds() / cpu[s].Seconds()
		fmt.Printf("%-12s CPU %.2f s and %.2f s, ratio %.1f; peak RSS %d MiB and %d MiB\n", c.name, cpu[s].Seconds(), cpu[l].Seconds(), ratio, peakMiB[s], peakMiB[l])
		if ratio > 12 || max(peakMiB[s], peakMiB[l]) >= 256 {
			b.Errorf("%s missed its target", c.name)
		}
	}
}

// writeScaleExport writes as many events as the directory's name says. Calls stay open, numbers are
// skipped and senders and meters keep changing, so that the larger export fills the pack's tables.
func writeScaleExport(b *testing.B, dir string) {
	events := must(strconv.Atoi(filepath.Base(dir)))
	f := newFixture(b)
	for i := uint64(1); len(f.tenant.Leaves) < events; i++ {
		for sender := range uint64(3) {
			f.add("usage", body{1: map[string]uint64{"tokens": 5}}, amount("tokens", 5), seq(3*i+sender, 1))
		}
		f.add("usage", body{}, amount(fmt.Sprint("meter_", i), 1), seq(0, 2*i))
		f.add("usage", body{}, refused(verify.OutcomeDenied))
		call := f.add("inference.reserve", body{1: "main", 4: "large", 9: "USD", 10: 1000})
		f.add("inference.settle", body{1: call, 4: 7, 8: i%2 == 0}, amount("cost_usd", 7))
		f.breakGlass()
	}
	f.tenant.Leaves = f.tenant.Leaves[:events]
	check(b, os.Mkdir(dir, 0o700))
	check(b, os.Rename(f.export(), filepath.Join(dir, logFile)))
	check(b, os.WriteFile(filepath.Join(dir, "trust.txt"), f.ledger.Trust(), 0o600))
}
