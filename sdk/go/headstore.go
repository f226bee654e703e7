package creto

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/ledger/adminhistory"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// Bounds of a head store.
const (
	maxHeads       = 256 // ledgers whose heads a store keeps
	headSuffix     = ".checkpoint"
	adminsSuffix   = ".admins"
	lockWait       = 10 * time.Millisecond
	maxHeadRetries = 8 // of a check, while other processes move the head
)

// ErrHeadsFull says that a head store has no room for one more ledger. Nothing is forgotten to make some: what is not
// remembered cannot be contradicted.
var ErrHeadsFull = errors.New("the head store is full")

// HeadStore remembers the newest head of each ledger that a client was shown, so that a cluster which is rolled back or forked
// while the client does not run is noticed when it runs again. It is a folder with one checkpoint note for each ledger, named by
// its id, which `creto verify` reads like any other; a file is replaced whole, under a lock that holds between processes. A crash
// leaves the old head or the new one. Beside each is the history of the ledger's admins. It is safe for concurrent use.
type HeadStore struct{ dir string }

// OpenHeads returns the store in a folder, which is made if it is not there; an empty name is DefaultHeadsDir.
func OpenHeads(dir string) (*HeadStore, error) {
	if dir == "" {
		var err error
		if dir, err = DefaultHeadsDir(); err != nil {
			return nil, err
		}
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open head store: %w", err)
	}
	return &HeadStore{dir}, nil
}

// DefaultHeadsDir is creto/heads in the user's configuration folder.
func DefaultHeadsDir() (string, error) {
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("find folder for heads: %w", err)
	}
	return filepath.Join(dir, "creto", "heads"), nil
}

// Dir returns the folder.
func (s *HeadStore) Dir() string { return s.dir }

// Head returns the remembered checkpoint note of a ledger; nil if there is none.
func (s *HeadStore) Head(ledger nhi.Digest) ([]byte, error) {
	f, err := os.Open(s.path(ledger))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read head: %w", err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, verify.MaxNoteSize+1))
	if err != nil {
		return nil, fmt.Errorf("read head: %w", err)
	}
	return b, nil
}

func (s *HeadStore) path(ledger nhi.Digest) string {
	return filepath.Join(s.dir, hex.EncodeToString(ledger[:])+headSuffix)
}

// adminsPath returns the file of a ledger's saved [verify.RestoreProof].
func (s *HeadStore) adminsPath(ledger nhi.Digest) string {
	return filepath.Join(s.dir, hex.EncodeToString(ledger[:])+adminsSuffix)
}

// known returns what a client with a saved head, which can be nil, knows of the ledger.
func (s *HeadStore) known(t *verify.Trust, head []byte) (adminhistory.Client, error) {
	proof, err := boundedfile.Read(s.adminsPath(t.LedgerID), verify.MaxRestoreProof)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return adminhistory.Client{}, fmt.Errorf("read the saved admins: %w", err)
	}
	_, note, _ := parseHead(head) // nil if there is none
	return adminhistory.Client{Trust: t, Head: note, Proof: proof}, nil
}

// saveAdmins saves a proof that came with an accepted head. before is the head that was saved until then.
func (s *HeadStore) saveAdmins(ctx context.Context, t *verify.Trust, before, proof []byte) (err error) {
	if known, err := s.known(t, before); err != nil || !known.ShouldSave(proof) {
		return err
	}
	unlock, err := s.lock(ctx)
	if err != nil {
		return notCompared(err)
	}
	defer func() { err = errors.Join(err, unlock()) }()
	if known, err := s.known(t, before); err != nil || !known.ShouldSave(proof) { // another process was faster
		return err
	}
	if err := durable.ReplaceAndSync(s.adminsPath(t.LedgerID), proof, durable.Private); err != nil {
		return fmt.Errorf("save the admins: %w", err)
	}
	return nil
}

// replaceHead puts next in the place of the head that the caller has compared it with; false: another process was faster.
func (s *HeadStore) replaceHead(ctx context.Context, ledger nhi.Digest, before, next []byte) (ok bool, err error) {
	unlock, err := s.lock(ctx)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	now, err := s.Head(ledger)
	if err != nil || string(now) != string(before) {
		return false, err
	}
	if before == nil {
		list, err := os.ReadDir(s.dir)
		if err != nil {
			return false, fmt.Errorf("keep head: %w", err)
		}
		n := 0
		for _, e := range list {
			if strings.HasSuffix(e.Name(), headSuffix) {
				n++
			}
		}
		if n >= maxHeads {
			return false, fmt.Errorf("%w: %d ledgers in %s", ErrHeadsFull, n, s.dir)
		}
	}
	if err := durable.ReplaceAndSync(s.path(ledger), next, durable.Private); err != nil {
		return false, fmt.Errorf("keep head: %w", err)
	}
	return true, nil
}

// lock waits for the store's lock, which the process holds until unlock or its end.
func (s *HeadStore) lock(ctx context.Context) (unlock func() error, err error) {
	lock := flock.New(filepath.Join(s.dir, "lock"), flock.SetFlag(os.O_RDWR|os.O_CREATE))
	locked, err := lock.TryLock() // a free lock is taken even if ctx has ended
	if err == nil && !locked {
		_, err = lock.TryLockContext(ctx, lockWait)
	}
	if err != nil {
		return nil, fmt.Errorf("lock head store: %w", err)
	}
	return lock.Unlock, nil
}
