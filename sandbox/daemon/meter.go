package daemon

import (
	"time"

	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/kind"
)

// memoryUnit is a thousandth of a GiB-second, in KiB-milliseconds.
const memoryUnit = 1 << 20

// A meter turns an instance's counters into the usage of consecutive samples.
type meter struct {
	limits kind.Resources

	sampledAt  time.Time
	sampledCPU time.Duration

	observedAt time.Time
	cpu        time.Duration
	memory     uint64 // KiB at the last observation
	memoryTime uint64 // KiB-milliseconds that no sample has reported
}

// newMeter starts at u, so that an instance's start and its time in the pool are not charged.
func newMeter(limits kind.Resources, now time.Time, u driver.Usage) *meter {
	m := &meter{limits: limits, sampledAt: now, sampledCPU: u.CPU, observedAt: now}
	m.observe(now, u)
	return m
}

// observe integrates the memory in use since the previous observation, by the trapezoidal rule.
func (m *meter) observe(now time.Time, u driver.Usage) {
	elapsed := now.Sub(m.observedAt).Truncate(time.Millisecond)
	memory := min(u.Memory, m.limits.Memory) >> 10
	m.memoryTime += (m.memory + memory) * uint64(elapsed.Milliseconds()) / 2
	m.observedAt, m.memory, m.cpu = m.observedAt.Add(elapsed), memory, max(m.cpu, u.CPU)
}

// take returns the usage from the previous take to the last observation. It stays within what the
// ledger accepts. CPU may be twice the limit, because the kernel throttles per period, and what is
// above that goes into the next sample.
func (m *meter) take() kind.Counters {
	wall := m.observedAt.Sub(m.sampledAt)
	most := m.limits.Most(int64(wall))
	used := kind.Counters{
		CPU:        min(uint64(m.cpu-m.sampledCPU), 2*most.CPU),
		Wall:       uint64(wall),
		MemoryTime: min(m.memoryTime/memoryUnit, most.MemoryTime),
	}
	m.sampledAt = m.observedAt
	m.sampledCPU += time.Duration(used.CPU)
	m.memoryTime %= memoryUnit
	return used
}
