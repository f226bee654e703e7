package bubblewrap

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/creto-systems/creto/sandbox/batch/backend"
)

// privateAncestor returns the outermost directory above rootfs that other users cannot enter, or "".
func privateAncestor(rootfs string) (string, error) {
	dir, err := filepath.Abs(rootfs)
	if err != nil {
		return "", err
	}
	if dir, err = filepath.EvalSymlinks(dir); err != nil {
		return "", err
	}
	private := ""
	for dir = filepath.Dir(dir); dir != "/"; dir = filepath.Dir(dir) {
		info, err := os.Stat(dir)
		if err != nil {
			return "", err
		}
		if othersCanEnter := info.Mode()&0o001 != 0; !othersCanEnter {
			private = dir
		}
	}
	return private, nil
}

// runWithMount runs x in a new mount namespace in which rootfs covers the directory private.
//
// bwrap resolves the path of the root file system as the run's user, even if it gets a descriptor.
// That user could reach nothing below private before, and can now reach only rootfs. No other
// process sees the mount.
func runWithMount(ctx context.Context, x *backend.Exec, rootfs, private string) (r *backend.Result, err error) {
	onDisposableThread(func() {
		if err = mountForThread(rootfs, private); err != nil {
			err = fmt.Errorf("only its owner can enter %s, and mounting the template for the run's user failed: %w; "+
				"set TMPDIR to a directory that all users can enter", private, err)
			return
		}
		r, err = x.Run(ctx)
	})
	return r, err
}

func mountForThread(source, target string) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	// Otherwise the mount propagates to the host.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return err
	}
	return unix.Mount(source, target, "", unix.MS_BIND, "")
}

// onDisposableThread calls f on a thread that ends afterward, so that f may change its namespaces.
func onDisposableThread(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread()
		// The main thread never ends, and /proc/self describes it. While it is locked, the next call gets another.
		if unix.Gettid() == unix.Getpid() {
			defer runtime.UnlockOSThread()
			onDisposableThread(f)
			return
		}
		f()
	}()
	<-done
}
