//go:build linux

package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

// A runner starts "creto run --sandbox" for one agent, in its own directory.
type runner struct {
	cluster *sandboxtest.Cluster
	agent   *sandboxtest.Agent
	dir     string
}

func TestRunCommand(t *testing.T) {
	lane.System(t)
	c := sandboxtest.Shared(t)
	for name, test := range map[string]func(runner, *testing.T){
		"BadInput": runner.badInput, "Files": runner.files, "Signals": runner.signals, "Timeout": runner.timeout,
		"LostResults": runner.lostResults, "Terminal": runner.terminal,
	} {
		t.Run(name, func(t *testing.T) { test(runner{c, c.Agent(t), t.TempDir()}, t) })
	}
}

func (r runner) command(t *testing.T, flags, script string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute) // ends a read that would wait forever
	t.Cleanup(cancel)
	args := strings.Fields(fmt.Sprintf("run --agent %s --sandbox %s %s -- sh -c", r.agent.Name, sandboxtest.Template, flags))
	cmd := r.cluster.Command(ctx, append(args, script)...)
	cmd.Dir, cmd.Stderr = r.dir, new(strings.Builder)
	return cmd
}

// wantExit runs or awaits cmd, and checks that it leaves no sandbox.
func (r runner) wantExit(t *testing.T, cmd *exec.Cmd, code int, message string) {
	t.Helper()
	if cmd.Process == nil {
		must(t, cmd.Start())
	}
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != code || !strings.Contains(fmt.Sprint(cmd.Stderr), message) {
		t.Errorf("%q: got %v, want exit code %d and %q in:\n%s", cmd.Args, err, code, message, cmd.Stderr)
	}
	if running, err := r.agent.Sandboxes.List(t.Context()); err != nil || len(running) > 0 {
		t.Errorf("got %v, %v, want no running sandbox", running, err)
	}
}

func (r runner) wantFile(t *testing.T, name, want string) {
	t.Helper()
	if got, err := os.ReadFile(filepath.Join(r.dir, name)); string(got) != want {
		t.Errorf("%s: got %q, %v, want %q", name, got, err, want)
	}
}

func (r runner) verify(t *testing.T, name string) {
	t.Helper()
	r.cluster.Run(t, "verify", filepath.Join(r.dir, name), "--trust", r.cluster.Ready.Trust)
}

// startWaiting starts a run that ends with its input.
func (r runner) startWaiting(t *testing.T, flags string) (*exec.Cmd, io.Closer) {
	cmd := r.command(t, flags, "echo up; cat")
	stdin, err := cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	awaitText(t, bufio.NewReader(stdout), "up")
	return cmd, stdin
}

func (r runner) badInput(t *testing.T) {
	must(t, os.WriteFile(filepath.Join(r.dir, "taken"), []byte("kept"), 0o600))
	for flags, want := range map[string]string{
		"--sandbox=":                      "--sandbox cannot be",
		"--evidence=":                     "--evidence cannot be",
		"--evidence taken":                "exists",
		"--evidence no/file":              "no such file",
		"--evidence same --download same": "not a directory",
		"--download .":                    "not empty",
		"--upload taken":                  "not a directory",
		"--repo http://git.test/app":      "--repo must",
		"--repo https://a:b@git.test/app": "--repo must",
		"--repo git@git.test:app":         "--repo must",
		"--timeout 25h":                   "from 1s to 24h",
		"--platform bedrock":              "does not apply",
		"--client gemini":                 "Gemini routes",
		"--workdir app":                   "absolute",
	} {
		r.wantExit(t, r.command(t, flags, "true"), 1, want)
	}
	r.wantFile(t, "taken", "kept")
	out, err := r.cluster.Command(t.Context(), "run", "--evidence", "file", "--", "true").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "--evidence requires --sandbox") {
		t.Errorf("got %v, %s, want a usage error", err, out)
	}
}

func (r runner) files(t *testing.T) {
	lane.Program(t, "git")
	must(t, os.WriteFile(filepath.Join(r.dir, "in"), []byte("uploaded "), 0o600))
	cmd := r.command(t, "--upload . --download result --evidence run -e WORD=set",
		`{ cat in -; echo "$WORD$CRETO_READY"; } >out; ln -s /usr link; git init -q && git add . && git commit -qm x && exit 7`)
	cmd.Stdin = strings.NewReader("piped ")
	r.wantExit(t, cmd, 7, "warning: copied all except symbolic links")
	r.wantFile(t, "result/out", "uploaded piped set\n")
	r.verify(t, "run")

	r.wantExit(t, r.command(t, "", `test -z "$(cat; ls -A)"`), 0, "creto: run ")
	r.wantExit(t, r.command(t, "--repo https://git.test/app.git", "true"), 1, "denied: egress.resolve git.test")

	var id string
	_, after, _ := strings.Cut(fmt.Sprint(cmd.Stderr), "creto: run ")
	_, err := fmt.Sscan(after, &id)
	must(t, err)
	evidence := r.cluster.Command(t.Context(), "sandbox", "evidence", id, "--out", "-")
	evidence.Stderr = new(strings.Builder)
	r.wantExit(t, evidence, 0, "pass --run")
}

func (r runner) signals(t *testing.T) {
	// Under nohup, the command would inherit an ignored SIGHUP. It does not inherit a handler.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	for _, sent := range []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		cmd, _ := r.startWaiting(t, "--evidence "+sent.String())
		must(t, cmd.Process.Signal(sent))
		r.wantExit(t, cmd, 130, "interrupted")
		r.verify(t, sent.String())
	}
}

func (r runner) timeout(t *testing.T) {
	r.wantExit(t, r.command(t, "--timeout 1s --evidence run", "sleep 3600"), 2, "stopped after 1s")
	r.verify(t, "run")
}

func (r runner) lostResults(t *testing.T) {
	for flag, want := range map[string]string{"evidence": "sandbox evidence --run", "download": "is incomplete"} {
		cmd, stdin := r.startWaiting(t, "--"+flag+" "+flag)
		must(t, os.WriteFile(filepath.Join(r.dir, flag), nil, 0o600))
		must(t, stdin.Close())
		r.wantExit(t, cmd, 1, want)
	}
}

func (r runner) terminal(t *testing.T) {
	cmd := r.command(t, "--evidence run", "trap 'exit 5' INT; stty size; while :; do sleep 0.05; done")
	terminal, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 30, Cols: 100})
	must(t, err)
	defer terminal.Close()
	awaitText(t, bufio.NewReader(terminal), "30 100")
	_, err = io.WriteString(terminal, "\x03") // Ctrl-C goes to the program
	must(t, err)
	r.wantExit(t, cmd, 5, "wrote the evidence")
	r.verify(t, "run")
}
