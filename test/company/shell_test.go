//go:build linux

package company

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/internal/expect"
)

// patience only ends a test that hangs.
const patience = 5 * time.Minute

// A shell runs creto on somebody's machine. It has its own HOME, and none of the test's settings.
type shell struct {
	bin, owner, home string
	env              []string
}

func (c *company) newShell(owner string, env ...string) *shell {
	home := c.mkdir(owner)
	return &shell{bin: c.bin, owner: owner, home: home, env: append(env,
		"HOME="+home, "TMPDIR="+os.TempDir(), "GOGC="+os.Getenv("GOGC"),
		"SSL_CERT_FILE="+c.path("tls.crt"), "CRETO_CREDENTIAL_STORE=file",
	)}
}

// with returns the same shell with more variables.
func (s *shell) with(env ...string) *shell {
	return &shell{bin: s.bin, owner: s.owner, home: s.home, env: slices.Concat(s.env, env)}
}

func (s *shell) path(name string) string { return filepath.Join(s.home, name) }

func (s *shell) write(t testing.TB, name, text string) {
	t.Helper()
	expect.NoError(t, os.WriteFile(s.path(name), []byte(text), 0o600))
}

func (s *shell) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, s.bin, args...)
	cmd.Dir, cmd.Env = s.home, s.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // a test that times out runs no cleanup
	return cmd
}

// A result is a command that has ended. It prints as a transcript.
type result struct {
	prompt, stdout, stderr string
	code                   int
}

func (r result) String() string {
	return fmt.Sprintf("%s\n%s%s(exit code %d)", r.prompt, r.stdout, r.stderr, r.code)
}

// try runs a command that may fail.
func (s *shell) try(t testing.TB, args ...string) result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	return runCommand(t, s.owner+"$ creto "+strings.Join(args, " "), s.command(ctx, args...))
}

// creto runs a command that must succeed, and returns its standard output and standard error.
func (s *shell) creto(t testing.TB, args ...string) string {
	t.Helper()
	r := s.try(t, args...)
	if r.code != 0 {
		t.Fatal(r)
	}
	return r.stdout + r.stderr
}

// cretoJSON runs a command that must succeed, and decodes its output.
func (s *shell) cretoJSON(t testing.TB, v any, args ...string) {
	t.Helper()
	r := s.try(t, append(args, "-o", "json")...)
	if r.code != 0 {
		t.Fatal(r)
	}
	if err := json.Unmarshal([]byte(r.stdout), v); err != nil {
		t.Fatalf("%v\n%s", err, r)
	}
}

func runCommand(t testing.TB, prompt string, cmd *exec.Cmd) result {
	t.Helper()
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatalf("%s: %v", prompt, err)
	}
	r := result{prompt, stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
	if *transcriptFlag {
		t.Log(r)
	}
	return r
}

// waitOrKill waits for a process that was told to end.
func waitOrKill(cmd *exec.Cmd) error {
	timer := time.AfterFunc(patience, func() { _ = cmd.Process.Kill() })
	defer timer.Stop()
	return cmd.Wait()
}

// cretoBinary returns the program that CRETO_BIN names, or builds one. Package cluster does the same, but
// links every product, and `make check` would then select this test for any change.
func cretoBinary(t testing.TB) string {
	if bin := os.Getenv("CRETO_BIN"); bin != "" {
		bin, err := filepath.Abs(bin)
		expect.NoError(t, err)
		return bin
	}
	bin := filepath.Join(t.TempDir(), "creto")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", bin, "../../cmd/creto")
	if r := runCommand(t, "$ go build", build); r.code != 0 {
		t.Fatal(r)
	}
	return bin
}
