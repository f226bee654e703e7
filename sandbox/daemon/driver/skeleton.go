package driver

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/sandbox/daemon/guest"
)

// writeSkeleton fills the layer that lies over every image. Runtimes would otherwise create missing
// mount points in the shared image, and follow the image's symbolic links to them.
func writeSkeleton(dir string, rootfs Rootfs) error {
	dirs := []string{"/proc", "/dev", "/sys", "/tmp", "/etc", guest.Home, guest.RunDir}
	if lacksVarTmp(rootfs.Dir) {
		dirs = append(dirs, "/var/tmp")
	}
	for _, name := range append(dirs, rootfs.HostDirs...) {
		if !filepath.IsAbs(name) || filepath.Clean(name) != name {
			return fmt.Errorf("host directory %q is not a clean absolute path", name)
		}
		if err := os.MkdirAll(filepath.Join(dir, name), 0o755); err != nil {
			return err
		}
	}
	for name, content := range map[string]string{
		initPath:             "",
		guest.TmpPlaceholder: "",
		"/etc/hostname":      hostname + "\n",
		"/etc/hosts":         "127.0.0.1 localhost " + hostname + "\n::1 localhost\n",
		"/etc/resolv.conf":   "nameserver " + guest.Nameserver + "\noptions timeout:30 attempts:1\n",
		"/etc/passwd": otherAccounts(rootfs.Dir, "etc/passwd", "root:x:0:0:root:/root:/bin/sh\n") +
			fmt.Sprintf("sandbox:x:%d:%[1]d:sandbox:%s:/bin/sh\n", guest.UID, guest.Home),
		"/etc/group": otherAccounts(rootfs.Dir, "etc/group", "root:x:0:\n") + fmt.Sprintf("sandbox:x:%d:\n", guest.UID),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			return err
		}
	}
	// These belong to the sandbox's user, as the image does, and must not depend on the node's umask.
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if err := os.Chown(path, guest.UID, guest.UID); err != nil {
			return err
		}
		if path == filepath.Join(dir, guest.Home) {
			return os.Chmod(path, 0o700)
		}
		if path == filepath.Join(dir, "tmp") { // runc gives a tmpfs the mode of its mount point
			return os.Chmod(path, 0o777|fs.ModeSticky)
		}
		if entry.IsDir() {
			return os.Chmod(path, 0o755)
		}
		return os.Chmod(path, 0o644)
	})
}

// lacksVarTmp reports whether /var/tmp can be added to an image without hiding one of its files.
func lacksVarTmp(image string) bool {
	if image == "" {
		return true
	}
	info, err := os.Lstat(filepath.Join(image, "var"))
	if err == nil && info.IsDir() {
		_, err = os.Lstat(filepath.Join(image, "var", "tmp"))
	}
	return errors.Is(err, fs.ErrNotExist)
}

// otherAccounts returns an image's users or groups without those that conflict with the sandbox's.
// It returns fallback unless name is a small regular file within the image.
func otherAccounts(image, name, fallback string) string {
	root, err := os.OpenRoot(image)
	if err != nil {
		return fallback
	}
	defer root.Close()
	if info, err := root.Stat(name); err != nil || !info.Mode().IsRegular() || info.Size() > 256<<10 {
		return fallback
	}
	raw, err := root.ReadFile(name)
	if err != nil {
		return fallback
	}
	var kept strings.Builder
	for line := range strings.SplitSeq(string(raw), "\n") {
		if fields := strings.Split(line, ":"); len(fields) > 2 && fields[0] != "sandbox" && fields[2] != strconv.Itoa(guest.UID) {
			kept.WriteString(line + "\n")
		}
	}
	return kept.String()
}
