package cmdenv

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// AsOwner does something in a node's directory as the user that owns it, if root was asked to: a node that runs as its own user could not open
// what root had written there.
func AsOwner(dir string, do func() error) error {
	info, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 {
		return do() // which knows what to say about a directory that is not there
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok || owner.Uid == 0 {
		return do()
	}
	if err := errors.Join(syscall.Setresgid(-1, int(owner.Gid), -1), syscall.Setresuid(-1, int(owner.Uid), -1)); err != nil {
		return fmt.Errorf("act as the owner of %s: %w", dir, err)
	}
	err = do()
	return errors.Join(err, syscall.Setresuid(-1, 0, -1), syscall.Setresgid(-1, 0, -1))
}
