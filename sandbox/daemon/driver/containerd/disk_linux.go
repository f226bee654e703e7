package containerd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	specs "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

const (
	diskDir   = "/var/tmp"
	blockSize = 4096
)

// moveRootToDisk copies a specification's root to a new block device, and changes the specification
// to expect that device as the task's root mount. Firecracker and confidential guests need this,
// because they cannot share the host's directories.
//
// Bind mounts become part of the disk. runtime-rs would send each file to the guest in one message
// of at most 4 MiB, and the first process already has about 3 MiB without its symbols.
func moveRootToDisk(ctx context.Context, spec *specs.Spec) (*os.File, error) {
	rootfs := spec.Root.Path
	var kept []specs.Mount
	for _, m := range spec.Mounts {
		if m.Type != "bind" {
			kept = append(kept, m)
		} else if err := unix.Mount(m.Source, filepath.Join(rootfs, m.Destination), "", unix.MS_BIND, ""); err != nil { // it ends with the bundle
			return nil, fmt.Errorf("mount %s: %w", m.Source, err)
		}
	}
	spec.Root.Path, spec.Mounts = "rootfs", kept // relative to containerd's own bundle
	return newDisk(ctx, rootfs)
}

// newDisk returns a loop device with a copy of rootfs. Kata opens it for writing, so each instance
// has its own. The kernel frees the device and its unnamed file when its last user closes it.
func newDisk(ctx context.Context, rootfs string) (*os.File, error) {
	var files, blocks int64
	err := filepath.WalkDir(rootfs, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			files, blocks = files+1, blocks+info.Size()/blockSize+2
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	file, err := os.OpenFile(diskDir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if err := file.Truncate((blocks+blocks/8)*blockSize + 32<<20); err != nil { // the slack is never allocated
		return nil, err
	}
	mkfs := exec.CommandContext(ctx, "mkfs.ext4", "-q", "-F", "-O", "^has_journal", "-b", fmt.Sprint(blockSize), "-N", fmt.Sprint(files+64), "-d", rootfs, "/proc/self/fd/3")
	mkfs.ExtraFiles = []*os.File{file}
	if out, err := mkfs.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("mkfs.ext4 from e2fsprogs: %w: %s", err, bytes.TrimSpace(out))
	}
	device, err := attachLoop(file)
	if err != nil {
		return nil, fmt.Errorf("attach a loop device: %w", err)
	}
	return device, nil
}

func attachLoop(file *os.File) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	for range 100 {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, err
		}
		device, err := os.OpenFile(fmt.Sprint("/dev/loop", number), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		err = unix.IoctlLoopConfigure(int(device.Fd()), &unix.LoopConfig{Fd: uint32(file.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}})
		if err == nil {
			return device, nil
		}
		device.Close()
		if !errors.Is(err, unix.EBUSY) { // another process took the device first
			return nil, err
		}
	}
	return nil, unix.EBUSY
}
