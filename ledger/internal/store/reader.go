package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// Reader reads rows as they stood when it was made. It is safe for concurrent use until it is closed, and keeps the store from dropping
// what it shows.
type Reader struct {
	db      sizer
	snap    snapshot
	cached  cacheView
	damaged func(error) error // is shown every error of the store, and returns it
}

// sizer is implemented by *pebble.DB.
type sizer interface {
	EstimateDiskUsage(start, end []byte) (uint64, error)
}

// snapshot is implemented by *pebble.Snapshot.
type snapshot interface {
	Get(key []byte) ([]byte, io.Closer, error)
	Close() error
}

// NewReader returns a reader of the rows as they stand.
func NewReader(db *pebble.DB, cache *RowCache, damaged func(error) error) *Reader {
	cached := cache.view()
	return &Reader{db: db, cached: cached, snap: db.NewSnapshot(), damaged: damaged}
}

// Close releases what the reader shows.
func (r *Reader) Close() error { return r.snap.Close() }

// Row returns a copy of a row.
func (r *Reader) Row(raw []byte) ([]byte, bool, error) {
	if cached, hit := r.cached.get(raw); hit {
		return cached.value, cached.exists, nil
	}
	v, closer, err := r.snap.Get(raw)
	if errors.Is(err, pebble.ErrNotFound) {
		r.cached.put(raw, nil, false)
		return nil, false, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("read state store: %w", r.damaged(err))
	}
	v = bytes.Clone(v)
	if err := closer.Close(); err != nil {
		return nil, false, fmt.Errorf("read state store: %w", r.damaged(err))
	}
	r.cached.put(raw, v, true)
	return v, true, nil
}

// Peek calls fn with a row, if it exists, without copying it. fn must not keep the value.
func (r *Reader) Peek(raw []byte, fn func(value []byte)) error {
	v, closer, err := r.snap.Get(raw)
	if err == nil {
		fn(v)
		err = closer.Close()
	}
	if err != nil && !errors.Is(err, pebble.ErrNotFound) {
		return fmt.Errorf("read state store: %w", r.damaged(err))
	}
	return nil
}

// RowFunc returns a copy of a row.
type RowFunc func(raw []byte) ([]byte, bool, error)

// Ascending calls fn with what does the work of Row for keys that begin with prefix, and much faster if they are asked for in order.
func (r *Reader) Ascending(prefix []byte, fn func(RowFunc) error) (err error) {
	it, err := r.Iterator(prefix)
	if err != nil {
		return err
	}
	defer func() {
		if cerr := r.damaged(it.Close()); err == nil {
			err = cerr
		}
	}()
	return fn(func(raw []byte) ([]byte, bool, error) {
		if !it.SeekGE(raw) || !bytes.Equal(it.Key(), raw) {
			return nil, false, r.damaged(it.Error())
		}
		v, err := it.ValueAndErr()
		return bytes.Clone(v), true, r.damaged(err)
	})
}

// Get returns a copy of a row, as a view of the state does.
func (r *Reader) Get(raw []byte) ([]byte, bool) {
	v, ok, err := r.Row(raw)
	Must(err)
	return v, ok
}

// Scan calls fn with the rows that begin with prefix, as a view of the state does.
func (r *Reader) Scan(prefix, from []byte, reverse bool, fn func(raw, value []byte) bool) {
	iterate := func(use func(Iterator)) {
		it, err := r.Iterator(prefix)
		Must(err)
		defer func() { Must(r.damaged(it.Close())) }()
		use(it)
		Must(r.damaged(it.Error()))
	}
	if r.cached.scan(prefix, from, reverse, fn, iterate) {
		return
	}
	iterate(func(it Iterator) {
		if reverse {
			scanReverse(it, nil, nil, prefix, from, fn)
		} else {
			scanForward(it, nil, nil, from, fn)
		}
	})
}

// Iterator returns an iterator over the rows that begin with prefix.
func (r *Reader) Iterator(prefix []byte) (Iterator, error) {
	return r.between(prefix, PrefixEnd(prefix))
}

// between returns an iterator over the rows of [from, to).
func (r *Reader) between(from, to []byte) (Iterator, error) {
	return r.snap.(*pebble.Snapshot).NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
}

// Each calls fn with all rows of [from, to).
func (r *Reader) Each(from, to []byte, fn func(key, value []byte) error) (err error) {
	it, err := r.between(from, to)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		if err := fn(it.Key(), v); err != nil {
			return err
		}
	}
	return it.Error()
}

// Estimate is about how many bytes the store needs for the rows of [from, to).
func (r *Reader) Estimate(from, to []byte) (uint64, error) { return r.db.EstimateDiskUsage(from, to) }
