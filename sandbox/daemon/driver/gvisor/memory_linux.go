package gvisor

import (
	"io"
	"time"

	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	// headroomPerCore is how far a sandbox can exceed its limit while a process is being killed.
	headroomPerCore = 256 << 20
	maxHeadroom     = 1 << 30
	// fillRate is the allocation rate that polling allows for, in bytes per core and millisecond.
	fillRate = 4 << 20
	minPoll  = 5 * time.Millisecond
	maxPoll  = time.Second

	// gVisor frees a killed process's memory in the background. The next process is killed only when
	// usage has grown by regrowth or has not fallen for settleTime.
	regrowth   = 16 << 20
	settleTime = 2 * time.Second
	// overLimitTimeout ends a sandbox that stays above its limit, whatever its first process does.
	overLimitTimeout = 10 * time.Second
)

// memoryGroup is the part of driver.Cgroup that a memoryMonitor uses.
type memoryGroup interface {
	UnreclaimableMemory() uint64
	RaiseMemoryLimit(bytes uint64) error
	KillForMemory()
}

// A memoryMonitor enforces a sandbox's memory limit by having its largest process killed.
//
// gVisor has no OOM killer, and the host's can only end the whole sandbox. The monitor therefore
// sets the cgroup's limit above the sandbox's, and acts between the two. The guest only chooses the
// process: the measurement, the timeout and the cgroup's limit are on the host.
type memoryMonitor struct {
	group  memoryGroup
	limits kind.Resources
	killer io.ReadWriter // to guest.ServeOOM; must be closed when done is
	done   <-chan struct{}
}

func cores(r kind.Resources) uint64    { return (r.CPU + 999) / 1000 }
func headroom(r kind.Resources) uint64 { return min(cores(r)*headroomPerCore, maxHeadroom) }

// run returns when the sandbox has ended, or if the cgroup keeps enforcing the limit itself.
func (m *memoryMonitor) run() {
	// At boot, gVisor takes the size of the guest's memory from the cgroup.
	if !m.awaitKiller() {
		return
	}
	err := m.group.RaiseMemoryLimit(m.limits.Memory + headroom(m.limits))
	_, _ = m.killer.Write([]byte{0}) // lets the guest accept commands
	if err != nil {
		return
	}
	for wait := minPoll; m.sleep(wait); {
		used := m.group.UnreclaimableMemory()
		if used > m.limits.Memory {
			m.reclaim()
		}
		left := m.limits.Memory - min(used, m.limits.Memory)
		wait = min(minPoll+time.Duration(left/fillRate/cores(m.limits))*time.Millisecond, maxPoll)
	}
}

// reclaim has processes killed until the sandbox is within its limit or has ended.
func (m *memoryMonitor) reclaim() {
	defer time.AfterFunc(overLimitTimeout, m.group.KillForMemory).Stop()
	for {
		if _, err := m.killer.Write([]byte{0}); err == nil {
			m.awaitKiller()
		}
		used := m.group.UnreclaimableMemory()
		for lowest, fell := used, time.Now(); used < lowest+regrowth && time.Since(fell) < settleTime; {
			if used <= m.limits.Memory || !m.sleep(minPoll) {
				return
			}
			if used = m.group.UnreclaimableMemory(); used+1<<20 < lowest {
				lowest, fell = used, time.Now()
			}
		}
		if used <= m.limits.Memory {
			return
		}
	}
}

func (m *memoryMonitor) awaitKiller() bool {
	_, err := io.ReadFull(m.killer, make([]byte, 1))
	return err == nil
}

func (m *memoryMonitor) sleep(d time.Duration) bool {
	select {
	case <-m.done:
		return false
	case <-time.After(d):
		return true
	}
}
