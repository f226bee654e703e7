package mailbox

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/gofrs/flock"
	"go.etcd.io/bbolt"

	"github.com/creto-systems/creto/internal/durable"
)

const (
	storeVersion    = 1
	rewriteInterval = 24 * time.Hour
	lockInterval    = 2 * time.Millisecond
)

// store is a bbolt file with encrypted values. It is open and locked only while a call uses it, and
// nothing in it is cached, so several processes can share it.
type store struct {
	path   string
	aead   cipher.AEAD
	now    func() time.Time
	commit func(*bbolt.Tx) error // tests replace it to simulate crashes

	lock *flock.Flock // a separate file, because rewriting replaces the database
	// A process holds turn while it waits for lock. That stops new calls in the process that has lock,
	// which could otherwise keep it forever.
	turn     *flock.Flock
	entering semaphore // one call at a time takes turn

	mu    sync.Mutex // protects users and db
	users int
	db    *bbolt.DB
}

// semaphore is a mutex that a context can interrupt.
type semaphore chan struct{}

func newSemaphore() semaphore { return make(semaphore, 1) }

func (s semaphore) lock(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s semaphore) unlock() { <-s }

// newStore binds the store's key to its owner, so that a store opens for no other agent or ledger.
func newStore(dir string, secret, owner []byte, now func() time.Time) (*store, error) {
	key, err := hkdf.Key(sha256.New, secret, owner, "creto/msg/store/v1", 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	return &store{
		path: filepath.Join(dir, "mailbox.db"), aead: aead, now: now, commit: (*bbolt.Tx).Commit,
		lock: flock.New(filepath.Join(dir, "lock")), turn: flock.New(filepath.Join(dir, "turn")), entering: newSemaphore(),
	}, nil
}

// acquire excludes other processes until release. Calls of one process share the lock. A call that has
// acquired the store must not acquire it again, or wait for a call that is about to.
func (s *store) acquire(ctx context.Context) error {
	if err := s.entering.lock(ctx); err != nil {
		return err
	}
	defer s.entering.unlock()
	if err := lockFile(ctx, s.turn); err != nil {
		return err
	}
	defer func() { _ = s.turn.Unlock() }()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users == 0 {
		if err := lockFile(ctx, s.lock); err != nil {
			return err
		}
		if err := catchDamage(s.open); err != nil {
			s.close()
			return fmt.Errorf("open %s: %w", s.path, err)
		}
	}
	s.users++
	return nil
}

func lockFile(ctx context.Context, file *flock.Flock) error {
	if locked, err := file.TryLock(); locked || err != nil {
		return err
	}
	_, err := file.TryLockContext(ctx, lockInterval)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	return err
}

func (s *store) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users--; s.users == 0 {
		s.close()
	}
}

// close ignores errors, because every transaction is already durable.
func (s *store) close() {
	if s.db != nil {
		_ = s.db.Close()
		s.db = nil
	}
	_ = s.lock.Unlock()
}

type storeHeader struct {
	Version   uint32 `cbor:"1,keyasint"`
	Rewritten int64  `cbor:"2,keyasint"`
}

// openDatabase gives up on bbolt's own lock, which stays taken after bbolt has panicked on a damaged file.
func openDatabase(path string) (*bbolt.DB, error) {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: time.Millisecond})
	if _, inaccessible := errors.AsType[*fs.PathError](err); err == nil || inaccessible {
		return db, err
	}
	return nil, fmt.Errorf("%w: %w", ErrStore, err)
}

// open writes to an existing file only after it has decrypted the header.
func (s *store) open() error {
	file, err := os.Stat(s.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return s.rewrite()
	case err != nil:
		return err
	case file.Size() == 0:
		return fmt.Errorf("%w: the file is empty", ErrStore)
	}
	if s.db, err = openDatabase(s.path); err != nil {
		return err
	}
	var header storeHeader
	if err := s.view(func(t *txn) {
		if t.tx.Size() > file.Size() {
			t.fail(fmt.Errorf("%w: the file is truncated", ErrStore))
			return
		}
		header, _ = get[storeHeader](t, bucketMeta, keyHeader)
	}); err != nil {
		return err
	}
	switch {
	case header.Version == 0:
		return fmt.Errorf("%w: the file has no header", ErrStore)
	case header.Version > storeVersion:
		return fmt.Errorf("the store has format %d; upgrade to a release that reads it", header.Version)
	case s.now().Sub(time.Unix(0, header.Rewritten)).Abs() < rewriteInterval:
		return nil
	}
	return s.rewrite()
}

// rewrite copies the live rows, if any, to a new file, because free pages still hold deleted keys.
func (s *store) rewrite() error {
	temp := s.path + ".new"
	if err := os.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	defer func() { _ = os.Remove(temp) }()
	if err := s.writeCopy(temp); err != nil {
		return err
	}
	if s.db != nil { // Windows cannot replace an open file
		if err := s.db.Close(); err != nil {
			return err
		}
	}
	if err := os.Rename(temp, s.path); err != nil {
		return err
	}
	_ = durable.SyncDir(filepath.Dir(s.path)) // not every file system supports it
	var err error
	s.db, err = openDatabase(s.path)
	return err
}

func (s *store) writeCopy(path string) (err error) {
	next := &store{aead: s.aead, commit: s.commit}
	if next.db, err = openDatabase(path); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, next.db.Close()) }()
	if s.db != nil {
		if err := s.view(func(t *txn) { t.checkRows() }); err != nil {
			return err
		}
		if err := bbolt.Compact(next.db, s.db, 16<<20); err != nil {
			return err
		}
	}
	return next.update(func(t *txn) error {
		t.put(bucketMeta, keyHeader, storeHeader{Version: storeVersion, Rewritten: s.now().UnixNano()})
		return nil
	})
}
