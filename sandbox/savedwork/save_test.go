package savedwork

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFilesArePrivateAndShareTheLimit(t *testing.T) {
	s := &saver{room: 10, makeDir: func() (string, error) { return t.TempDir(), nil }}
	write := func(w io.Writer) error {
		_, err := io.WriteString(w, "sixsix")
		return err
	}
	if err := s.create("lfs/first", write); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(filepath.Join(s.Dir, "lfs/first"))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("got %v and the error %v, want the mode 0600", info, err)
	}
	if err := s.create("second", write); err == nil || !strings.Contains(err.Error(), "beyond 1 GiB") {
		t.Errorf("got the error %v, want the limit", err)
	}
	if _, err := os.Stat(filepath.Join(s.Dir, "second")); err == nil {
		t.Error("a part of the second file is left")
	}
}
