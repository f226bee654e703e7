package cmdenv

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// What root does in a directory of somebody else's is theirs, and root is root again afterwards.
func TestAsOwner(t *testing.T) {
	lane.System(t)
	lane.Root(t)
	dir, err := os.MkdirTemp("", "creto-owner-") // t.TempDir lies in a directory that only root may enter
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	const nobody = 65534
	if err := os.Chown(dir, nobody, nobody); err != nil {
		t.Fatal(err)
	}
	for name, in := range map[string]func(string, func() error) error{"inside": AsOwner, "outside": func(_ string, do func() error) error { return do() }} {
		file := filepath.Join(dir, name)
		if err := in(dir, func() error { return os.WriteFile(file, nil, 0o600) }); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(file)
		if err != nil {
			t.Fatal(err)
		}
		want := uint32(0)
		if name == "inside" {
			want = nobody
		}
		if got := info.Sys().(*syscall.Stat_t); got.Uid != want || got.Gid != want {
			t.Errorf("%s: got a file of %d:%d, want %d", name, got.Uid, got.Gid, want)
		}
	}
}
