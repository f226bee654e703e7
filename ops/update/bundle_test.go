package update

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/update"
	"github.com/creto-systems/creto/nhi"
)

// The second file fills its block exactly, and the third has no block.
var contents = map[string]string{"creto": "new binary", "creto.deb": strings.Repeat("d", blockSize), "empty": ""}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func testKey(seed byte) *nhi.PrivateKey {
	return must(nhi.NewPrivateKey(bytes.Repeat([]byte{seed}, nhi.SeedSize)))
}

func write(t testing.TB, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), fileMode(filepath.Base(path) == "creto")); err != nil {
		t.Fatal(err)
	}
}

func testBundle(t testing.TB) []byte {
	t.Helper()
	dir := t.TempDir()
	var paths []string
	for name, content := range contents {
		paths = append(paths, filepath.Join(dir, name))
		write(t, filepath.Join(dir, name), content)
	}
	var b bytes.Buffer
	must(Create(&b, update.Manifest{Version: "1.2.0", Created: 1_800_000_000e9, Level: 3}, paths, testKey(1)))
	return b.Bytes()
}

// snapshot returns the content of each entry of a directory.
func snapshot(dir string) map[string]string {
	files := map[string]string{}
	for _, e := range must(os.ReadDir(dir)) {
		content, _ := os.ReadFile(filepath.Join(dir, e.Name())) // empty for a directory
		files[e.Name()] = string(content)
	}
	return files
}

func TestBundleIsAReproducibleTar(t *testing.T) {
	bundle := testBundle(t)
	if !bytes.Equal(bundle, testBundle(t)) {
		t.Error("two bundles of the same files differ")
	}
	release, err := Verify(bytes.NewReader(bundle), testKey(1).Public())
	if err != nil || release.Version != "1.2.0" {
		t.Fatalf("got %+v, %v", release, err)
	}
	got := map[string]string{}
	for archive := tar.NewReader(bytes.NewReader(bundle)); ; {
		h, err := archive.Next()
		if err == io.EOF {
			break
		}
		if err != nil || h.Format != tar.FormatUSTAR || h.FileInfo().Mode() != fileMode(h.Name == "creto") || h.ModTime.UnixNano() != release.Created {
			t.Fatalf("got header %+v, %v", h, err)
		}
		got[h.Name] = string(must(io.ReadAll(archive)))
	}
	delete(got, update.ManifestName)
	if diff := cmp.Diff(contents, got); diff != "" {
		t.Errorf("archive (-want +got):\n%s", diff)
	}
	if _, err := Verify(bytes.NewReader(bundle), testKey(2).Public()); !errors.Is(err, ErrUntrusted) {
		t.Errorf("another key: got %v, want %v", err, ErrUntrusted)
	}
}

func TestChangedBundleIsRefused(t *testing.T) {
	bundle, key := testBundle(t), testKey(1).Public()
	// The stride is coprime to the block size, so it reaches different fields in each header.
	for i := 0; i < len(bundle); i += 5 {
		changed := bytes.Clone(bundle)
		changed[i] ^= 1 << (i % 8)
		if _, err := Verify(bytes.NewReader(changed), key); !errors.Is(err, ErrMalformed) && !errors.Is(err, update.ErrSignature) {
			t.Fatalf("byte %d changed: got %v", i, err)
		}
	}
	for size := 0; size < len(bundle); size += blockSize / 4 {
		if _, err := Verify(bytes.NewReader(bundle[:size]), key); !errors.Is(err, ErrMalformed) {
			t.Fatalf("truncated to %d bytes: got %v", size, err)
		}
	}
}

