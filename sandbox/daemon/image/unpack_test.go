package image

import (
	"archive/tar"
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func applyLayers(t *testing.T, layers ...[]byte) (dir string, err error) {
	dir = filepath.Join(t.TempDir(), "rootfs")
	u := must(newUnpacker(dir, Limits{Bytes: 1 << 20, Files: 200}))
	defer u.root.Close()
	for _, layer := range layers {
		if err := u.applyTar(t.Context(), bytes.NewReader(layer)); err != nil {
			return dir, err
		}
	}
	return dir, nil
}

// layerCases are layers separated by "|", and the files that result or "corrupt".
var layerCases = map[string][2]string{
	"whiteout":                {"a/x=1 a/y=2 b/z=3 | a/.wh.x .wh.b .wh.none c/.wh.d", "a/ a/y=2"},
	"whiteout of own layer":   {"a=1 | a=2 .wh.a", "a=2"},
	"whiteout of dots":        {"a/x=1 | a/.wh.. a/.wh... a/.wh.", "a/ a/x=1"},
	"opaque first":            {"a/x=1 a/d/y=2 b=3 | a/.wh..wh..opq a/z=4", "a/ a/z=4 b=3"},
	"opaque last":             {"a/x=1 a/d/y=2 | a/d/z=4 a/.wh..wh..opq", "a/ a/d/ a/d/z=4"},
	"types change":            {"a/x=1 b=2 c->b | a=3 b/ b/y=4 c=5", "a=3 b/ b/y=4 c=5"},
	"directories merge":       {"a/x=1 | a/ a/y=2", "a/ a/x=1 a/y=2"},
	"hard link keeps content": {"a=1 b=>./a | c=>/a a=2", "a=2 b=1 c=1"},
	"relative link":           {"usr/lib/ lib->usr/lib | lib/x=1", "lib->usr/lib usr/ usr/lib/ usr/lib/x=1"},
	"absolute link":           {"var/run->/run | var/run/x=1 var/run/y=2 | var/run/.wh.y", "run/ run/x=1 var/ var/run->/run"},
	"link above the root":     {"up->../.. | up/x=1", "up->../.. x=1"},
	"absolute and dot names":  {"./ /a=1 ./b=2", "a=1 b=2"},
	"name above the root":     {"../x=1", "corrupt"},
	"hard link to nothing":    {"a=>../b", "corrupt"},
	"hard link to itself":     {"a=>a", "corrupt"},
	"link loop":               {"a->b b->a a/x=1", "corrupt"},
	"file as directory":       {"a=1 a/b=2", "corrupt"},
}

func layersOf(text string) (layers [][]byte) {
	for layer := range strings.SplitSeq(text, "|") {
		var entries []any
		for entry := range strings.FieldsSeq(layer) {
			entries = append(entries, entry)
		}
		layers = append(layers, tarOf(entries...))
	}
	return layers
}

func TestLayers(t *testing.T) {
	for name, c := range layerCases {
		t.Run(name, func(t *testing.T) {
			dir, err := applyLayers(t, layersOf(c[0])...)
			got := strings.Join(listing(dir), " ")
			if errors.Is(err, ErrCorrupt) {
				got = "corrupt"
			} else if err != nil {
				t.Fatal(err)
			}
			if got != c[1] {
				t.Errorf("got %s, want %s", got, c[1])
			}
		})
	}
}

func TestModesAndSpecialFiles(t *testing.T) {
	modified := time.Unix(1_700_000_000, 0)
	dir, err := applyLayers(t, tarOf("private/", "private/key=1", tar.Header{Name: "su", Mode: 0o6700, ModTime: modified},
		tar.Header{Name: "null", Typeflag: tar.TypeChar}, tar.Header{Name: "disk", Typeflag: tar.TypeBlock}, tar.Header{Name: "pipe", Typeflag: tar.TypeFifo}))
	check(err)
	if diff := cmp.Diff([]string{"private/", "private/key=1", "su="}, listing(dir)); diff != "" {
		t.Error(diff)
	}
	for name, want := range map[string]fs.FileMode{".": fs.ModeDir | 0o755, "private": fs.ModeDir | 0o755, "private/key": 0o644, "su": 0o755} {
		if got := must(os.Stat(filepath.Join(dir, name))).Mode(); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
	if got := must(os.Stat(filepath.Join(dir, "su"))).ModTime(); !got.Equal(modified) {
		t.Errorf("got time %v, want %v", got, modified)
	}
}

func FuzzLayers(f *testing.F) {
	for _, c := range layerCases {
		layers := layersOf(c[0])
		f.Add(layers[0], layers[len(layers)-1])
	}
	f.Fuzz(func(t *testing.T, lower, upper []byte) {
		dir, _ := applyLayers(t, lower, upper)
		if beside := must(os.ReadDir(filepath.Dir(dir))); len(beside) != 1 {
			t.Errorf("got %v, want only the root", beside)
		}
	})
}
