//go:build unix

package docs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/lane"
)

// hungAfter stops a script that waits forever, such as for a server that failed to start.
const hungAfter = 3 * time.Minute

func TestGuideRunnerChecksExitCodes(t *testing.T) {
	lane.E2E(t)
	path := binaryDir(t) + ":" + os.Getenv("PATH")
	for commands, wantOK := range map[string]bool{
		"sleep 600 &":                true,
		"(exit 4) # exit 4: refused": true,
		"(exit 3) # exit 4":          false,
		"true # exit 4":              false,
		"false | cat":                false,
		"echo $UNSET_VARIABLE":       false,
	} {
		page := "```sh\n" + commands + "\n```\n```text\nfalse\n```\n```sh\ntrue\n```\n"
		out, err := runScript(t, FencedScript(page, "sh"), path)
		if (err == nil) != wantOK {
			t.Errorf("%s: got error %v, want success: %v\n%s", commands, err, wantOK, out)
		}
	}
}

func TestGuideRunnerStopsTheCluster(t *testing.T) {
	lane.E2E(t)
	const script = `creto dev --detach --port 0
eval "$(creto env)"
test -s "$CRETO_CA"
echo "ca: $CRETO_CA"
kill -KILL $$
`
	out, err := runScript(t, script, binaryDir(t)+":"+os.Getenv("PATH"))
	ca := regexp.MustCompile(`(?m)^ca: (.+)$`).FindStringSubmatch(out)
	if err == nil || ca == nil {
		t.Fatalf("got error %v, want a script that starts a cluster and fails:\n%s", err, out)
	}
	// A cluster deletes its temporary data directory when it stops.
	if _, err := os.Stat(ca[1]); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v for %s, want it deleted", err, ca[1])
	}
}

// binaryDir returns a new directory with the creto binary that CRETO_BIN names, or with a new build.
func binaryDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if built := os.Getenv("CRETO_BIN"); built != "" {
		built, err := filepath.Abs(built)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(built); err != nil {
			t.Fatalf("CRETO_BIN: %v", err)
		}
		if err := os.Symlink(built, filepath.Join(dir, "creto")); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	build := exec.CommandContext(t.Context(), "go", "build", "-o", dir, "./cmd/creto")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	return dir
}

// runScript runs a script in an empty directory, with a home directory of its own. It then kills the
// script's background jobs and stops its development cluster.
func runScript(t *testing.T, script, path string) (output string, err error) {
	t.Helper()
	env := privateEnv(t, path)
	output, err = runBash(t, script, env)
	// A detached cluster is outside the script's process group.
	if out, err := runBash(t, "creto dev stop --all", env); err != nil {
		t.Errorf("stop the cluster: %v\n%s", err, out)
	}
	return output, err
}

// privateEnv returns an environment in which programs neither read nor write the user's files. In
// particular, the CLI cannot find the development cluster of the user or of another test.
func privateEnv(t *testing.T, path string) []string {
	t.Helper()
	home := t.TempDir()
	env := []string{
		"PATH=" + path, "HOME=" + home, "TMPDIR=" + home,
		"GOGC=" + os.Getenv("GOGC"), devtest.BytecodeEnv(),
	}
	for name, dir := range map[string]string{
		"XDG_CACHE_HOME": ".cache", "XDG_CONFIG_HOME": ".config", "XDG_DATA_HOME": ".local/share",
		"XDG_STATE_HOME": ".local/state", "XDG_RUNTIME_DIR": "run",
	} {
		dir = filepath.Join(home, dir)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		env = append(env, name+"="+dir)
	}
	return env
}

// runBash runs a script in an empty directory, then kills its process group.
func runBash(t *testing.T, script string, env []string) (output string, err error) {
	t.Helper()
	// With a pipe instead of a file, Wait would block until background servers exit.
	log, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	ctx, cancel := context.WithTimeout(t.Context(), hungAfter)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-veuo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env = t.TempDir(), env
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	runErr := cmd.Wait()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // fails if nothing is left to kill
	if ctx.Err() != nil {
		runErr = fmt.Errorf("still running after %v", hungAfter)
	}
	out, err := os.ReadFile(log.Name())
	return string(out), errors.Join(runErr, err)
}
