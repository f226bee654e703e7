package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/cluster"
)

const (
	// baseline is the release whose interfaces must keep working.
	baseline   = level7
	moduleRoot = "../.."
)

// releaseSource unpacks the source of the baseline and returns its module root.
func releaseSource(t *testing.T) string {
	t.Helper()
	dir, err := cluster.ReleaseSource(t.TempDir(), baseline)
	check(t, err)
	return dir
}

// currentBinary returns the creto binary of this checkout.
func currentBinary(t *testing.T) string {
	t.Helper()
	bin, err := cluster.Binary(t.TempDir())
	check(t, err)
	return bin
}

func readText(t *testing.T, path ...string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(path...))
	check(t, err)
	return string(b)
}

func writeText(t *testing.T, path, text string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(t, os.WriteFile(path, []byte(text), 0o600))
}

// edit is a planted change that shows whether a gate works. The gate's report must contain want,
// or be empty if want is.
type edit struct{ old, new, want string }

func (e edit) apply(t *testing.T, text string) string {
	t.Helper()
	if !strings.Contains(text, e.old) {
		t.Fatalf("cannot plant a change: %q not found", e.old)
	}
	return strings.Replace(text, e.old, e.new, 1)
}

func (e edit) applyToFile(t *testing.T, path string) {
	t.Helper()
	writeText(t, path, e.apply(t, readText(t, path)))
}

func (e edit) expect(t *testing.T, breaks []string) {
	t.Helper()
	got := strings.Join(breaks, "\n")
	if (got == "") != (e.want == "") || !strings.Contains(got, e.want) {
		t.Errorf("%q changed to %q: got report %q, want %q", e.old, e.new, got, e.want)
	}
}
