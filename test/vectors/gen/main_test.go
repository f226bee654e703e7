package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// TestFilesAreCurrent: the files in the repository are what the generator
// writes.
func TestFilesAreCurrent(t *testing.T) {
	lane.Volume(t)
	files, err := generate()
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range files {
		got, err := os.ReadFile(filepath.Join("..", name))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("%s is not what go run ./test/vectors/gen writes", name)
		}
	}
}
