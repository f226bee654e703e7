package driver

import (
	"fmt"
	"testing"

	"github.com/creto-systems/creto/sandbox/kind"
)

func TestFullMountsLeaveMemory(t *testing.T) {
	for _, r := range []kind.Resources{kind.DefaultResources(), {Memory: 64 << 20, Disk: 1 << 40}, {Memory: 1 << 40, Disk: 1 << 40}} {
		for writableRoot, total := range map[bool]uint64{false: 0, true: DiskSize(r)} {
			for _, m := range scratchMounts(r, writableRoot) {
				var size uint64
				for _, option := range m.Options {
					fmt.Sscanf(option, "size=%d", &size)
				}
				if total += size; size == 0 {
					t.Errorf("%+v: %s is unlimited", r, m.Destination)
				}
			}
			if most := r.Memory - 24<<20; total > most {
				t.Errorf("%+v: got %d writable bytes, want at most %d", r, total, most)
			}
		}
	}
}

func TestMemoryForDisk(t *testing.T) {
	for _, disk := range []uint64{24 << 20, 1e8, 256 << 20, 2 << 30} {
		memory := memoryForDisk(disk)
		enough, less := DiskSize(kind.Resources{Memory: memory, Disk: disk}), DiskSize(kind.Resources{Memory: memory - 1<<20, Disk: disk})
		if enough != disk || less >= disk {
			t.Errorf("disk %d: got sizes %d and %d with %d bytes of memory and 1 MiB less, want only the first to fit", disk, enough, less, memory)
		}
	}
}
