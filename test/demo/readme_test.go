package demo

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/docs"
	"github.com/creto-systems/creto/test/lane"
)

func TestReadmeStartsWithTwoCommands(t *testing.T) {
	lane.Reads(t, "README.md")
	if got, want := docs.GuideScript(t, "../../README.md", "sh"), "make demo\nmake test\n"; got != want {
		t.Errorf("the README's first commands are %q, want %q", got, want)
	}
}

// TestReadmeCommandsShareABuild compares the flags with which they call the go command. Only
// -buildvcs may differ, because it changes no compiled library.
func TestReadmeCommandsShareABuild(t *testing.T) {
	lane.E2E(t)
	lane.Program(t, "make")
	flags := func(target string) string {
		const printFlags = `GO=echo "$$CGO_ENABLED $$GOFLAGS"; exit 1; :`
		cmd := exec.CommandContext(t.Context(), "make", "--silent", target, printFlags)
		cmd.Dir = "../.."
		cmd.Env = append(os.Environ(), "MAKEFLAGS=", "GOFLAGS=", "CGO_ENABLED=1")
		out, _ := cmd.Output() // it stops at the first go command
		return strings.TrimSpace(strings.ReplaceAll(string(out), "-buildvcs=false", ""))
	}
	demo := flags("demo")
	if test := flags("test"); test != demo || !strings.HasPrefix(demo, "0 -") {
		t.Errorf("got %q for make demo and %q for make test, want the same flags and no cgo", demo, test)
	}
}

func TestGoInstall(t *testing.T) {
	lane.E2E(t)
	cmd := exec.CommandContext(t.Context(), install(t), "demo", "--help")
	cmd.Dir = t.TempDir()
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "creto demo") {
		t.Errorf("got %v, want the demo's help:\n%s", err, out)
	}
}

// install runs "go install" with an empty directory as GOBIN, and returns the binary.
func install(t *testing.T) string {
	t.Helper()
	skipUnlessLinux(t)
	const command = "go install ./cmd/creto"
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
	cmd.Dir, cmd.Env = "../..", append(os.Environ(), "GOBIN="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return filepath.Join(dir, "creto")
}

// program returns the binary that CRETO_BIN names, or installs one.
func program(t *testing.T) string {
	t.Helper()
	skipUnlessLinux(t)
	if bin := os.Getenv("CRETO_BIN"); filepath.IsAbs(bin) {
		return bin
	}
	return install(t)
}

func skipUnlessLinux(t *testing.T) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("the demo's tests need Linux")
	}
}
