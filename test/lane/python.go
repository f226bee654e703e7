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
	return venvPython(t, "sdk", "python-env")
}

// FrameworkPython returns the interpreter of the environment "frameworks" (LangGraph, OpenAI Agents
// and Agent Framework) or "crewai", or calls [Missing]. Put sdk/python on its PYTHONPATH.
func FrameworkPython(t testing.TB, name string) string {
	t.Helper()
	if name == "claude-agent" { // only the long lane installs it
		return venvPython(t, name, name)
	}
	return venvPython(t, name, "python-frameworks")
}

func venvPython(t testing.TB, name, target string) string {
	t.Helper()
	for dir := packageDir; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		env := filepath.Join(dir, "bin", "clients", name)
		if _, err := os.Stat(filepath.Join(env, ".ready")); err == nil {
			return filepath.Join(env, "bin", "python")
		}
	}
	Missing(t, "the Python environment bin/clients/%s is not installed; run make %s", name, target)
	return ""
}
