package githook

import (
	_ "embed"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/google/renameio/v2/maybe"

	"github.com/creto-systems/creto/internal/shellword"
)

//go:embed git.sh
var gitScript string

//go:embed push.sh
var pushScript string

var wrapperScript = pushScript + "\n" + gitScript

// InstallWrapper writes git.sh, and returns the directory to put first on the PATH of a session's commands.
// It is "" on a machine without git. The directory outlives the session, because a build can store the path.
func InstallWrapper(stateDir string) (string, error) {
	if _, err := exec.LookPath("git"); err != nil {
		return "", nil
	}
	hooks, err := hooksDir(stateDir)
	if err != nil {
		return "", err
	}
	dir := wrapperDir(hooks)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	script := "#!/bin/sh\nsetting=" + shellword.Quote(hookSettings(hooks)) + "\n\n" + wrapperScript
	return dir, maybe.WriteFile(filepath.Join(dir, "git"), []byte(script), 0o500)
}

// wrapperDir returns the directory of git.sh. forward.sh derives it in the same way.
func wrapperDir(hooks string) string { return hooks + "-bin" }
