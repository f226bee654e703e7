package driver

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/creto-systems/creto/internal/cgroups"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
)

func (b *Bundle) mount(rootfs Rootfs) error {
	if err := unix.Mount("creto-sandbox", b.Dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0700,size=4m"); err != nil {
		return fmt.Errorf("mount a tmpfs at %s: %w; a node in a container needs a privileged one", b.Dir, err)
	}
	skeleton, empty := filepath.Join(b.Dir, "skeleton"), filepath.Join(b.Dir, "empty")
	for _, dir := range []string{b.Rootfs, skeleton, empty} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			return err
		}
	}
	if err := writeSkeleton(skeleton, rootfs); err != nil {
		return err
	}
	return b.mountOverlay(rootfs, unix.MS_RDONLY, "")
}

// MakeWritable puts a private layer of DiskSize bytes over the image, for a runtime that uses the
// host's kernel. The layer is in memory, which is charged to the cgroup of the process that writes.
func (b *Bundle) MakeWritable(spec Spec) error {
	layer := filepath.Join(b.Dir, "layer")
	if err := os.Mkdir(layer, 0o700); err != nil {
		return err
	}
	if err := unix.Mount("creto-sandbox", layer, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, fmt.Sprint("mode=0700,size=", DiskSize(spec.Resources))); err != nil {
		return fmt.Errorf("mount a tmpfs at %s: %w", layer, err)
	}
	upper, work := filepath.Join(layer, "upper"), filepath.Join(layer, "work")
	if err := errors.Join(os.Mkdir(work, 0o700), os.Mkdir(upper, 0o755), os.Chmod(upper, 0o755), os.Chown(upper, guest.UID, guest.UID)); err != nil {
		return err
	}
	detach(b.Rootfs)
	return b.mountOverlay(spec.Rootfs, 0, ",upperdir="+upper+",workdir="+work)
}

func (b *Bundle) mountOverlay(rootfs Rootfs, flags uintptr, upperOptions string) error {
	skeleton, empty := filepath.Join(b.Dir, "skeleton"), filepath.Join(b.Dir, "empty")
	// A descriptor spares escaping the commas and colons of a path.
	image, err := os.Open(cmp.Or(rootfs.Dir, empty))
	if err != nil {
		return fmt.Errorf("open the image: %w", err)
	}
	defer image.Close()
	options := fmt.Sprintf("lowerdir=%s:/proc/self/fd/%d", skeleton, image.Fd()) + upperOptions
	if err := unix.Mount("creto-sandbox", b.Rootfs, "overlay", flags|unix.MS_NOSUID|unix.MS_NODEV, options); err != nil {
		return fmt.Errorf("mount an overlay of %s: %w; sandboxes need overlayfs (`modprobe overlay`)", image.Name(), err)
	}
	return nil
}

// detach unmounts dir and everything below it. A failure shows when dir is removed.
func detach(dir string) { _ = unix.Unmount(dir, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) }

// watchOOM does for cgroup v1 what memory.events and memory.oom.group do for v2.
func (g *Cgroup) watchOOM() error {
	control, err := os.Open(g.file("memory.oom_control"))
	if err != nil {
		return err
	}
	defer control.Close()
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return err
	}
	events := os.NewFile(uintptr(fd), "eventfd")
	if err := cgroups.Write(filepath.Join(g.dir("memory"), "cgroup.event_control"), fmt.Sprint(fd, control.Fd())); err != nil {
		events.Close()
		return err
	}
	g.oomEvents = events
	go func() {
		if _, err := events.Read(make([]byte, 8)); err != nil {
			return
		}
		// The event also fires when a runtime removes the group.
		if _, err := os.Stat(g.file("memory.oom_control")); err == nil {
			g.oomKilled.Store(true)
			if g.killAll.Load() {
				g.Kill()
			}
		}
	}()
	return nil
}
