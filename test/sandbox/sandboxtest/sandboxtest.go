// Package sandboxtest runs "creto dev --sandbox" for tests of the system lane, on real gVisor.
//
// A test package calls Main, which moves it to a network namespace that has only loopback:
//
//	func TestMain(m *testing.M) { sandboxtest.Main(m) }
//
//	func TestEcho(t *testing.T) {
//		lane.System(t)
//		c := sandboxtest.Shared(t)
//		s := c.Agent(t).Create(t, creto.SandboxOptions{})
//		got := sandboxtest.Shell(t, s, "echo hello")
//		...
//	}
//
// The tests use the binary in CRETO_BIN or else bin/creto, so run "make build tools" first.
package sandboxtest

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/lane"
)

// Template is the template of "creto dev --sandbox".
const Template = "python"

// patience ends a test that hangs.
const patience = 2 * time.Minute

// packageDir is the working directory before any test changes it.
var packageDir, _ = os.Getwd()

// errIsolation says why the process is not in a network namespace of its own.
var errIsolation = fmt.Errorf("TestMain does not call sandboxtest.Main")

var shared struct {
	once    sync.Once
	cluster *Cluster
	err     error
}

// Main runs the tests in a network namespace without a route out, stops the shared cluster and exits.
func Main(m *testing.M) {
	errIsolation = isolate()
	code := m.Run()
	if c := shared.cluster; c != nil {
		if code != 0 {
			fmt.Printf("log of the shared cluster:\n%s\n", c.Process.Tail())
		}
		if err := c.close(); err != nil {
			fmt.Println("stop the shared cluster:", err)
			code = 1
		}
	}
	os.Exit(code)
}

// Shared returns a cluster that all tests of the package share. The first caller's options apply.
func Shared(t testing.TB, options ...Options) *Cluster {
	t.Helper()
	bin := Binary(t)
	shared.once.Do(func() { shared.cluster, shared.err = start(bin, append(options, Options{})[0]) })
	if shared.err != nil {
		t.Fatal(shared.err)
	}
	return shared.cluster
}

// Binary returns the path of creto. It calls lane.Missing unless the host can run sandboxes.
func Binary(t testing.TB) string {
	t.Helper()
	bin := Installed(t)
	if errIsolation != nil {
		lane.Missing(t, "no network namespace: %v", errIsolation)
	}
	return bin
}

// Installed is Binary for packages that do not call Main. Their tests must not permit egress.
func Installed(t testing.TB) string {
	t.Helper()
	lane.Root(t)
	lane.Program(t, "python3")
	bin := os.Getenv("CRETO_BIN")
	for dir := packageDir; bin == "" && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if exists(filepath.Join(dir, "bin", "creto")) {
			bin = filepath.Join(dir, "bin", "creto")
		}
	}
	dir := filepath.Dir(bin)
	if bin == "" || !exists(filepath.Join(dir, "creto-sandbox-init")) || !exists(filepath.Join(dir, "tools", "runsc")) {
		lane.Missing(t, "creto, creto-sandbox-init or runsc is not built; run make build tools")
	}
	return bin
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Eventually polls until try returns nil, and fails the test with its last error if it never does.
func Eventually(t testing.TB, try func() error) {
	t.Helper()
	if err := poll(try); err != nil {
		t.Fatalf("after %s: %v", patience, err)
	}
}

func poll(try func() error) error {
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		if err := try(); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}
