package demo

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestSearchFiles(t *testing.T) {
	dir, text := t.TempDir(), []byte("secret")
	for name, content := range map[string][]byte{
		"across": slices.Concat(make([]byte, searchBuffer-3), text),
		"empty":  nil,
		"part":   slices.Concat(make([]byte, searchBuffer), text[1:]),
		"start":  text,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, err := searchFiles(t.Context(), text, dir)
	want := []string{filepath.Join(dir, "across"), filepath.Join(dir, "start")}
	if err != nil || got.files != 4 || !slices.Equal(got.matches, want) {
		t.Errorf("got %+v, %v, want 4 files and the matches %q", got, err, want)
	}
	if _, err := searchFiles(t.Context(), text, filepath.Join(dir, "missing")); err == nil {
		t.Error("got no error for a missing directory")
	}
}
