package lane

import (
	"os"
	"path/filepath"
	"testing"
)

// packageDir is the working directory before any test changes it.
var packageDir, _ = os.Getwd()

// Python returns the interpreter of the virtual environment that has the pinned dependencies of
// sdk/python, or calls [Missing].
func Python(t testing.TB) string {
	t.Helper()
	for dir := packageDir; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		env := filepath.Join(dir, "bin", "clients", "sdk")
		if _, err := os.Stat(filepath.Join(env, ".ready")); err == nil {
			return filepath.Join(env, "bin", "python")
		}
	}
	Missing(t, "the Python SDK's dependencies are not installed; run make python-env")
	return ""
}
