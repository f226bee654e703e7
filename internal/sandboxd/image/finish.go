package image

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/internal/sandboxd/guest"
)

// mountPoints must exist in an image, because a runtime cannot create them in a read-only root.
var mountPoints = []string{"/proc", "/dev", "/sys", "/tmp", guest.Home, guest.RunDir, "/.creto"}

// finish adds what every sandbox needs: mount points, the resolver on loopback and a name for the user.
func (u *unpacker) finish() error {
	u.limits = Limits{Bytes: u.written + 2*maxDocument + 1<<20, Files: u.files + 100}
	var errs []error
	for _, dir := range mountPoints {
		errs = append(errs, u.putDirectory(dir))
	}
	return errors.Join(append(errs,
		u.put("/etc/resolv.conf", []byte("nameserver "+guest.Nameserver+"\n")),
		u.put("/etc/hosts", []byte("127.0.0.1 localhost sandbox\n::1 localhost\n")),
		u.addAccount("etc/passwd", fmt.Sprintf("sandbox:x:%d:%[1]d::%s:/bin/sh", guest.UID, guest.Home)),
		u.addAccount("etc/group", fmt.Sprintf("sandbox:x:%d:", guest.UID)),
	)...)
}

// addAccount puts a line first in the user or group database, so that it wins over the image's own
// entry for the same ID.
func (u *unpacker) addAccount(name, line string) error {
	var old []byte
	if f, err := openRegular(u.root, name); err == nil {
		if old, err = readLimited(name, f); err != nil {
			return err
		}
	}
	return u.put(name, append([]byte(line+"\n"), old...))
}
