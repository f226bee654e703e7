package agents

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
	"github.com/creto-systems/creto/nhi"
)

const mailboxKeySize = 32

// ErrNoMailboxKey reports a mailbox store whose key file is missing.
var ErrNoMailboxKey = errors.New("its key file is missing")

// MailboxFiles are the paths of an agent's mailbox store and of the key that encrypts it. They are in
// different directories, so that a backup of the credentials does not contain the store.
type MailboxFiles struct{ Dir, KeyFile string }

// NewMailboxFiles returns the paths for a store below root and a key beside the agent's signing key.
func NewMailboxFiles(root string, ledger nhi.Digest, tenant, agent nhi.ID, signingKeyFile string) MailboxFiles {
	return MailboxFiles{
		Dir:     filepath.Join(root, hex.EncodeToString(ledger[:8]), tenant.String(), agent.String()),
		KeyFile: mailboxKeyFile(signingKeyFile),
	}
}

func mailboxKeyFile(signingKeyFile string) string {
	return strings.TrimSuffix(signingKeyFile, ".key") + ".mailbox-key"
}

// Exists reports whether the store has been used.
func (f MailboxFiles) Exists() bool {
	entries, _ := os.ReadDir(f.Dir) // opening the store reports an unreadable directory
	return len(entries) > 0
}

// Key returns the store's key. It creates one only if there is no store yet.
func (f MailboxFiles) Key() ([]byte, error) {
	exists := f.Exists() // first, because another process creates the key before the store
	text, err := storedtext.Read(f.KeyFile, 1024)
	if errors.Is(err, fs.ErrNotExist) {
		if exists {
			return nil, fmt.Errorf("mailbox store %s: %w: %s", f.Dir, ErrNoMailboxKey, f.KeyFile)
		}
		if err := createMailboxKey(f.KeyFile); err != nil {
			return nil, fmt.Errorf("create mailbox key %s: %w", f.KeyFile, err)
		}
		text, err = storedtext.Read(f.KeyFile, 1024)
	}
	if err != nil {
		return nil, fmt.Errorf("read mailbox key: %w", err)
	}
	key, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if err != nil || len(key) != mailboxKeySize {
		return nil, fmt.Errorf("mailbox key %s must contain %d hexadecimal digits", f.KeyFile, 2*mailboxKeySize)
	}
	return key, nil
}

// createMailboxKey links a complete file into place. If another process does so first, its key stays.
func createMailboxKey(path string) error {
	temp, err := os.CreateTemp(filepath.Dir(path), ".mailbox-key-*")
	if err != nil {
		return err
	}
	defer os.Remove(temp.Name())
	key := make([]byte, mailboxKeySize)
	rand.Read(key)
	_, err = fmt.Fprintf(temp, "%x\n", key)
	if err := errors.Join(err, temp.Sync(), temp.Close()); err != nil {
		return err
	}
	if err := os.Link(temp.Name(), path); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	_ = durable.SyncDir(filepath.Dir(path)) // not every file system supports it
	return nil
}
