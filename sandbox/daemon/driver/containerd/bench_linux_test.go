package containerd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/sandbox/batch/backend"
	"github.com/creto-systems/creto/sandbox/batch/bubblewrap"
	"github.com/creto-systems/creto/sandbox/batch/oci"
	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/driver/drivertest"
	"github.com/creto-systems/creto/sandbox/daemon/driver/gvisor"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/test/lane"
)

// BenchmarkBackends produces the figures in docs/reference/sandbox-backends.md: the time from a cold
// start to the end of one command, and the host memory of an idle sandbox. Sandboxes stay alive and
// share pages, so run it with a fixed count: -benchtime 20x.
func BenchmarkBackends(b *testing.B) {
	config, rootfs := startContainerd(b), drivertest.Rootfs(b)
	sandboxes := func(d driver.Driver) func(*testing.B) {
		return func(b *testing.B) {
			if err := d.Probe(b.Context()); err != nil {
				lane.Missing(b, "%v", err)
			}
			var names []string
			for b.Loop() {
				s := drivertest.Start(b, d, rootfs, kind.Resources{})
				s.Expect(b, "echo ok", "ok")
				names = append(names, s.Name)
			}
			b.ReportMetric(memoryMiB(names)/float64(b.N), "PSS-MiB/sandbox")
		}
	}
	batch := func(runner backend.Backend) func(*testing.B) {
		return func(b *testing.B) {
			if err := runner.Probe(b.Context()); err != nil {
				lane.Missing(b, "%v", err)
			}
			dir := must(os.MkdirTemp("", "rootfs")) // the run's user must reach it
			defer os.RemoveAll(dir)
			check(os.Chmod(dir, 0o755))
			check(os.CopyFS(dir, os.DirFS(rootfs.Dir)))
			for _, name := range []string{"proc", "dev", "tmp"} {
				check(os.Mkdir(filepath.Join(dir, name), 0o755))
			}
			spec := backend.Spec{Name: strings.ToLower(config.Node), Rootfs: dir, Command: []string{"/bin/sh", "-c", "echo ok"}, Wall: time.Minute, Memory: 512 << 20}
			for b.Loop() {
				if got := string(must(runner.Run(b.Context(), spec)).Output); got != "ok\n" {
					b.Fatalf("got %q, want ok", got)
				}
			}
		}
	}
	b.Run("gvisor", sandboxes(gvisor.New(gvisor.Config{Runsc: "../../../../bin/tools/runsc", Init: config.Init, Node: config.Node})))
	b.Run("containerd-runc", sandboxes(newDriver(b, config)))
	b.Run("batch-bubblewrap", batch(bubblewrap.New(bubblewrap.Config{})))
	b.Run("batch-runc", batch(oci.New(oci.Config{})))
}

// memoryMiB adds up the proportional set sizes of the instances' host processes, shims included.
func memoryMiB(names []string) (total float64) {
	processes := map[string]bool{}
	for _, name := range names {
		for _, path := range drivertest.Leftovers(name) {
			if dir := filepath.Dir(path); filepath.Dir(dir) == "/proc" && dir != "/proc/self" {
				processes[dir] = true
			}
		}
	}
	for dir := range processes {
		rollup, _ := os.ReadFile(dir + "/smaps_rollup")
		var kib float64
		if _, rest, ok := strings.Cut(string(rollup), "\nPss:"); ok {
			must(fmt.Sscan(rest, &kib))
		}
		total += kib / 1024
	}
	return total
}
