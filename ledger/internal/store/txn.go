package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/creto-systems/creto/nhi"
)

// State is what a view reads: a txn inside Apply, a Snapshot outside.
type State interface {
	Get(raw []byte) ([]byte, bool)
	Scan(prefix, from []byte, reverse bool, fn func(raw, value []byte) bool)
}

// Panic carries a store error out of a view, through handler code that has no error to return.
type Panic struct{ Err error }

// Must panics with a Panic if there is an error.
func Must(err error) {
	if err != nil {
		panic(Panic{err})
	}
}

// Recover turns a store error that a scan below panicked with into an error.
func Recover(err *error) {
	if r := recover(); r != nil {
		p, ok := r.(Panic)
		if !ok {
			panic(r)
		}
		*err = p.Err
	}
}

// maxRetained is how large a batch's buffer may be to be used again: a little more than an Apply call takes.
const maxRetained = 8 << 20

// Txn collects what one Apply call writes. Rows that may be read back before the batch is committed stand in the overlay as
// well; the others (leaves, payloads, tiles, postings) go into the batch only.
//
// The bytes that the state hash covers are collected per command: key and value of every domain row in order of writing;
// leaves, payloads and addenda by their digests. Rows that follow from these (heads, tiles, postings, seals) stay out, so
// that the hash does not depend on how commands fall into Apply calls.
//
// What is written reaches the store in order of table and key, each row once: the store's memtable takes sorted rows in a
// fraction of the time.
type Txn struct {
	handles any // a *handles
	failure *Failure
	cached  cacheView
	overlay [256]*overlay // by table
	points  Iterator      // for get: reused, because setting one up costs more than a lookup
	iter    Iterator
	iterOut bool // iter is in use by a scan further up the stack
	writes  [256]uint64
	Hashed  []byte
	Key     []byte // scratch
}

// handles holds the fields of a Txn that have Pebble's types. Neither the fields nor the methods of
// Txn may name them; DESIGN.md says why.
type handles struct {
	db     *pebble.DB
	blinds [256]*pebble.Batch // by table: rows that are not in the overlay
}

func handlesOf(t *Txn) *handles { return t.handles.(*handles) }

// overlay holds the rows of one table that this Apply has read or written.
type overlay struct {
	rows  map[string]*row
	order []string // keys of written rows, sorted
	fresh []string // keys of written rows that are not in order yet
	spare []row    // for the next rows; the rest of slab
	slab  []row
}

type row struct {
	key     string
	value   []byte
	absent  bool
	written bool
}

// NewTxn begins an Apply call, which ends with f.
func NewTxn(db *pebble.DB, cache *RowCache, f *Failure) *Txn {
	return &Txn{handles: &handles{db: db}, cached: cache.view(), failure: f}
}

// Close releases what the call has held; what was not committed is gone.
func (t *Txn) Close() error {
	var errs []error
	if t.points != nil {
		errs = append(errs, t.points.Close())
	}
	if t.iter != nil {
		errs = append(errs, t.iter.Close())
	}
	t.points, t.iter, t.iterOut = nil, nil, false
	for table, b := range &handlesOf(t).blinds {
		if b != nil {
			errs = append(errs, b.Close())
			handlesOf(t).blinds[table] = nil
		}
		if o := t.overlay[table]; o != nil && len(o.rows) > 0 {
			o.empty()
		}
	}
	if t.Hashed = t.Hashed[:0]; cap(t.Hashed) > maxRetained {
		t.Hashed = nil
	}
	return errors.Join(errs...)
}

// Reset begins another Apply call with the memory of a closed Txn. Writes keeps counting.
func (t *Txn) Reset() { t.cached = t.cached.cache.view() }

// maxSlab is the most rows that an overlay allocates at once, and keeps for the next call.
const maxSlab = 64

func (o *overlay) empty() {
	if len(o.rows) > maxSlab {
		*o = overlay{rows: make(map[string]*row)}
		return
	}
	clear(o.rows)
	clear(o.slab)
	o.order, o.fresh, o.spare = o.order[:0], o.fresh[:0], o.slab
}

func (t *Txn) table(tb byte) *overlay {
	o := t.overlay[tb]
	if o == nil {
		o = &overlay{rows: make(map[string]*row)}
		t.overlay[tb] = o
	}
	return o
}

