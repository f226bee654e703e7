package evidence

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
)

func TestDownloadLeavesNoPartialFileAndOverwritesNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "export")
	download := func(parts ...io.Reader) error {
		_, err := Download(t.Context(), path, func(context.Context) (io.Reader, error) { return io.MultiReader(parts...), nil })
		return err
	}
	if err := download(strings.NewReader("half"), iotest.ErrReader(io.ErrClosedPipe)); !errors.Is(err, io.ErrClosedPipe) {
		t.Fatalf("broken stream: got %v", err)
	}
	check(t, download(strings.NewReader("first")))
	if err := download(strings.NewReader("second")); !errors.Is(err, fs.ErrExist) {
		t.Errorf("existing file: got %v", err)
	}
	if b, err := os.ReadFile(path); string(b) != "first" {
		t.Errorf("got %q, %v", b, err)
	}
	if _, err := ReadHeader(path); !errors.As(err, new(*HeaderError)) {
		t.Errorf("got %v, want a HeaderError", err)
	}
}