func TestEntriesMustMatchTheManifest(t *testing.T) {
	bundle := testBundle(t)
	// From the end: the trailer, one block of "empty", and two blocks for each other file.
	at := func(blocks int) int { return len(bundle) - blocks*blockSize }
	manifest, binary, rest, end := bundle[:at(7)], bundle[at(7):at(5)], bundle[at(5):at(2)], bundle[at(2):]
	entry := func(h tar.Header) []byte {
		var b bytes.Buffer
		if err := tar.NewWriter(&b).WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
		return b.Bytes()
	}
	for name, c := range map[string]struct {
		parts [][]byte
		want  string
	}{
		"extra":       {[][]byte{manifest, binary, rest, entry(tar.Header{Name: "extra"}), end}, "does not list"},
		"appended":    {[][]byte{bundle, {0}}, "does not list"},
		"missing":     {[][]byte{manifest, end}, "file creto is missing"},
		"duplicate":   {[][]byte{manifest, binary, binary, rest, end}, `found entry "creto" in place of creto.deb`},
		"escaping":    {[][]byte{manifest, entry(tar.Header{Name: "../creto"}), rest, end}, `found entry "../creto"`},
		"symlink":     {[][]byte{manifest, entry(tar.Header{Name: "creto", Typeflag: tar.TypeSymlink, Linkname: "x"}), rest, end}, "header of creto"},
		"hard link":   {[][]byte{manifest, entry(tar.Header{Name: "creto", Typeflag: tar.TypeLink, Linkname: "x"}), rest, end}, "header of creto"},
		"no manifest": {[][]byte{binary, rest, end}, "does not start with"},
		"too large":   {[][]byte{header(update.ManifestName, 1<<32, false, 1)}, "larger than"},
	} {
		_, err := Verify(bytes.NewReader(slices.Concat(c.parts...)), testKey(1).Public())
		if !errors.Is(err, ErrMalformed) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestInstall(t *testing.T) {
	bundle, dir := testBundle(t), t.TempDir()
	open := func(b []byte) *Reader { return must(NewReader(bytes.NewReader(b))) }
	expect := func(dir string, want map[string]string) {
		t.Helper()
		if diff := cmp.Diff(want, snapshot(dir)); diff != "" {
			t.Fatalf("files (-want +got):\n%s", diff)
		}
	}
	files := open(bundle).Files
	binary, packages := filepath.Join(dir, "creto"), filepath.Join(dir, "packages")
	write(t, binary, "old binary")

	// The damage comes after the binary, which is already staged by then.
	damaged := bytes.Replace(bundle, []byte(contents["creto.deb"]), bytes.Repeat([]byte("x"), blockSize), 1)
	if _, err := open(damaged).Replace(binary, files[0]); !errors.Is(err, ErrMalformed) {
		t.Errorf("Replace: got %v, want %v", err, ErrMalformed)
	}
	if err := open(damaged).Extract(packages, files); !errors.Is(err, ErrMalformed) {
		t.Errorf("Extract: got %v, want %v", err, ErrMalformed)
	}
	if _, err := open(bundle).Replace(binary, files[1]); err == nil {
		t.Error("a package replaced the binary")
	}
	if _, err := open(bundle).Replace(dir, files[0]); err == nil {
		t.Error("the binary replaced a directory")
	}
	expect(dir, map[string]string{"creto": "old binary"})

	for _, want := range []bool{true, false} {
		if changed, err := open(bundle).Replace(binary, files[0]); err != nil || changed != want {
			t.Fatalf("Replace: got %v, %v, want %v", changed, err, want)
		}
		expect(dir, map[string]string{"creto": "new binary", "creto.previous": "old binary"})
	}
	if mode := must(os.Stat(binary)).Mode(); mode != 0o755 {
		t.Errorf("got mode %v, want 0755", mode)
	}
	if err := open(bundle).Extract(packages, files); err != nil {
		t.Fatal(err)
	}
	if err := open(bundle).Extract(packages, files[:1]); !errors.Is(err, fs.ErrExist) {
		t.Errorf("second Extract: got %v, want %v", err, fs.ErrExist)
	}
	expect(packages, contents)
}

// FuzzVerify checks that no other input verifies with the key of a bundle.
func FuzzVerify(f *testing.F) {
	bundle, key := testBundle(f), testKey(1).Public()
	f.Add(bundle)
	f.Add(bundle[:len(bundle)/2])
	f.Fuzz(func(t *testing.T, input []byte) {
		if _, err := Verify(bytes.NewReader(input), key); (err == nil) != bytes.Equal(input, bundle) {
			t.Fatalf("got error %v", err)
		}
	})
}

func FuzzParsePublicKey(f *testing.F) {
	valid := FormatPublicKey(testKey(1).Public())
	f.Add(valid)
	f.Add(valid[:100])
	f.Fuzz(func(t *testing.T, text []byte) {
		key, err := ParsePublicKey(text)
		if err != nil && !bytes.Equal(text, valid) {
			return
		}
		if again, err := ParsePublicKey(FormatPublicKey(key)); err != nil || again.ID() != key.ID() {
			t.Fatalf("the key does not round-trip: %v", err)
		}
	})
}
