package sandboxtest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// RunScript runs a bash script with dir as its working and home directory, and returns its output.
// The environment has only PATH and env. It stops the clusters and jobs that the script started.
func RunScript(t testing.TB, dir, script string, env ...string) string {
	t.Helper()
	const cleanUp = "trap 'creto dev stop --all; kill $(jobs -p) 2>/dev/null || true; wait' EXIT\n"
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-veuo", "pipefail", "-c", cleanUp+script)
	cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Setpgid: true}
	cmd.Env = append([]string{"PATH=" + filepath.Dir(Binary(t)) + ":" + os.Getenv("PATH"), "HOME=" + dir, "TMPDIR=" + t.TempDir()}, env...)
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("got %v, want the script to run to its end:\n%s", err, out)
	}
	return string(out)
}
