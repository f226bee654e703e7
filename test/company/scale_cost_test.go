//go:build linux

package company

import (
	"io/fs"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/creto-systems/creto/test/internal/expect"
)

// nodeCPU returns the CPU time that the running nodes have used together.
func (c *company) nodeCPU(t testing.TB) (sum time.Duration) {
	for _, h := range c.runningHosts() {
		var used unix.Timespec
		clock := int32(^h.server.Process.Pid<<3 | 2) // as clock_getcpuclockid(3) computes it
		expect.NoError(t, unix.ClockGettime(clock, &used))
		sum += time.Duration(used.Nano())
	}
	return sum
}

// cost returns the nodes' CPU time during some work, and its duration, in milliseconds.
func (c *company) cost(t testing.TB, work func()) (cpu, elapsed float64) {
	before, start := c.nodeCPU(t), time.Now()
	work()
	return milliseconds(c.nodeCPU(t) - before), milliseconds(time.Since(start))
}

// idleCores measures how much of a core the nodes use without requests.
func (c *company) idleCores(t testing.TB) float64 {
	var samples []float64
	for range 5 {
		cpu, elapsed := c.cost(t, func() { time.Sleep(time.Second) })
		samples = append(samples, cpu/elapsed)
	}
	return slices.Min(samples) // too high a figure would hide the cost of a task
}

// storeBytes returns the size of one node's state store. It stops the node, which flushes the store.
func (c *company) storeBytes(t testing.TB) (sum int64) {
	h := c.hosts[len(c.hosts)-1]
	h.stop(t)
	expect.NoError(t, filepath.Walk(h.path("data/state"), func(path string, file fs.FileInfo, err error) error {
		if ext := filepath.Ext(path); err == nil && (ext == ".sst" || ext == ".blob") {
			sum += file.Size()
		}
		return err
	}))
	h.start(t)
	h.awaitListener(t)
	h.awaitGateway(t, c)
	return sum
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

func median(samples []float64) float64 { return slices.Sorted(slices.Values(samples))[len(samples)/2] }
