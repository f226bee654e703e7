package gvisor

import (
	"io"
	"os"
	"regexp"
	"strconv"
	"testing"

	"github.com/creto-systems/creto/sandbox/daemon/driver/drivertest"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
)

// BenchmarkIdle starts b.N sandboxes and reports the proportional set size of all their host
// processes. They share the pages of runsc, so run it with a fixed count: -benchtime 8x.
func BenchmarkIdle(b *testing.B) {
	d, rootfs := New(testConfig(b)), drivertest.Rootfs(b)
	check(b, d.Probe(b.Context()))
	var sandboxes []*drivertest.Sandbox
	for b.Loop() {
		s := drivertest.Start(b, d, rootfs, kind.Resources{})
		check(b, s.Client.Warm(b.Context()))
		sandboxes = append(sandboxes, s)
	}
	pssLine := regexp.MustCompile(`(?m)^Pss: +(\d+) kB`)
	var pss, charged float64
	for _, s := range sandboxes {
		charged += float64(s.Usage().Memory) / (1 << 20)
		for _, dir := range hostProcesses(s.Name) {
			rollup, _ := os.ReadFile(dir + "/smaps_rollup")
			if match := pssLine.FindSubmatch(rollup); match != nil {
				kib, _ := strconv.ParseFloat(string(match[1]), 64)
				pss += kib / 1024
			}
		}
	}
	b.ReportMetric(pss/float64(b.N), "PSS-MiB/sandbox")
	b.ReportMetric(charged/float64(b.N), "cgroup-MiB/sandbox")
}

// BenchmarkFirstByte measures the first command of a warm sandbox, until its first output.
func BenchmarkFirstByte(b *testing.B) {
	d, rootfs := New(testConfig(b)), drivertest.Rootfs(b)
	for b.Loop() {
		b.StopTimer()
		s := drivertest.Start(b, d, rootfs, kind.Resources{})
		check(b, s.Client.Warm(b.Context()))
		r, w := io.Pipe()
		b.StartTimer()
		_, err := s.Client.Start(b.Context(), guest.Command{Args: []string{"echo"}, Stdout: w})
		check(b, err)
		_, err = r.Read(make([]byte, 1))
		check(b, err)
		b.StopTimer()
		check(b, s.Destroy(b.Context()))
		b.StartTimer()
	}
}
