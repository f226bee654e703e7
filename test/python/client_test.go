package python

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/lane"
)

// TestClientFromWheel runs the client's tests against the built package, outside the checkout.
func TestClientFromWheel(t *testing.T) {
	lane.System(t)
	env := newVenv(t)
	binary, err := cluster.Binary(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("CRETO_BINARY", binary)
	env.pip("wheel", "--no-deps", "--wheel-dir", "dist", filepath.Join(copySDK(t), "sdk", "python"))
	wheels, err := filepath.Glob(filepath.Join(env.dir, "dist", "creto-*.whl"))
	if err != nil || len(wheels) != 1 {
		t.Fatalf("got wheels %v (%v), want one", wheels, err)
	}
	env.pip("install", "--no-compile", wheels[0], "pytest")
	env.checkInstalled()
	tests := filepath.Join(repository(t), "sdk", "python", "tests", "client")
	t.Log(run(t, env.dir, env.python, "-m", "pytest", "-q", "-p", "no:cacheprovider", tests))
}

func TestInstallFromGit(t *testing.T) {
	lane.System(t)
	git, env, clone := lane.Program(t, "git"), newVenv(t), copySDK(t)
	run(t, clone, git, "init", "-q")
	run(t, clone, git, "add", ".")
	run(t, clone, git, "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false", "commit", "-qm", "test")
	env.pip("install", "--no-compile", "git+file://"+clone+"#subdirectory=sdk/python")
	env.checkInstalled()
}

// copySDK returns a new directory with sdk/python in it, so that builds leave the checkout clean.
func copySDK(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "sdk", "python"), os.DirFS("../../sdk/python")); err != nil {
		t.Fatal(err)
	}
	return dir
}

// venv is a new virtual environment that installs only from the pinned wheels.
type venv struct {
	t                   *testing.T
	dir, python, wheels string
}

func newVenv(t *testing.T) *venv {
	t.Helper()
	pinned, dir := lane.Python(t), t.TempDir()
	run(t, dir, pinned, "-m", "venv", "--without-pip", "venv")
	return &venv{t, dir, filepath.Join(dir, "venv", "bin", "python"), filepath.Join(filepath.Dir(pinned), "..", "wheels")}
}

func (v *venv) pip(command string, args ...string) {
	v.t.Helper()
	pip := []string{"-m", "pip", "--python", v.python, command, "--quiet", "--no-index", "--no-cache-dir", "--find-links", v.wheels}
	run(v.t, v.dir, lane.Program(v.t, "python3"), append(pip, args...)...)
}

func (v *venv) checkInstalled() {
	v.t.Helper()
	marker := run(v.t, v.dir, v.python, "-c", "import creto.testing, importlib.resources as r; print(r.files('creto') / 'py.typed')")
	marker = strings.TrimSpace(marker)
	if _, err := os.Stat(marker); err != nil || !strings.Contains(marker, "/venv/lib/") {
		v.t.Errorf("got %s (%v), want py.typed in the virtual environment", marker, err)
	}
	data := filepath.Join(repository(v.t), "sdk", "python", "testdata", "dev")
	run(v.t, data, filepath.Join(v.dir, "venv", "bin", "creto-verify"), "register.creto-proof", "--trust", "trust.txt")
}
