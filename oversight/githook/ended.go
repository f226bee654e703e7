package githook

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/google/renameio/v2/maybe"
)

// endedSettings make every push fail, also one that skips the hooks. Only "git push" and "git send-pack"
// read these keys. They stop at an invalid value, and "git push" prints the first.
const endedSettings = `[push]
	recurseSubmodules = "creto: nothing was pushed, because the coding agent's session that started this process has ended; push from another shell"
	gpgSign = ended
`

// endedRetention is how long the processes of a run that has ended cannot push.
const endedRetention = 90 * 24 * time.Hour

// endedFile returns the file that git includes in a session's settings. It is missing while the session
// lasts. It is not in the temporary directory, where another user could create it.
func endedFile(s Session, stateDir string) (string, error) {
	digest := sha256.Sum256([]byte(s))
	return filepath.Abs(filepath.Join(publicDir(stateDir), "git-ended", fmt.Sprintf("%x", digest[:16])))
}

// StopPushes makes git refuse the pushes of the processes that outlive a session, because nobody would
// read their trace. Call it before the last call of EndedPushes.
func (s Session) StopPushes(stateDir string) error {
	file, err := endedFile(s, stateDir)
	if err != nil {
		return err
	}
	dir := filepath.Dir(file)
	if err := makeReadableDir(dir); err != nil {
		return err
	}
	removeOld(dir, endedRetention)
	return errors.Join(maybe.WriteFile(file, []byte(endedSettings), 0o644), os.Chmod(file, 0o644))
}

// removeOld deletes a directory's files that are older than an age. It ignores errors, because the next
// session tries again.
func removeOld(dir string, age time.Duration) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && time.Since(info.ModTime()) > age {
			_ = os.Remove(filepath.Join(dir, entry.Name()))
		}
	}
}
