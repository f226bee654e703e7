package publish

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	statestore "github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// mark is the largest tree this node has signed. It is written, synced, before any signature over it exists, so after a
// crash the node may sign the same head again and nothing else of that size or below.
type mark struct {
	Epoch uint64     `cbor:"1,keyasint"`
	Size  uint64     `cbor:"2,keyasint"`
	Root  nhi.Digest `cbor:"3,keyasint"`
}

// published is the newest checkpoint that reached its quorum, kept so that a restarted node serves it at once.
type published struct {
	Epoch uint64     `cbor:"1,keyasint"`
	Size  uint64     `cbor:"2,keyasint"`
	Root  nhi.Digest `cbor:"3,keyasint"`
	Time  int64      `cbor:"4,keyasint"` // Unix seconds of this node's own cosignature
	Note  []byte     `cbor:"5,keyasint"`
}

var (
	keyMark      = []byte("mark")
	keyPublished = []byte("published")
	keyDiverged  = []byte("diverged")
)

// store is the node's own synced store: nothing in it is replicated.
type store struct {
	db      any // a *pebble.DB; see dbOf
	failure *failure
}

// dbOf returns the store's database. If a field named Pebble's type, every package that uses a
// Publisher would compile Pebble's generic code again.
func dbOf(s *store) *pebble.DB { return s.db.(*pebble.DB) }

func openStore(dir string, fs vfs.FS) (*store, error) {
	f := &failure{done: make(chan struct{})}
	s := &store{failure: f}
	err := f.do(func() (err error) {
		s.db, err = pebble.Open(dir, &pebble.Options{
			FS: fs, Logger: f, FormatMajorVersion: statestore.Format,
			EventListener: &pebble.EventListener{FlushEnd: func(info pebble.FlushInfo) { f.record(info.Err) }},
		})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open local store: %w", err)
	}
	return s, nil
}

func (s *store) get(key []byte, v any) (bool, error) {
	var b []byte
	err := s.failure.do(func() error { // a failed store may hold the locks that a read needs
		value, closer, err := dbOf(s).Get(key)
		if err != nil {
			return err
		}
		b = bytes.Clone(value)
		return closer.Close()
	})
	if errors.Is(err, pebble.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read %s: %w", key, err)
	}
	if err := canon.Unmarshal(b, v); err != nil {
		return false, fmt.Errorf("read %s: %w", key, err)
	}
	return true, nil
}

func (s *store) put(key []byte, v any) error {
	b, err := canon.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode %s: %w", key, err)
	}
	if err := s.failure.do(func() error { return dbOf(s).Set(key, b, pebble.Sync) }); err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	return nil
}

// close leaves a failed store open.
func (s *store) close() error { return s.failure.do(dbOf(s).Close) }

// Offline is the local store of a node that does not run, held until Close: nobody else can open it meanwhile.
type Offline struct{ *store }

// OpenOffline opens the local store in dir.
func OpenOffline(dir string) (*Offline, error) {
	s, err := openStore(dir, vfs.Default)
	if err != nil {
		return nil, err
	}
	return &Offline{s}, nil
}

// Close lets the store go.
func (o *Offline) Close() error { return o.close() }

// Mark is the largest tree that the node has ever signed; zero if it has signed none.
func (o *Offline) Mark() (Height, error) {
	var m mark
	_, err := o.get(keyMark, &m)
	return Height(m), err
}

// Diverged is the evidence that the node's state was not the quorum's, nil if there is none.
func (o *Offline) Diverged() (*DivergedError, error) {
	var e DivergedError
	ok, err := o.get(keyDiverged, &e)
	if err != nil || !ok {
		return nil, err
	}
	return &e, nil
}

// ForgetDiverged lets the node start again, with other state. The mark stays.
func (o *Offline) ForgetDiverged() error {
	if err := dbOf(o.store).Delete(keyDiverged, pebble.Sync); err != nil {
		return fmt.Errorf("write %s: %w", keyDiverged, err)
	}
	return nil
}

// OfflineMark returns the largest tree that a node which does not run has ever signed, from its local store; zero if it has signed none.
func OfflineMark(dir string) (h Height, err error) {
	o, err := OpenOffline(dir)
	if err != nil {
		return h, err
	}
	h, err = o.Mark()
	return h, errors.Join(err, o.Close())
}
