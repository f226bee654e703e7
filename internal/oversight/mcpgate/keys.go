package mcpgate

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/google/renameio/v2/maybe"
)

// keyRetention is how long the key of a call that nobody retries is kept.
const keyRetention = 30 * 24 * time.Hour

var keyFileName = regexp.MustCompile(`^[0-9a-f]{64}\.call$`)

// keyStore has one file for each call whose client has not had a final answer. The file holds the
// call's idempotency key. A retry finds the same request with it, and a later call gets a new key.
// Losing a file causes a second request, never an execution without approval.
type keyStore struct{ dir string }

func openKeyStore(dir string) (keyStore, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return keyStore{}, err
	}
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && keyFileName.MatchString(entry.Name()) && time.Since(info.ModTime()) > keyRetention {
			_ = os.Remove(filepath.Join(dir, entry.Name())) // the next start tries again
		}
	}
	return keyStore{dir}, err
}

func (s keyStore) path(call string) string { return filepath.Join(s.dir, call+".call") }

// get returns a call's stored key, or a new one.
func (s keyStore) get(call string) string {
	if key, err := os.ReadFile(s.path(call)); err == nil && len(key) > 0 {
		return string(key)
	}
	return rand.Text()
}

func (s keyStore) put(call, key string) error {
	return maybe.WriteFile(s.path(call), []byte(key), 0o600)
}

// remove deletes a call's key, unless a later call has replaced it.
func (s keyStore) remove(call, key string) {
	if s.get(call) == key {
		_ = os.Remove(s.path(call)) // another gate may have removed it
	}
}
