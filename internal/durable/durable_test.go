package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func TestReplace(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	for _, mode := range []fs.FileMode{0o644, Private} {
		if err := ReplaceAndSync(path, []byte(mode.String()), mode); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != mode.String() {
			t.Fatalf("content = %q, %v; want %q", got, err, mode)
		}
		if info, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && info.Mode() != mode {
			t.Errorf("file = %v, %v; want mode %v", info, err, mode)
		}
	}
}

func TestFailedReplaceLeavesNoTemporaryFile(t *testing.T) {
	parent := t.TempDir()
	dir := filepath.Join(parent, "directory")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Replace(dir, nil, Private); err == nil {
		t.Error("replaced a directory with a file")
	}
	if entries, err := os.ReadDir(parent); err != nil || len(entries) != 1 {
		t.Errorf("entries = %v, %v; want only the directory", entries, err)
	}
}

func TestRename(t *testing.T) {
	from, to := filepath.Join(t.TempDir(), "from"), filepath.Join(t.TempDir(), "to")
	if err := errors.Join(os.WriteFile(from, []byte("x"), Private), Rename(from, to)); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(to); err != nil || string(got) != "x" {
		t.Errorf("content = %q, %v; want x", got, err)
	}
	if err := Rename(from, to); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("second rename: got %v, want ErrNotExist", err)
	}
}
