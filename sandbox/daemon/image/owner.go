package image

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/creto-systems/creto/sandbox/daemon/guest"
)

// setOwner gives the files of the stored image in dir to the sandbox's user, who can then change
// them in a sandbox's private layer. On the host, the store's mode keeps that user out.
//
// It is separate from unpacking so that it also converts images that an earlier release stored.
func setOwner(dir string) error {
	marker := filepath.Join(dir, "owned")
	if _, err := os.Stat(marker); err == nil || os.Geteuid() != 0 { // only root starts sandboxes
		return nil
	}
	err := filepath.WalkDir(filepath.Join(dir, "rootfs"), func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(name, guest.UID, guest.UID)
	})
	if err != nil {
		return fmt.Errorf("give the image to the sandbox's user: %w", err)
	}
	return os.WriteFile(marker, nil, 0o600)
}