// Get returns a row as of now. The value belongs to the txn.
func (t *Txn) Get(raw []byte) ([]byte, bool) {
	o := t.table(raw[0])
	if r, ok := o.rows[string(raw)]; ok {
		return r.value, !r.absent
	}
	if cached, hit := t.cached.get(raw); hit {
		r := o.add(raw)
		r.value, r.absent = cached.value, !cached.exists
		return r.value, cached.exists
	}
	if t.points == nil {
		it, err := handlesOf(t).db.NewIter(&pebble.IterOptions{UseL6Filters: true})
		Must(err)
		t.points = it
	}
	if !t.points.SeekPrefixGE(raw) {
		Must(t.points.Error())
		t.cached.put(raw, nil, false)
		o.add(raw)
		return nil, false
	}
	v, err := t.points.ValueAndErr()
	Must(err)
	t.cached.put(raw, v, true)
	r := o.add(raw)
	r.value, r.absent = bytes.Clone(v), false
	return r.value, true
}

// Set writes a row that may be read back and enters the state hash. It keeps neither raw nor value.
func (t *Txn) Set(raw, value []byte) {
	t.table(raw[0]).put(raw, bytes.Clone(value), false)
	t.feed(1, raw, value)
}

// Del deletes a row that may be read back; it enters the state hash.
func (t *Txn) Del(raw []byte) {
	t.table(raw[0]).put(raw, nil, true)
	t.feed(2, raw, nil)
}

// Blind writes a row that nobody reads back in the same Apply and whose content the state hash covers otherwise.
func (t *Txn) Blind(raw, value []byte) { Must(blindBatch(t, raw[0]).Set(raw, value, nil)) }

// GetBlind is Get for a row that Blind may have written in this Apply. It goes through all such rows of the table, so it is for rare events.
func (t *Txn) GetBlind(raw []byte) (value []byte, ok bool) {
	written := false
	if b := handlesOf(t).blinds[raw[0]]; b != nil {
		for r := b.Reader(); len(r) > 0; {
			op, k, v, _, err := r.Next()
			Must(err)
			if bytes.Equal(k, raw) {
				value, ok, written = v, op == pebble.InternalKeyKindSet, true
			}
		}
	}
	if written {
		return value, ok
	}
	return t.Get(raw)
}

// BlindDel is blind for a deletion.
func (t *Txn) BlindDel(raw []byte) { Must(blindBatch(t, raw[0]).Delete(raw, nil)) }

// Drop deletes a row that nobody reads back in the same Apply; it enters the state hash.
func (t *Txn) Drop(raw []byte) {
	t.BlindDel(raw)
	t.feed(2, raw, nil)
}

// DropRange is drop for all rows of a table from lo to hi, hi excluded, of which none is in the overlay.
func (t *Txn) DropRange(lo, hi []byte) {
	Must(blindBatch(t, lo[0]).DeleteRange(lo, hi, nil))
	t.feed(4, lo, hi)
}

func blindBatch(t *Txn, table byte) *pebble.Batch {
	h := handlesOf(t)
	if h.blinds[table] == nil {
		h.blinds[table] = h.db.NewBatch(pebble.WithMaxRetainedSizeBytes(maxRetained))
	}
	return h.blinds[table]
}

// Commit writes everything to the store in one batch. If the store fails meanwhile, all of it may still get there, or nothing.
func (t *Txn) Commit() error {
	t.cached.cache.begin(t)
	all := takeLargest(t)
	if err := collectWrites(t, all); err != nil {
		return errors.Join(err, all.Close())
	}
	if err := t.failure.Do(func() error { return errors.Join(all.Commit(pebble.NoSync), all.Close()) }); err != nil {
		return err
	}
	t.cached.cache.end()
	return nil
}

// takeLargest takes the batch of the table with most bytes out of the txn: the others are put behind it, so that what is most is not copied.
// Tables need not come in order, only the rows of each.
func takeLargest(t *Txn) *pebble.Batch {
	blinds := &handlesOf(t).blinds
	most := 0
	for table, b := range blinds {
		if b != nil && (blinds[most] == nil || b.Len() > blinds[most].Len()) {
			most = table
		}
	}
	all := blindBatch(t, byte(most))
	blinds[most] = nil
	return all
}

