package toolcheck

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/google/renameio/v2/maybe"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// StateDir has one file for each call whose client has not had a final answer. The file holds the
// call's idempotency key. A repeat finds the same request with it, and a later call gets a new key.
// Losing a file causes a second request, never an execution without approval.
//
// A file is named SALT-DIGEST.call, where the digest is a salted one of the call.
var stateFileName = regexp.MustCompile(`^([A-Z2-7]{26})-[0-9a-f]{64}\.call$`)

// keyRetention is how long the key of a call that nobody repeats is kept.
const keyRetention = 30 * 24 * time.Hour

// findKey sets the key of the unfinished call that this one repeats, or else a new key.
func (a *attempt) findKey() {
	a.key = rand.Text()
	if a.ID != "" { // a replay of the call finds the same request
		a.key = fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q%s", a.Conversation, a.ID, a.Place)))
	}
	entries, err := os.ReadDir(a.StateDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.logf("a repeated call will open a new request: %v", err)
	}
	if len(entries) == 0 {
		return
	}
	call := a.callDigest()
	for _, entry := range entries {
		parts := stateFileName.FindStringSubmatch(entry.Name())
		if parts == nil || entry.Name() != stateFile(parts[1], call) {
			continue
		}
		if key, err := os.ReadFile(filepath.Join(a.StateDir, entry.Name())); err == nil && len(key) > 0 {
			a.key, a.State = string(key), entry.Name()
			break
		}
	}
}

// callDigest identifies a call and its repeats. It is stored only with a salt.
func (a *attempt) callDigest() [sha256.Size]byte {
	conversation := a.Conversation
	if a.AnyConversation {
		conversation = ""
	}
	return sha256.Sum256(fmt.Appendf(nil, "%s %q %q %q %s%s", a.Tenant, a.Agent, conversation, a.Operation, a.arguments, a.Place))
}

func stateFile(salt string, call [sha256.Size]byte) string {
	mac := hmac.New(sha256.New, []byte(salt))
	mac.Write(call[:])
	return fmt.Sprintf("%s-%x.call", salt, mac.Sum(nil))
}

// saveKey stores the call's key, unless it is stored already.
func (a *attempt) saveKey() {
	if a.State != "" {
		return
	}
	name := stateFile(rand.Text()[:26], a.callDigest())
	err := PrepareStateDir(a.StateDir)
	if err == nil {
		err = maybe.WriteFile(filepath.Join(a.StateDir, name), []byte(a.key), 0o600)
	}
	if err != nil {
		a.logf("a repeat of %s will open a new request: %v", a.Operation, err)
		return
	}
	a.State = name
}

// PrepareStateDir creates a state directory and deletes its expired files. Calling it is optional.
func PrepareStateDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && stateFileName.MatchString(entry.Name()) && time.Since(info.ModTime()) > keyRetention {
			_ = os.Remove(filepath.Join(dir, entry.Name())) // the next call tries again
		}
	}
	return err
}

// Forget notes that the model has the call's result, so that an identical call is a new request.
func (c *Checker) Forget(e *Execution) {
	if stateFileName.MatchString(e.State) {
		_ = os.Remove(filepath.Join(c.StateDir, e.State)) // another process may have removed it
	}
}
