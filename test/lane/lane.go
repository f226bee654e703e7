// Package lane lets a test declare which lane of the test gate runs it.
//
// Call one lane function as the first statement of a top-level test. The gate reads that call
// from the source, so it must not be in a helper or a subtest. A test without one is a unit test:
// it needs only Go.
//
//	func TestUpgrade(t *testing.T) {
//		lane.E2E(t)
//		python := lane.Program(t, "python3")
//		...
//	}
//
// "go test -short" runs only unit tests. Plain "go test" runs every lane except [Long].
package lane

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

const (
	// Env is the environment variable in which the gate names the lane of a test process.
	Env = "CRETO_LANE"
	// RequireAllEnv is the environment variable that turns a missing prerequisite into a failure.
	RequireAllEnv = "CRETO_REQUIRE_ALL"
)

// Integration marks a test that runs servers or clusters in its own process, in real time.
// .ci/run runs it under the race detector.
func Integration(t testing.TB) {
	t.Helper()
	enter(t, "integration")
}

// Demo marks the test of "creto demo". Of the lanes that run binaries, "make test" includes only
// this one.
func Demo(t testing.TB) {
	t.Helper()
	enter(t, "demo")
}

// Volume marks a test that is dominated by computation, such as thousands of signatures or a
// simulation. The gate runs it without the race detector, which would slow it tenfold.
func Volume(t testing.TB) {
	t.Helper()
	enter(t, "volume")
}

// CLI marks a test that runs the creto binary and needs no other program.
func CLI(t testing.TB) {
	t.Helper()
	enter(t, "cli")
}

// E2E marks a test that builds or runs a binary. It may use Go and Python.
func E2E(t testing.TB) {
	t.Helper()
	enter(t, "e2e")
}

// System marks a test that needs root, system packages or third-party clients.
func System(t testing.TB) {
	t.Helper()
	enter(t, "system")
}

// Long marks a test that is too expensive for the gate or asserts a wall-clock limit. It runs only
// with CRETO_LANE=long, as "make test-long" sets it.
func Long(t testing.TB) {
	t.Helper()
	if os.Getenv(Env) == "" {
		t.Skipf("long lane: set %s=long to run it", Env)
	}
	enter(t, "long")
}

// Race makes .ci/run run the test under the race detector. Call it after [E2E] or [System].
// The gate reads the call from the source; it does nothing at run time.
func Race(testing.TB) {}

// Reads declares inputs that the tests in the calling file read from outside their package, so that
// the gate selects and repeats those tests when an input changes. Each pattern is a string literal
// that names a file, a directory or a glob from the repository root.
// The gate reads the call from the source; it does nothing at run time.
func Reads(t testing.TB, patterns ...string) {}

// PackageReads is like [Reads], for all tests of the package. Call it in a test file:
//
//	var _ = lane.PackageReads("docs/runbooks")
func PackageReads(patterns ...string) struct{} { return struct{}{} }

func enter(t testing.TB, name string) {
	t.Helper()
	if testing.Short() {
		t.Skipf("%s lane: not run with -short", name)
	}
	// Skipping here would leave the test out of every lane.
	if running := os.Getenv(Env); running != "" && running != name {
		t.Fatalf("%s test reached with %s=%s: declare the lane once, in the top-level test", name, Env, running)
	}
}

// RequireAll reports whether a missing prerequisite fails a test.
func RequireAll() bool {
	v := os.Getenv(RequireAllEnv)
	return v != "" && v != "0"
}

// Missing ends a test whose prerequisite is absent. The test is skipped, or fails under
// CRETO_REQUIRE_ALL.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	reason := fmt.Sprintf(format, args...)
	if RequireAll() {
		t.Fatalf("%s (%s is set)", reason, RequireAllEnv)
	}
	t.Skip(reason)
}

// Program returns the path of a program on the PATH, or calls [Missing].
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, "%s is not installed", name)
	}
	return path
}

// Root calls [Missing] unless the test runs as root.
func Root(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 {
		Missing(t, "requires root")
	}
}
