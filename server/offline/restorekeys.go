package offline

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/datadir"
)

// KEKError says that the key-encryption keys that were given do not open a keyring.
type KEKError struct {
	Needed []backup.KEKUse // what its record keys are wrapped under, where that is known
	Held   []keyring.ID    // what was given
	Err    error
}

func (e *KEKError) Error() string {
	if len(e.Needed) == 0 {
		return "the key-encryption keys cannot decrypt the keyring: " + e.Err.Error()
	}
	var needed, held []string
	for _, u := range e.Needed {
		needed = append(needed, fmt.Sprintf("%s (%d)", u.KEK, u.Keys))
	}
	for _, id := range e.Held {
		held = append(held, id.String())
	}
	if len(held) == 0 {
		held = []string{"none"}
	}
	return fmt.Sprintf("%v: record keys are wrapped under %s, given: %s", e.Err, strings.Join(needed, ", "), strings.Join(held, ", "))
}

// Unwrap returns the cause.
func (e *KEKError) Unwrap() error { return e.Err }

// Hint says what an operator can do.
func (e *KEKError) Hint() string {
	if errors.Is(e.Err, keyring.ErrUnavailable) {
		return "check that Vault or the PKCS#11 token is reachable from this machine, then retry"
	}
	return "pass an old node's keys/kek with --kek, or its node.yaml with --keks (creto kek status on the old cluster lists the keys); omit --keyring to restore everything except addenda"
}

// restoreKeys are the key-encryption keys of a cluster that is restored.
type restoreKeys struct {
	seed []byte              // becomes keys/kek; nil where a list says where the keys are
	list []datadir.KEKConfig // of every new node
	dir  string              // where the list's relative names are
	keks []keyring.KEK
	ring *keyring.Ring
}

// openKeys opens the key-encryption keys, and holds them against the keyring before anything is written.
func (c *RestoreConfig) openKeys(id nhi.Digest) (_ *restoreKeys, err error) {
	k := new(restoreKeys)
	defer func() {
		if err != nil {
			err = errors.Join(err, k.close())
		}
	}()
	switch {
	case c.KEK != "" && c.KEKs != "":
		return nil, errors.New("specify either one key-encryption key or a list of keys, not both")
	case c.KEKs != "":
		cfg, err := datadir.LoadConfig(c.KEKs)
		if err != nil {
			return nil, err
		}
		if k.list, k.dir = cfg.KEKs, filepath.Dir(c.KEKs); len(k.list) == 0 {
			k.list = []datadir.KEKConfig{{File: datadir.KEKFile}}
		}
		at := datadir.Config{DataDir: k.dir, KEKs: k.list}
		if k.keks, err = at.OpenKEKs(); err != nil {
			return nil, err
		}
	default:
		k.seed = make([]byte, 32)
		if c.KEK != "" {
			k.seed, err = datadir.ReadSecret(c.KEK, len(k.seed))
		} else {
			_, err = io.ReadFull(c.Random, k.seed)
		}
		if err != nil {
			return nil, err
		}
		kek, err := keyring.NewFileKEK(k.seed, c.Random)
		if err != nil {
			return nil, err
		}
		k.keks = []keyring.KEK{kek}
	}
	if k.ring, err = keyring.New(nil, k.keks...); err != nil {
		return nil, err
	}
	if c.Keyring == "" {
		return k, nil
	}
	return k, c.holdKeyring(k, id)
}

// holdKeyring says whether the keys are those of the keyring.
func (c *RestoreConfig) holdKeyring(k *restoreKeys, id nhi.Digest) error {
	f, err := os.Open(c.Keyring)
	if err != nil {
		return err
	}
	defer f.Close()
	b, uses, err := backup.ReadKeyring(bufio.NewReaderSize(f, 1<<20))
	if err != nil {
		return fmt.Errorf("keyring: %w", err)
	}
	if b.LedgerID != id {
		return fmt.Errorf("%w: the keyring belongs to ledger %x, but the state belongs to %x", backup.ErrOtherLedger, b.LedgerID[:8], id[:8])
	}
	held := k.ring.Held()
	if c.KEK == "" && c.KEKs == "" {
		held = nil // a new one
	}
	for _, u := range uses {
		if !slices.Contains(held, u.KEK) && !c.PartialKeys {
			return &KEKError{Needed: uses, Held: held, Err: keyring.ErrNoKEK}
		}
	}
	return nil
}

// place puts the files that the list names into a node's directory.
func (k *restoreKeys) place(dir string) error {
	for _, e := range k.list {
		names := []string{e.File}
		if e.Vault != nil {
			names = append(names, e.Vault.TokenFile, e.Vault.CAFile)
		}
		if e.PKCS11 != nil {
			names = append(names, e.PKCS11.PINFile)
		}
		for _, name := range names {
			if name == "" || filepath.IsAbs(name) {
				continue // the machine's
			}
			if !filepath.IsLocal(name) {
				return fmt.Errorf("keks: path %q is outside the directory", name)
			}
			if err := copySecret(filepath.Join(k.dir, name), filepath.Join(dir, name)); err != nil {
				return fmt.Errorf("keks: %w", err)
			}
		}
	}
	return nil
}

// copySecret copies a small file. One that was copied before is left.
func copySecret(from, to string) error {
	b, err := datadir.ReadFile(from, 1<<20)
	if err != nil {
		return err
	}
	if _, err := os.Stat(to); err == nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	return datadir.WriteSecret(to, b)
}

func (k *restoreKeys) close() error {
	var errs []error
	for _, e := range k.keks {
		if c, ok := e.(io.Closer); ok {
			errs = append(errs, c.Close())
		}
	}
	return errors.Join(errs...)
}
