// Package drivertest is the conformance suite for drivers, and has fixtures for tests that start
// real sandboxes. Its callers declare the system lane.
package drivertest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/internal/cgroups"
	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
)

// patience ends a hung test.
const patience = 2 * time.Minute

// Init returns the path of creto-sandbox-init. It is built unless the Makefile has done so.
func Init(t testing.TB) string {
	t.Helper()
	if creto := os.Getenv("CRETO_BIN"); creto != "" {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(creto), driver.InitName)); err == nil {
			return path
		}
	}
	path := filepath.Join(t.TempDir(), driver.InitName)
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", path, "github.com/creto-systems/creto/cmd/"+driver.InitName)
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", driver.InitName, err, out)
	}
	return path
}

// Rootfs returns an image that contains only BusyBox, in /bin.
func Rootfs(t testing.TB) driver.Rootfs {
	t.Helper()
	busybox, err := driver.FindStatic("", "busybox")
	if err != nil {
		report := t.Skipf
		if v := os.Getenv("CRETO_REQUIRE_ALL"); v != "" && v != "0" { // as lane.Missing, which only test files may import
			report = t.Fatalf
		}
		report("missing: busybox-static: %v", err)
	}
	dir := t.TempDir()
	program, err := os.ReadFile(busybox)
	check(t, err)
	check(t, os.Mkdir(filepath.Join(dir, "bin"), 0o755))
	check(t, os.WriteFile(filepath.Join(dir, "bin", "busybox"), program, 0o755))
	applets, err := exec.Command(busybox, "--list").Output()
	check(t, err)
	for applet := range strings.FieldsSeq(string(applets)) {
		if applet != "busybox" {
			check(t, os.Symlink("busybox", filepath.Join(dir, "bin", applet)))
		}
	}
	check(t, os.Chown(filepath.Join(dir, "bin"), guest.UID, guest.UID)) // as in the image store
	return driver.Rootfs{Dir: dir}
}

// Sandbox is a running instance and its client.
type Sandbox struct {
	Name string
	driver.Instance
	Client *guest.Client
}

// Start starts a sandbox that is destroyed with the test. Zero limits have their defaults.
func Start(t testing.TB, d driver.Driver, rootfs driver.Rootfs, limits kind.Resources) *Sandbox {
	t.Helper()
	s := boot(t, d, rootfs, limits)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var err error
	if s.Client, err = guest.Connect(ctx, s.Channel()); err != nil {
		_, detail := s.AwaitEnd(t)
		t.Fatalf("%v: %s", err, detail)
	}
	return s
}

// Shell runs a script and returns its combined output and its exit code.
func (s *Sandbox) Shell(t testing.TB, script string) (string, int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var out strings.Builder
	p, err := s.Client.Start(ctx, guest.Command{Args: []string{"sh", "-c", script}, Stdout: &out, Stderr: &out})
	check(t, err)
	check(t, p.Stdin.Close())
	code, err := p.Wait(ctx)
	check(t, err)
	return out.String(), code
}

// Expect fails the test unless a script succeeds and prints want, apart from surrounding space.
func (s *Sandbox) Expect(t testing.TB, script, want string) {
	t.Helper()
	if got, code := s.Shell(t, script); code != 0 || strings.TrimSpace(got) != want {
		t.Errorf("%s: got %q and exit code %d, want %q", script, got, code, want)
	}
}

// AwaitEnd waits until the instance has ended, and returns the cause.
func (s *Sandbox) AwaitEnd(t testing.TB) (kind.End, string) {
	t.Helper()
	select {
	case <-s.Done():
	case <-time.After(patience):
		t.Fatal("the instance is still running")
	}
	return s.Cause()
}

// Leftovers lists the directories, cgroups, mounts and processes that have an instance's name.
func Leftovers(name string) []string {
	var found []string
	for _, pattern := range []string{"/run/creto-sandbox/*", filepath.Join(cgroups.Mount, cgroups.Host().Base, "*/*"), "/sys/fs/cgroup/*/*/*"} {
		paths, _ := filepath.Glob(pattern + name)
		found = append(found, paths...)
	}
	memberships, _ := filepath.Glob("/proc/[0-9]*/cgroup")
	commands, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range append(append(memberships, commands...), "/proc/self/mounts") {
		status, _ := os.ReadFile(filepath.Join(filepath.Dir(file), "status"))
		if raw, _ := os.ReadFile(file); strings.Contains(string(raw), name) && !strings.Contains(string(status), "(zombie)") {
			found = append(found, file)
		}
	}
	return found
}

// Eventually waits until a condition holds.
func Eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