// collectWrites puts everything that was written into one batch, which has what was blindly written to its own table.
func collectWrites(t *Txn, all *pebble.Batch) (err error) {
	for table := range t.overlay {
		if b := handlesOf(t).blinds[table]; b != nil {
			if err := all.Apply(b, nil); err != nil {
				return err
			}
		}
		o := t.overlay[table]
		if o == nil {
			continue
		}
		for _, k := range o.sorted() {
			r := o.rows[k]
			t.Key = append(t.Key[:0], k...)
			if r.absent {
				err = all.Delete(t.Key, nil)
			} else {
				err = all.Set(t.Key, r.value, nil)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// A run is at least minRun request keys that agree in their first runPrefix bytes: table, slot, signer, and four bytes of the id, which in a
// UUIDv7 are the same for a minute. Random ids make no runs.
const (
	minRun    = 8
	runPrefix = RowPrefix + len(nhi.ID{}) + 4
)

// PrefetchRequests looks up the rows of request keys before they are asked for one by one: in order, each lookup begins where the last one ended. Ids that
// ascend lie behind all that their signer has used, so one look shows that a whole run of them is new.
func (t *Txn) PrefetchRequests(keys [][]byte) {
	slices.SortFunc(keys, bytes.Compare)
	o := t.table(TableRequests)
	if len(o.rows) == 0 && len(keys) > maxSlab {
		o.rows = make(map[string]*row, len(keys))
	}
	for len(keys) > 0 {
		n := 1
		for n < len(keys) && bytes.HasPrefix(keys[n], keys[0][:runPrefix]) {
			n++
		}
		unused := n >= minRun && !t.storesAny(keys[0], keys[n-1])
		for _, k := range keys[:n] {
			if !unused {
				t.Get(k)
			} else if o.rows[string(k)] == nil {
				o.add(k)
			}
		}
		keys = keys[n:]
	}
}

// storesAny says whether the store, without the overlay, has a row from the first to the last key of a run.
func (t *Txn) storesAny(first, last []byte) bool {
	it, release := t.Iterator(first[:runPrefix])
	defer release()
	found := it.SeekGE(first) && bytes.Compare(it.Key(), last) <= 0
	Must(it.Error())
	return found
}

// add notes that there is no row under a key that the overlay does not know yet.
func (o *overlay) add(raw []byte) *row {
	if len(o.spare) == 0 {
		o.slab = make([]row, min(len(o.rows)+1, maxSlab))
		o.spare = o.slab
	}
	r := &o.spare[0]
	o.spare = o.spare[1:]
	r.key, r.absent = string(raw), true
	o.rows[r.key] = r
	return r
}

func (o *overlay) put(raw, value []byte, absent bool) {
	r := o.rows[string(raw)]
	if r == nil {
		r = o.add(raw)
	}
	if !r.written {
		o.fresh = append(o.fresh, r.key)
	}
	r.value, r.absent, r.written = value, absent, true
}

// sorted returns the keys of all written rows in order.
func (o *overlay) sorted() []string {
	if len(o.fresh) == 0 {
		return o.order
	}
	slices.Sort(o.fresh)
	if len(o.fresh) <= 8 {
		for _, k := range o.fresh {
			i, _ := slices.BinarySearch(o.order, k)
			o.order = slices.Insert(o.order, i, k)
		}
	} else {
		merged := make([]string, 0, len(o.order)+len(o.fresh))
		a, b := o.order, o.fresh
		for len(a) > 0 && len(b) > 0 {
			if a[0] < b[0] {
				merged, a = append(merged, a[0]), a[1:]
			} else {
				merged, b = append(merged, b[0]), b[1:]
			}
		}
		o.order = append(append(merged, a...), b...)
	}
	o.fresh = o.fresh[:0]
	return o.order
}

// feed adds one row to what the state hash of the command covers: op ‖ len(key) ‖ key ‖ len(value) ‖ value.
func (t *Txn) feed(op byte, key, value []byte) {
	t.writes[key[0]]++
	t.Hashed = append(t.Hashed, op)
	t.Hashed = binary.BigEndian.AppendUint32(t.Hashed, uint32(len(key)))
	t.Hashed = append(t.Hashed, key...)
	t.Hashed = binary.BigEndian.AppendUint32(t.Hashed, uint32(len(value)))
	t.Hashed = append(t.Hashed, value...)
}

// Writes counts the calls of Set, Del, Drop and DropRange for some tables.
func (t *Txn) Writes(tables ...byte) (n uint64) {
	for _, table := range tables {
		n += t.writes[table]
	}
	return n
}

// FeedDigests adds a row by the digests of its content.
func (t *Txn) FeedDigests(key []byte, digests ...nhi.Digest) {
	t.Hashed = append(t.Hashed, 3)
	t.Hashed = binary.BigEndian.AppendUint32(t.Hashed, uint32(len(key)))
	t.Hashed = append(t.Hashed, key...)
	t.Hashed = binary.BigEndian.AppendUint32(t.Hashed, uint32(len(digests)*32))
	for i := range digests {
		t.Hashed = append(t.Hashed, digests[i][:]...)
	}
}

// Scan merges the store with the overlay. fn may read and scan, but not write.
func (t *Txn) Scan(prefix, from []byte, reverse bool, fn func(raw, value []byte) bool) {
	var keys []string
	var rows map[string]*row
	if o := t.overlay[prefix[0]]; o != nil {
		keys, rows = within(o.sorted(), prefix), o.rows
	}
	iterate := func(use func(Iterator)) {
		it, release := t.Iterator(prefix)
		defer release()
		use(it)
		Must(it.Error())
	}
	if len(keys) == 0 && t.cached.scan(prefix, from, reverse, fn, iterate) {
		return
	}
	iterate(func(it Iterator) {
		if reverse {
			scanReverse(it, keys, rows, prefix, from, fn)
		} else {
			scanForward(it, keys, rows, from, fn)
		}
	})
}

// Iterator returns a store iterator bounded to prefix. One is kept for the whole Apply, as opening them costs more than
// the scan; a scan within a scan gets its own.
func (t *Txn) Iterator(prefix []byte) (Iterator, func()) {
	if t.iterOut {
		it, err := handlesOf(t).db.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: PrefixEnd(prefix)})
		Must(err)
		return it, func() { Must(it.Close()) }
	}
	if t.iter == nil {
		it, err := handlesOf(t).db.NewIter(nil)
		Must(err)
		t.iter = it
	}
	t.iter.SetBounds(prefix, PrefixEnd(prefix))
	t.iterOut = true
	return t.iter, func() { t.iterOut = false }
}

// within returns the part of sorted keys that begin with prefix.
func within(keys []string, prefix []byte) []string {
	lo, _ := slices.BinarySearch(keys, string(prefix))
	end := PrefixEnd(prefix)
	if end == nil {
		return keys[lo:]
	}
	n, _ := slices.BinarySearch(keys[lo:], string(end))
	return keys[lo : lo+n]
}

func scanForward(it Iterator, keys []string, rows map[string]*row, from []byte, fn func(raw, value []byte) bool) {
	valid := false
	if from == nil {
		valid = it.First()
	} else {
		valid = it.SeekGE(from)
		i, _ := slices.BinarySearch(keys, string(from))
		keys = keys[i:]
	}
	for valid || len(keys) > 0 {
		if len(keys) > 0 && (!valid || keys[0] <= string(it.Key())) {
			k := keys[0]
			keys = keys[1:]
			if valid && string(it.Key()) == k {
				valid = it.Next()
			}
			if r := rows[k]; !r.absent && !fn([]byte(k), r.value) {
				return
			}
			continue
		}
		v, err := it.ValueAndErr()
		Must(err)
		if !fn(it.Key(), v) {
			return
		}
		valid = it.Next()
	}
}

func scanReverse(it Iterator, keys []string, rows map[string]*row, prefix, from []byte, fn func(raw, value []byte) bool) {
	valid := false
	if from == nil {
		valid = it.Last()
	} else {
		after := append(bytes.Clone(from), 0) // the first key after from
		valid = it.SeekLT(after)
		i, _ := slices.BinarySearch(keys, string(after))
		keys = keys[:i]
	}
	for valid || len(keys) > 0 {
		if len(keys) > 0 && (!valid || keys[len(keys)-1] >= string(it.Key())) {
			k := keys[len(keys)-1]
			keys = keys[:len(keys)-1]
			if valid && string(it.Key()) == k {
				valid = it.Prev()
			}
			if r := rows[k]; !r.absent && !fn([]byte(k), r.value) {
				return
			}
			continue
		}
		v, err := it.ValueAndErr()
		Must(err)
		if !fn(it.Key(), v) {
			return
		}
		valid = it.Prev()
	}
}
