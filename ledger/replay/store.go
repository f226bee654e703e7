package replay

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/internal/store"
)

// batchBytes is how much is written to the store, or applied, at a time.
const batchBytes = 4 << 20

// ErrDiverged means that a file's commands do not lead from the state to the file's state hash.
var ErrDiverged = errors.New("its commands do not lead to its state hash")

// Load fills an empty store with a backup and its keyring, which must be of one snapshot. Unlike
// [backup.Restore], it changes no row, so the commands after the backup can be applied. No node may
// run on this store: write a backup of it, and restore that.
func Load(cfg ledger.Config, state, keyring io.Reader) error {
	return edit(cfg, func(w *rowWriter) error {
		s, err := backup.Read(state, w.set)
		if err != nil {
			return err
		}
		k, err := backup.Read(keyring, w.set)
		if err != nil {
			return fmt.Errorf("keyring: %w", err)
		}
		if s.Content != backup.State || k.Content != backup.Keyring || s.StateHash != k.StateHash {
			return fmt.Errorf("the keyring at index %d was not written with the state at index %d", k.Index, s.Index)
		}
		return nil
	})
}

// Apply applies a file's commands that the log lacks, and checks the state hash. The log must have
// been opened with the file's Skips. After an error, it can have some of the commands.
func Apply(log *ledger.Log, r io.Reader) (commands uint64, _ error) {
	var batch []ledger.Entry
	size, before := 0, log.AppliedIndex()
	flush := func() error {
		_, err := log.Apply(batch)
		if fatal, ok := errors.AsType[*ledger.FatalError](err); ok && !fatal.Store {
			err = fmt.Errorf("%w: %w", ErrDiverged, err)
		}
		batch, size = batch[:0], 0
		return err
	}
	f, err := Read(r, func(e ledger.Entry) error {
		if e.Index > before {
			batch, size, commands = append(batch, e), size+len(e.Data), commands+1
		}
		if size < batchBytes {
			return nil
		}
		return flush()
	})
	if err == nil {
		err = flush()
	}
	if err != nil {
		return 0, err
	}
	s, err := log.Read()
	if err != nil {
		return 0, err
	}
	defer s.Close()
	if s.Index() != f.To || s.StateHash() != f.StateHash {
		return 0, ErrDiverged
	}
	return commands, nil
}

// Erase deletes the record keys of erased leaves from a store that is not open. If later is not nil,
// it is a verified keyring from a later state of the same history, and the keys that it lacks go too.
func Erase(cfg ledger.Config, erasures []Erasure, later io.Reader) error {
	return edit(cfg, func(w *rowWriter) error {
		for _, e := range erasures {
			prefix := store.IndexKey(nil, store.TableKeyring, e.Slot, e.Leaf)
			if e.Leaf == math.MaxUint64 {
				prefix = prefix[:store.RowPrefix]
			}
			if err := errors.Join(w.batch.DeleteRange(prefix, store.PrefixEnd(prefix), nil), w.flushIfFull()); err != nil {
				return err
			}
		}
		if later == nil {
			return nil
		}
		return w.keepKeysOf(later)
	})
}

// rowWriter changes a store in batches.
type rowWriter struct {
	db      *pebble.DB
	failure *store.Failure
	batch   *pebble.Batch
}

func edit(cfg ledger.Config, change func(*rowWriter) error) (err error) {
	o := cfg.Store()
	o.Failure = store.NewFailure(nil)
	db, err := store.Open(o)
	if err != nil {
		return fmt.Errorf("open state store: %w", err)
	}
	w := &rowWriter{db: db, failure: o.Failure, batch: db.NewBatch()}
	defer func() { err = errors.Join(err, w.batch.Close(), o.Failure.Close(db)) }()
	if err := change(w); err != nil {
		return err
	}
	return errors.Join(w.flush(), o.Failure.Flush(db))
}

func (w *rowWriter) set(key, value []byte) error {
	return errors.Join(w.batch.Set(key, value, nil), w.flushIfFull())
}

func (w *rowWriter) flushIfFull() error {
	if w.batch.Len() < batchBytes {
		return nil
	}
	return w.flush()
}

func (w *rowWriter) flush() error {
	full := w.batch // a store that fails may keep it
	w.batch = w.db.NewBatch()
	return w.failure.Do(func() error { return errors.Join(w.db.Apply(full, pebble.NoSync), full.Close()) })
}

// keepKeysOf deletes the record keys that a keyring lacks. Both are sorted.
func (w *rowWriter) keepKeysOf(keyring io.Reader) (err error) {
	end := []byte{store.TableKeyring + 1}
	own, err := w.db.NewIter(&pebble.IterOptions{LowerBound: []byte{store.TableKeyring}, UpperBound: end})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, own.Close()) }()
	own.First()
	deleteBefore := func(key, _ []byte) error {
		for ; own.Valid() && bytes.Compare(own.Key(), key) <= 0; own.Next() {
			if bytes.Equal(own.Key(), key) {
				continue
			}
			if err := errors.Join(w.batch.Delete(own.Key(), nil), w.flushIfFull()); err != nil {
				return err
			}
		}
		return own.Error()
	}
	if _, err := backup.Read(keyring, deleteBefore); err != nil {
		return err
	}
	return deleteBefore(end, nil)
}
