//go:build unix

package secretfile

import (
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
)

func TestTokenFileModes(t *testing.T) {
	for _, c := range []struct {
		uid  uint32
		mode fs.FileMode
		want bool
	}{{1000, 0o600, false}, {1000, 0o440, true}, {0, 0o440, false}, {0, 0o640, false}, {0, 0o660, true}, {0, 0o444, true}} {
		info, err := fstest.MapFS{"token": {Mode: c.mode, Sys: &syscall.Stat_t{Uid: c.uid}}}.Stat("token")
		if err != nil {
			t.Fatal(err)
		}
		if got := exposed(info, OwnerOrRootGroup); got != c.want {
			t.Errorf("user %d, mode %#o: got exposed %v, want %v", c.uid, c.mode, got, c.want)
		}
		if got, want := exposed(info, Owner), c.mode != 0o600; got != want {
			t.Errorf("user %d, mode %#o: got exposed %v for Owner, want %v", c.uid, c.mode, got, want)
		}
	}
}

func TestAccess(t *testing.T) {
	path := write(t, "key")
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	for access, refused := range map[Access]bool{Anyone: false, Owner: true, OwnerOrRootGroup: true} {
		_, textErr := Read(path, Options{Limit: 8, Access: access})
		_, prefixErr := ReadPrefix(path, 8, access)
		for _, err := range []error{textErr, prefixErr} {
			if got := err != nil && strings.Contains(err.Error(), "run chmod 600"); got != refused {
				t.Errorf("access %d: got %v, want refused: %t", access, err, refused)
			}
		}
	}
}
