package boundedfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestRead(t *testing.T) {
	const contents = "\xff\r\n"
	path := filepath.Join(t.TempDir(), "file")
	if _, err := Read(path, 3); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v for a missing file, want fs.ErrNotExist", err)
	}
	if err := os.WriteFile(path, []byte(contents), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := Read(path, 3); err != nil || string(got) != contents {
		t.Errorf("got %q and %v, want %q", got, err, contents)
	}
	want := path + " is larger than 2 bytes"
	if got, err := Read(path, 2); got != nil || err == nil || err.Error() != want {
		t.Errorf("got %q and %v, want the error %q", got, err, want)
	}
}
