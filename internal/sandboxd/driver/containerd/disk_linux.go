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

	"golang.org/x/sys/unix"
)

const (
	diskDir   = "/var/tmp"
	blockSize = 4096
)

// mountDisk copies rootfs to a new block device and mounts that at target.
//
// Firecracker and confidential guests cannot share the host's directories, but Kata attaches the
// block device that is mounted at a container's root. It opens the device for writing, so each
// instance has its own. The device and its file have no name, and vanish with the mount.
func mountDisk(ctx context.Context, rootfs, target string) error {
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
		return err
	}
	file, err := os.OpenFile(diskDir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := file.Truncate((blocks+blocks/8)*blockSize + 32<<20); err != nil { // the slack is never allocated
		return err
	}
	mkfs := exec.CommandContext(ctx, "mkfs.ext4", "-q", "-F", "-O", "^has_journal", "-b", fmt.Sprint(blockSize), "-N", fmt.Sprint(files+64), "-d", rootfs, "/proc/self/fd/3")
	mkfs.ExtraFiles = []*os.File{file}
	if out, err := mkfs.CombinedOutput(); err != nil {
		return fmt.Errorf("mkfs.ext4 from e2fsprogs: %w: %s", err, bytes.TrimSpace(out))
	}
	device, err := attachLoop(file)
	if err != nil {
		return fmt.Errorf("attach a loop device: %w", err)
	}
	defer device.Close()
	if err := os.Mkdir(target, 0o755); err != nil {
		return err
	}
	return unix.Mount(device.Name(), target, "ext4", unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV, "")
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
