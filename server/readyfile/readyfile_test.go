package readyfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ready.json")
	if _, err := Read(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing file: got %v, want fs.ErrNotExist", err)
	}
	for text, want := range map[string]string{
		`{"grpc": ["127.0.0.1:1"], "pid": 7, "later_field": 1}`: "",
		`{"pid": 7}`:                   "no gRPC address",
		`{"grpc": [`:                   "unexpected end",
		strings.Repeat(" ", maxSize+1): "larger than",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		f, err := Read(path)
		if want == "" && (err != nil || f.PID != 7) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%.60q: got %+v, %v, want error %q", text, f, err, want)
		}
	}
}
