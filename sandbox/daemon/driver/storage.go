package driver

import (
	"fmt"

	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	// baseMemory is set aside for an instance's kernel and first process.
	baseMemory = 32 << 20
	runDirSize = 8 << 20
)

// DiskSize returns the bytes that an instance with valid limits can write. Files are kept in memory
// and killing a process does not free them, so the disk must be full before the memory is.
func DiskSize(r kind.Resources) uint64 { return min(r.Disk, (r.Memory-baseMemory)/4*3) }

// CheckDisk returns an error that names the fix if DiskSize is less than the disk limit.
func CheckDisk(r kind.Resources) error {
	if size := DiskSize(r); size < r.Disk {
		return fmt.Errorf("files are kept in memory, and %dMiB of memory holds only %dMiB of the %dMiB disk; raise memory to %dMiB or lower disk",
			r.Memory>>20, size>>20, r.Disk>>20, memoryForDisk(r.Disk)>>20)
	}
	return nil
}

// memoryForDisk returns the memory limit that a disk needs, rounded up to a whole MiB.
func memoryForDisk(disk uint64) uint64 {
	const mib = 1 << 20
	return ((disk+2)/3*4 + baseMemory + mib - 1) / mib * mib
}

// scratchMounts returns the writable mounts. When they and the root are all full, there is still
// memory for a command that deletes files.
func scratchMounts(r kind.Resources, writableRoot bool) []specs.Mount {
	private := []string{"mode=0700", fmt.Sprint("uid=", guest.UID), fmt.Sprint("gid=", guest.UID)}
	spare := r.Memory - baseMemory - DiskSize(r)
	runDir := tmpfs(guest.RunDir, runDirSize, private...)
	if writableRoot {
		return []specs.Mount{runDir, tmpfs("/dev/shm", min(r.Disk, spare/2), "mode=1777")}
	}
	return []specs.Mount{
		runDir,
		tmpfs("/dev/shm", min(r.Disk, spare/4), "mode=1777"),
		tmpfs("/tmp", min(r.Disk, spare/2), "mode=1777"),
		tmpfs(guest.Home, DiskSize(r), private...),
	}
}

func tmpfs(destination string, size uint64, options ...string) specs.Mount {
	return specs.Mount{
		Destination: destination, Type: "tmpfs", Source: "tmpfs",
		Options: append([]string{"nosuid", "nodev", fmt.Sprint("size=", size)}, options...),
	}
}
