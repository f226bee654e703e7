package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// TestFileIsCurrent: the files in the repository are what the generator writes.
func TestFileIsCurrent(t *testing.T) {
	lane.Volume(t)
	v, err := generate()
	if err != nil {
		t.Fatal(err)
	}
	for name, make := range map[string]func() ([]byte, error){fileName: v.encode, hostileName: func() ([]byte, error) { return hostile(v) }} {
		want, err := make()
		if err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(filepath.Join("..", name))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("%s is not what go run ./test/vectors/ledger writes", name)
		}
	}
}
