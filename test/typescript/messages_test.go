//go:build unix

package typescript

import (
	"bufio"
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

// testMessages runs the guide's TypeScript program as bob. Alice is the guide's Python program, and
// then testdata/exchange.py, during which both sidecars are killed.
func testMessages(t *testing.T, bin string, dev shell) {
	python := lane.Python(t)
	root, err := filepath.Abs("../..")
	check(t, err)
	guide, err := os.ReadFile(filepath.Join(root, "docs", "guides", "messaging-sdks.md"))
	check(t, err)
	code := make(map[string]string)
	for _, m := range fence.FindAllStringSubmatch(string(guide), -1) {
		code[m[1]] += m[2]
	}
	echo := filepath.Join(dev.dir, "echo.mjs") // beside the installed package
	check(t, os.WriteFile(echo, []byte(code["ts"]), 0o600))

	var pool ports.Pool
	t.Cleanup(pool.Close)
	addr, err := pool.Take()
	check(t, err)
	s := dev.with("PYTHONPATH="+filepath.Join(root, "sdk", "python"), devtest.BytecodeEnv())
	s.dir = t.TempDir()
	// The guide sends one message and exchange.py 20, so a duplicate would exceed the quota.
	s.run(t, bin, "agent", "create", "alice", "--quota", "messages=21/total")
	s.run(t, bin, "agent", "create", "bob")
	s.run(t, bin, "agent", "create", "carol")
	flags := map[string][]string{"alice": {"--messages", "--listen", addr}, "bob": {"--messages"}, "carol": {"--trust", "missing"}}
	sidecars := make(map[string]*exec.Cmd)
	startSidecar := func(agent string) {
		sidecars[agent] = s.command(t, bin, append([]string{"enforce", "--agent", agent, "--dir", agent}, flags[agent]...)...)
		start(t, sidecars[agent])
		check(t, cluster.Eventually(t.Context(), time.Minute, "the sidecar's socket", func(context.Context) error {
			conn, err := net.Dial("unix", filepath.Join(s.dir, agent, "enforcer.sock"))
			if err != nil {
				return err
			}
			return conn.Close()
		}))
	}
	for agent := range flags {
		startSidecar(agent)
	}
	start(t, s.command(t, "node", echo))
	if got := s.run(t, python, "-c", code["python"]); got != "hello\n" {
		t.Errorf("the guide's Python program printed %q, want hello", got)
	}

	// Each line of output names a sidecar to kill. The program continues meanwhile.
	exchange := s.command(t, python, filepath.Join(root, "test", "typescript", "testdata", "exchange.py"), "http://"+addr)
	out, err := exchange.StdoutPipe()
	check(t, err)
	start(t, exchange)
	var killed []string
	for lines := bufio.NewScanner(out); lines.Scan(); {
		agent := lines.Text()
		check(t, sidecars[agent].Process.Kill())
		_ = sidecars[agent].Wait() // reports the kill
		killed = append(killed, agent)
		startSidecar(agent)
	}
	check(t, exchange.Wait())
	if got, want := strings.Join(killed, " "), "alice bob"; got != want {
		t.Errorf("killed the sidecars of %q, want %q", got, want)
	}
	s.run(t, bin, "verify", "disclosure")

	// The TypeScript program is in a long poll.
	check(t, sidecars["bob"].Process.Signal(syscall.SIGTERM))
	check(t, sidecars["bob"].Wait())
}

// command returns a command that logs its standard error and is killed if it hangs.
func (s shell) command(t *testing.T, name string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = s.dir, s.env, t.Output()
	return cmd
}

// start runs a command in the background until the test's context ends.
func start(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // reports the kill, or an earlier Wait
}
