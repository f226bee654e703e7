package datadir

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/nhi"
)

// The keys of a join are kept before it asks, and found again by the same token only.
func TestJoinKeys(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	a, b := nhi.Digest{1}, nhi.Digest{2}
	keys := func(token nhi.Digest) *JoinKeys {
		t.Helper()
		k, err := OpenJoin(rand.Reader, dir, token)
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	first := keys(a)
	again := keys(a)
	if again.ID != first.ID || !again.TLS.Equal(first.TLS) || !bytes.Equal(again.Key.Seed(), first.Key.Seed()) ||
		!bytes.Equal(again.PQ.Seed(), first.PQ.Seed()) || !again.Ed.Equal(first.Ed) {
		t.Error("the same token: got other keys")
	}
	if info, err := os.Stat(filepath.Join(dir, pendingFile)); err != nil || info.Mode().Perm() != 0o600 && os.PathSeparator == '/' {
		t.Errorf("file: got %v, %v, want mode 0600", info, err)
	}
	if keys(b).ID == first.ID {
		t.Error("another token: got the keys of the first")
	}
	path := filepath.Join(dir, pendingFile)
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, raw[:len(raw)/2], 0o600); err != nil {
		t.Fatal(err)
	}
	k := keys(b)
	if err := os.Mkdir(filepath.Join(dir, StateDir), 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenJoin(rand.Reader, dir, b); !errors.Is(err, fs.ErrExist) {
		t.Errorf("directory of a node that has run: got %v, want refused", err)
	}
	if err := os.Remove(filepath.Join(dir, StateDir)); err != nil {
		t.Fatal(err)
	}
	if keys(b).ID != k.ID {
		t.Error("a refused join has touched the keys")
	}
}
