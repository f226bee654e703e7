//go:build unix

package tartree

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func file(name string, mode int64) tar.Header {
	return tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: mode, Size: 3}
}

func dir(name string, mode int64) tar.Header {
	return tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: mode}
}

func symlink(name, target string) tar.Header {
	return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: target}
}

func archiveOf(t testing.TB, headers ...tar.Header) *bytes.Buffer {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range headers {
		must(t, w.WriteHeader(&h))
		_, err := w.Write([]byte("new")[:h.Size])
		must(t, err)
	}
	must(t, w.Close())
	return &b
}

// tempDir is t.TempDir for trees with read-only directories.
func tempDir(t *testing.T) string {
	root := t.TempDir()
	t.Cleanup(func() {
		_ = filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				err = os.Chmod(name, 0o700)
			}
			return err
		})
	})
	return root
}

func listing(t *testing.T, root string) map[string]string {
	found := map[string]string{}
	must(t, filepath.Walk(root, func(name string, info fs.FileInfo, err error) error {
		if err != nil || name == root {
			return err
		}
		text, err := os.Readlink(name)
		if err != nil {
			data, _ := os.ReadFile(name)
			text = fmt.Sprint(info.Mode(), string(data))
		}
		found[name[len(root)+1:]] = text
		return nil
	}))
	return found
}

func TestRoundTrip(t *testing.T) {
	from, to, long := tempDir(t), tempDir(t), strings.Repeat("ü", 100)
	o := Options{MaxBytes: 99, Replace: true, Trusted: true}
	for range 2 { // the second pass replaces files, also in a read-only directory
		must(t, Extract(archiveOf(t,
			dir("./", 0), dir("./empty/", 0o777), dir("ro", 0o555), file(long, 0o4755), file("ro/f", 0o444),
			symlink("a/link", "../ro/f"), tar.Header{Typeflag: tar.TypeLink, Name: "a/hard", Linkname: "ro/f"}, dir("a", 0o750),
		), from, o))
	}
	var b bytes.Buffer
	must(t, Pack(&b, from, nil))
	must(t, Extract(&b, to, o))
	want := map[string]string{
		"empty": "drwxrwxrwx", "ro": "dr-xr-xr-x", "ro/f": "-r--r--r--new", long: "-rwxr-xr-xnew",
		"a": "drwxr-x---", "a/link": "../ro/f", "a/hard": "-r--r--r--new",
	}
	if diff := cmp.Diff(want, listing(t, to)); diff != "" {
		t.Error(diff)
	}
}

func TestRefusedEntriesChangeNothing(t *testing.T) {
	replace := Options{MaxBytes: 9, Replace: true}
	for _, c := range []struct {
		entry tar.Header
		o     Options
		want  string
	}{
		{file("../x", 0o600), replace, "invalid file name"},
		{file("sub/../../x", 0o600), replace, "invalid file name"},
		{file(filepath.Join(t.TempDir(), "x"), 0o600), replace, "invalid file name"},
		{file(".", 0o600), replace, "invalid file name"},
		{file("link/x", 0o600), replace, "not a directory"},
		{dir("link", 0o777), replace, "not a directory"},
		{symlink("sub", "old"), replace, "a directory of that name"},
		{dir(strings.Repeat("a/", MaxDepth+1), 0o700), replace, "levels"},
		{file("old", 0o600), Options{MaxBytes: 9}, "exists"},
		{file("old", 0o600), Options{MaxBytes: 2, Replace: true}, "size limit"},
		{tar.Header{Typeflag: tar.TypeLink, Name: "x", Linkname: "old"}, replace, "unsupported"},
		{symlink("x", "/x"), replace, "lead outside"},
		{symlink("sub/x", "../.."), replace, "lead outside"},
		{symlink("sub/x", "y/.."), replace, "lead outside"},
	} {
		root := t.TempDir()
		out := root + "/out"
		must(t, errors.Join(os.MkdirAll(out+"/sub", 0o700), os.Symlink("..", out+"/link"), os.WriteFile(out+"/old", []byte("old"), 0o600)))
		before := listing(t, root)
		if err := Extract(archiveOf(t, c.entry), out, c.o); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %q", c.entry.Name, err, c.want)
		}
		if diff := cmp.Diff(before, listing(t, root)); diff != "" {
			t.Errorf("%q: %s", c.entry.Name, diff)
		}
	}
}

func FuzzExtract(f *testing.F) {
	f.Add(archiveOf(f, symlink("a", ".."), file("a/x", 0o600)).Bytes())
	f.Add(archiveOf(f, symlink("a", "../x"), file("a", 0o600)).Bytes())
	f.Add(archiveOf(f, dir("a", 0), file("a/b", 0o600)).Bytes()[:1025])
	f.Fuzz(func(t *testing.T, archive []byte) {
		root := tempDir(t)
		must(t, os.Mkdir(root+"/out", 0o700))
		_ = Extract(bytes.NewReader(archive), root+"/out", Options{MaxBytes: 1 << 20, Replace: true, ExternalLinks: true})
		if entries, err := os.ReadDir(root); err != nil || len(entries) != 1 {
			t.Errorf("got %v, %v; want only the destination", entries, err)
		}
	})
}
