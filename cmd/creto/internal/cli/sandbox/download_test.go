package sandbox

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// fakeFiles gives every directory the same entries, and every file the same contents.
type fakeFiles []*cretov1.SandboxFile

func (f fakeFiles) ListFiles(context.Context, string) ([]*cretov1.SandboxFile, error) { return f, nil }

func (fakeFiles) Download(_ context.Context, _ string, w io.Writer) error {
	_, err := io.WriteString(w, "new")
	return err
}

func TestDownloadStaysInItsDestination(t *testing.T) {
	for _, c := range []struct {
		name, typ string
		limit     uint64
		force     bool
		want      string
	}{
		{"../x", "file", 9, true, "invalid file name"},
		{"..", "directory", 9, true, "invalid file name"},
		{"a/b", "file", 9, true, "invalid file name"},
		{"", "file", 9, true, "invalid file name"},
		{"link", "file", 9, true, "not a regular file"},
		{"link", "directory", 9, true, "link"},
		{"endless", "directory", 9, true, "64 levels"},
		{"old", "file", 9, false, "exists"},
		{"old", "file", 2, true, "size limit"},
		{"x", "symlink", 9, true, ""},
	} {
		dir := t.TempDir()
		out := filepath.Join(dir, "out")
		old := filepath.Join(out, "old")
		if err := errors.Join(os.Mkdir(out, 0o700), os.Symlink("..", filepath.Join(out, "link")), os.WriteFile(old, []byte("old"), 0o600)); err != nil {
			t.Fatal(err)
		}
		d := &downloader{env: &cmdenv.Env{Err: io.Discard}, from: fakeFiles{{Name: c.name, Type: c.typ}}, force: c.force, bytesLeft: c.limit}
		if err := d.saveTree(t.Context(), "remote", out); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %q: got %v, want %q", c.typ, c.name, err, c.want)
		}
		var found []string
		err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Name() != "endless" {
				found = append(found, path)
			}
			return err
		})
		if text, _ := os.ReadFile(old); err != nil || string(text) != "old" || !slices.Equal(found, []string{dir, out, filepath.Join(out, "link"), old}) {
			t.Errorf("%s %q: got files %q, contents %q, %v; want no change", c.typ, c.name, found, text, err)
		}
	}
}

func TestSandboxTextStaysInOneCell(t *testing.T) {
	for text, want := range map[untrusted]string{"my résumé.txt": "my résumé.txt", "a\tb": `"a\tb"`, "a\nb": `"a\nb"`, "a  b": `"a  b"`, "\x1b[2J": `"\x1b[2J"`} {
		if got := text.String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	f := cmdenv.Explain(explain(&creto.SandboxError{Reason: creto.ErrNoFile, Message: "x\n  hint: y"}))
	if f.Code != cmdenv.ExitNotFound || f.Text() != "x hint: y (no_file)" || len(f.Hints) != 1 {
		t.Errorf("got %d %q %q", f.Code, f.Text(), f.Hints)
	}
}
