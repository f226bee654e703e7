package nodeupdate

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/durable"
)

const (
	unit   = "creto.service"
	seeLog = "see `journalctl -u creto` on its host"
)

// run returns a program's output, which is also in its error.
func run(ctx context.Context, name string, args ...string) (string, error) {
	raw, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	out := strings.TrimSpace(string(raw))
	if err != nil {
		return "", fmt.Errorf("%s: %w %s", name, err, strings.Join(strings.Fields(out), " "))
	}
	return out, nil
}

func systemctl(ctx context.Context, args ...string) (string, error) {
	return run(ctx, "systemctl", append(args, unit)...)
}

// startFailure returns the error with which the server exited, or else that of systemctl.
func startFailure(ctx context.Context, err error) string {
	_, _ = run(ctx, "journalctl", "--sync") // the line may not be stored yet
	log, _ := run(ctx, "journalctl", "--unit", unit, "--lines=8", "--output=cat")
	for _, line := range slices.Backward(strings.Split(log, "\n")) {
		if cause, ok := strings.CutPrefix(line, "creto: "); ok {
			return cause
		}
	}
	return strings.TrimSuffix(err.Error(), ".")
}

// executable is a variable for tests.
var executable = os.Executable

// replacedProgram returns a path to the program that the node runs, if a package has put this one in
// its place. Otherwise it returns "". Both can have the same version.
func replacedProgram(ctx context.Context) string {
	pid, _ := systemctl(ctx, "show", "--property=MainPID", "--value")
	link := "/proc/" + pid + "/exe"
	running, _ := os.Readlink(link)
	// dpkg renames a file before it deletes it.
	if own, err := executable(); err != nil || !strings.HasPrefix(running, own) || !strings.HasSuffix(running, " (deleted)") {
		return ""
	}
	return link
}

// restoreProgram puts the replaced program back. Hosts do not keep the previous package.
func (u *update) restoreProgram(previous *os.File) error {
	if previous == nil {
		return nil
	}
	path, err := executable()
	if err != nil {
		return err
	}
	program, err := io.ReadAll(previous)
	if err != nil {
		return err
	}
	u.Log("Restoring version %s of %s. The package manager still lists the new version.", u.before.status.GetVersion(), path)
	if err := durable.ReplaceAndSync(path, program, 0o755); err != nil {
		return err
	}
	return os.Chmod(path, 0o755) // whatever root's umask is
}
