package compat

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
)

// releases are those whose data today's code must read.
var releases = []string{"v0.1.0", level2, level3, level4, level5, level6, level7, level8}

// The releases that introduced feature levels.
const (
	level2 = "57c02d2"
	level3 = "da41318b"
	level4 = "bd4fdeac"
	level5 = "7d108d7e"
	level6 = "42ca1ae8"
	level7 = "f8df7693"
	level8 = "45d7268e"
)

// These releases have a second fixture, which "creto setup" made.
const (
	level5Setup = level5 + "/setup"
	level6Setup = level6 + "/setup"
	level7Setup = level7 + "/setup"
	level8Setup = level8 + "/setup"
)

// Release 0.8 has three more fixtures.
const (
	level8Invoices    = level8 + "/invoices"
	level8Keys        = level8 + "/keys"
	level8Unfinalized = level8 + "/unfinalized"
)

// about is what the generator noted.
type about struct {
	Release   string            `json:"release"`
	StateHash string            `json:"state_hash"`
	Applied   uint64            `json:"applied"`
	Commands  int               `json:"commands"`
	Size      uint64            `json:"tree_size"`
	Claim     uint64            `json:"claim_index"`
	Refusal   uint64            `json:"refusal_index"`
	Named     uint64            `json:"named_index"`
	Erased    uint64            `json:"erased_index"`
	Request   uint64            `json:"request"`
	Name      string            `json:"name"`
	Agent     string            `json:"agent"`
	Charged   map[string]uint64 `json:"charged"`
	Limit     uint64            `json:"limit"`
	Kinds     map[string]int    `json:"kinds"`
	Time      time.Time         `json:"time"` // ledger time when the node stopped; since level 2
	Vars      map[string]string `json:"vars"` // ids that commands refer to; since level 2
}

// level is the feature level that a release wrote.
func (a *about) level() uint32 {
	return map[string]uint32{
		"v0.1.0": 1, level2: 2, level3: 3, level4: 4, level5: 5, level6: 6, level7: 7, level8: 8,
		level5Setup: 5, level6Setup: 6, level7Setup: 7, level8Setup: 8, level8Invoices: 8, level8Unfinalized: 7,
	}[a.Release]
}

// servedLevel is the level at which a development cluster runs the fixture. It finalizes an earlier one.
func (a *about) servedLevel() uint32 { return max(a.level(), level.MinServed) }

func fixture(release, name string) string { return filepath.Join("testdata", release, name) }

func read(t *testing.T, release, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(fixture(release, name))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func readAbout(t *testing.T, release string) *about {
	t.Helper()
	a := new(about)
	if err := json.Unmarshal(read(t, release, "about.json"), a); err != nil {
		t.Fatal(err)
	}
	if a.Release != release || a.level() == 0 {
		t.Fatalf("about %s: got %+v", release, a)
	}
	return a
}

// step is one command of a corpus and the state hash after it.
type step struct {
	ledger.Entry
	hash nhi.Digest
}

func corpus(t *testing.T, release string) []step {
	t.Helper()
	f, err := os.Open(fixture(release, "corpus.gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(bufio.NewReader(f))
	if err != nil {
		t.Fatal(err)
	}
	var out []step
	for {
		var head [20]byte
		_, err := io.ReadFull(z, head[:])
		if errors.Is(err, io.EOF) {
			return out
		}
		if err != nil {
			t.Fatal(err)
		}
		s := step{Entry: ledger.Entry{Index: binary.BigEndian.Uint64(head[:]), Term: binary.BigEndian.Uint64(head[8:])}}
		s.Data = make([]byte, binary.BigEndian.Uint32(head[16:]))
		if _, err := io.ReadFull(z, s.Data); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(z, s.hash[:]); err != nil {
			t.Fatal(err)
		}
		out = append(out, s)
	}
}

// unpack writes a copy of a release's cluster directory (one node, its CA, its admin and its tenant) and returns its path.
func unpack(t *testing.T, release string) string {
	t.Helper()
	dir := t.TempDir()
	z := openData(t, release)
	defer z.Close()
	r := tar.NewReader(z)
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		if err != nil {
			t.Fatal(err)
		}
		if !filepath.IsLocal(h.Name) {
			t.Fatalf("archive names %q", h.Name)
		}
		path := filepath.Join(dir, h.Name)
		if h.Typeflag == tar.TypeDir {
			err = os.Mkdir(path, 0o700)
		} else {
			var b []byte
			if b, err = io.ReadAll(r); err == nil {
				err = os.WriteFile(path, b, 0o600)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// openData decompresses the archive of a release's cluster directory.
func openData(t *testing.T, release string) io.ReadCloser {
	t.Helper()
	if _, err := os.Stat(fixture(release, "data.tar.gz")); err == nil {
		z, err := gzip.NewReader(bytes.NewReader(read(t, release, "data.tar.gz")))
		check(t, err)
		return z
	}
	z, err := zstd.NewReader(bytes.NewReader(read(t, release, "data.tar.zst")))
	check(t, err)
	return z.IOReadCloser()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
