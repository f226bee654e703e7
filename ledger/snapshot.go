package ledger

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"

	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// Snapshot is the ledger as it stood after one command. It is safe for concurrent use until Close, and must be closed: an
// open one keeps the store from dropping what it shows.
type Snapshot struct {
	log   *Log
	rows  *store.Reader
	since uint64 // applied index when it was opened, or a little before
	meta  store.Meta
	ident *identity // nil before genesis

	segment atomic.Pointer[openSegment] // of the archive, read last
	lost    *lostParts                  // nil without SkipLost; a map would make Snapshot incomparable

	skipPruned bool
}

// Read opens a snapshot at the last applied command. The error is ErrNoLedger before genesis, and ErrClosed once the log is closed.
func (l *Log) Read() (*Snapshot, error) {
	s := l.snapshot()
	if s == nil {
		return nil, ErrClosed
	}
	b, ok, err := s.rows.Row(store.MetaKey())
	switch {
	case err != nil:
	case !ok:
		err = ErrNoLedger
	default:
		err = s.meta.Decode(b)
	}
	if s.ident = l.ident.Load(); err == nil && (s.ident == nil || s.meta.Slots == 0) {
		err = ErrNoLedger
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// snapshot returns nil once the log is closed.
func (l *Log) snapshot() *Snapshot {
	s := &Snapshot{log: l}
	l.openMu.Lock()
	defer l.openMu.Unlock()
	if l.shut {
		return nil
	}
	s.since = l.applied.Load()
	l.open[s.since]++
	s.rows = store.NewReader(dbOf(l), l.rowCache, l.damaged)
	return s
}

// oldestSnapshot returns the applied index that the oldest open snapshot was opened at.
func (l *Log) oldestSnapshot() uint64 {
	l.openMu.Lock()
	defer l.openMu.Unlock()
	oldest := uint64(math.MaxUint64)
	for since := range l.open {
		oldest = min(oldest, since)
	}
	return oldest
}

// Close releases the snapshot.
func (s *Snapshot) Close() error {
	l := s.log
	l.openMu.Lock()
	if l.open[s.since]--; l.open[s.since] == 0 {
		delete(l.open, s.since)
	}
	l.openMu.Unlock()
	if err := s.rows.Close(); err != nil {
		return fmt.Errorf("close snapshot: %w", err)
	}
	return nil
}

func (s *Snapshot) release() { store.Must(s.Close()) }

// Rows are the rows that the snapshot shows, for the rooms of the ledger that read them as they are stored.
func (s *Snapshot) Rows() *store.Reader { return s.rows }

// Guard calls fn and returns a store error that a View panicked with inside it. Whoever uses a View outside a handler wraps
// the use in it.
func Guard(fn func() error) (err error) {
	if fips.Enabled {
		defer fips.Recover(&err)
	}
	defer store.Recover(&err)
	return fn()
}

// Knows says whether leaves can have a kind: that of an event which the ledger decides, or one of its own.
func (s *Snapshot) Knows(kind string) bool {
	return s.log.kinds[kind] != nil || strings.HasPrefix(kind, "system.")
}

// Index is the Raft index of the last command in the snapshot.
func (s *Snapshot) Index() uint64 { return s.meta.Applied }

// Term is the Raft term of that command.
func (s *Snapshot) Term() uint64 { return s.meta.Term }

// Time is the last stamp in the snapshot, ns: what it shows is as of then.
func (s *Snapshot) Time() int64 { return s.meta.Last }

// StateHash is the rolling hash of all commands.
func (s *Snapshot) StateHash() nhi.Digest { return s.meta.State }

// Epoch is the number of the last seal, which is the size of the spine.
func (s *Snapshot) Epoch() uint64 { return s.meta.Epoch }

// Slots is the number of logs: the system log and one for each tenant.
func (s *Snapshot) Slots() uint32 { return s.meta.Slots }

// Active is the active feature level.
func (s *Snapshot) Active() uint32 { return s.meta.Active }

// LedgerID names the ledger.
func (s *Snapshot) LedgerID() nhi.Digest { return s.ident.ledger }

// Genesis is what the ledger began with.
func (s *Snapshot) Genesis() *Genesis { return s.ident.genesis }

// Tenant finds a tenant by id; the zero id is the system log. The error is ErrNotFound.
func (s *Snapshot) Tenant(id nhi.ID) (Tenant, error) {
	if id.IsZero() {
		return Tenant{Slot: SystemSlot, Zone: "UTC"}, nil
	}
	b, ok, err := s.rows.Row(store.RowKey(nil, store.TableTenantID, SystemSlot, id[:]))
	if err != nil {
		return Tenant{}, err
	}
	if !ok {
		return Tenant{}, fmt.Errorf("tenant %s: %w", id, ErrNotFound)
	}
	if len(b) != 4 {
		return Tenant{}, store.Corrupt("slot of tenant %s", id)
	}
	return s.TenantAt(uint32(b[0])<<24 | uint32(b[1])<<16 | uint32(b[2])<<8 | uint32(b[3]))
}

// TenantAt describes the tenant in a slot. The error is ErrNotFound.
func (s *Snapshot) TenantAt(slot uint32) (Tenant, error) {
	if slot == SystemSlot {
		return Tenant{Slot: SystemSlot, Zone: "UTC"}, nil
	}
	b, ok, err := s.rows.Row(store.RowKey(nil, store.TableTenants, SystemSlot, slotKey(slot)))
	if err != nil {
		return Tenant{}, err
	}
	if !ok {
		return Tenant{}, fmt.Errorf("slot %d: %w", slot, ErrNotFound)
	}
	_, t, err := decodeTenant(slot, b)
	return t, err
}

// Tenants returns the tenants in slots after the given one, ascending, at most limit. 0 begins with the first tenant.
func (s *Snapshot) Tenants(after uint32, limit int) ([]Tenant, error) {
	var out []Tenant
	for slot := after + 1; slot < s.meta.Slots && len(out) < limit; slot++ {
		t, err := s.TenantAt(slot)
		if err != nil {
			return nil, err
		}
		out = append(out, t)
	}
	return out, nil
}

// View returns the state of a tenant for handlers' read functions and for decisions at the edge. It is not safe for
// concurrent use, but any number can be made; they end with the snapshot. Uses are wrapped in Guard.
func (s *Snapshot) View(t Tenant) (View, error) {
	v, err := s.view(t)
	if err != nil {
		return nil, err
	}
	v.system = v
	if t.Slot != SystemSlot {
		if v.system, err = s.view(Tenant{Slot: SystemSlot, Zone: "UTC"}); err != nil {
			return nil, err
		}
		v.system.system = v.system
	}
	return v, nil
}

func (s *Snapshot) view(t Tenant) (*view, error) {
	head, err := s.Head(t.Slot)
	if err != nil {
		return nil, err
	}
	v := &view{st: s.rows, ledger: s.ident.ledger, active: s.meta.Active, tenant: &t, next: head.Size, still: true, snap: s}
	b, ok, err := s.rows.Row(store.RowKey(nil, store.TableEpochs, t.Slot, nil))
	if err != nil {
		return nil, err
	}
	if ok {
		if v.epochs, err = decodeEpochs(b); err != nil {
			return nil, err
		}
	}
	return v, nil
}

// Head is the head of one log.
type Head struct {
	Size   uint64
	Root   nhi.Digest
	Hashes []nhi.Digest // compact range, largest subtree first
}

// Head returns the head of a log, SpineSlot included, as of the snapshot.
func (s *Snapshot) Head(slot uint32) (Head, error) {
	b, ok, err := s.rows.Row(store.RowKey(nil, store.TableHeads, slot, nil))
	if err != nil {
		return Head{}, err
	}
	if !ok {
		return Head{Root: verify.EmptyRoot()}, nil
	}
	var h Head
	if h.Size, h.Hashes, err = store.DecodeHead(b); err != nil {
		return Head{}, err
	}
	h.Root, err = store.RootOf(h.Size, h.Hashes)
	return h, err
}

// RootAt returns the root of a log at a size that it has reached.
func (s *Snapshot) RootAt(slot uint32, size uint64) (root nhi.Digest, err error) {
	h, err := s.RangeAt(slot, size)
	return h.Root, err
}

// RangeAt returns root and compact range of a log at a size that it has reached.
func (s *Snapshot) RangeAt(slot uint32, size uint64) (h Head, err error) {
	defer store.Recover(&err)
	head, err := s.Head(slot)
	if err != nil {
		return Head{}, err
	}
	if size > head.Size {
		return Head{}, fmt.Errorf("root of slot %d at size %d: %w", slot, size, ErrRange)
	}
	if size == head.Size {
		return head, nil
	}
	h.Size = size
	if h.Hashes, err = store.RangeHashes(size, s.logNodes(slot, size)); err != nil {
		return Head{}, err
	}
	h.Root, err = store.RootOf(size, h.Hashes)
	return h, err
}

func (s *Snapshot) logNodes(slot uint32, size uint64) store.NodeReader {
	return store.LogNodes(s.rows, s.log.tiles, slot, size)
}

// Inclusion returns the path of a leaf to the root of its log at a size, leaf sibling first.
func (s *Snapshot) Inclusion(slot uint32, index, size uint64) (path []nhi.Digest, err error) {
	defer store.Recover(&err)
	if err := s.reached(slot, size); err != nil {
		return nil, err
	}
	return store.Inclusion(index, size, s.logNodes(slot, size))
}

// Consistency returns the proof that a log at size1 is a prefix of itself at size2.
func (s *Snapshot) Consistency(slot uint32, size1, size2 uint64) (path []nhi.Digest, err error) {
	defer store.Recover(&err)
	if err := s.reached(slot, size2); err != nil {
		return nil, err
	}
	return store.Consistency(size1, size2, s.logNodes(slot, size2))
}

func (s *Snapshot) reached(slot uint32, size uint64) error {
	b, ok, err := s.rows.Row(store.RowKey(nil, store.TableHeads, slot, nil))
	if err != nil {
		return err
	}
	var has uint64
	if ok {
		if has, _, err = store.DecodeHead(b); err != nil {
			return err
		}
	}
	if size > has {
		return fmt.Errorf("size %d of slot %d: %w", size, slot, ErrRange)
	}
	return nil
}

// Tile returns the hashes of a tile within a log of a size (c2sp.org/tlog-tiles): width of them, or, if width is 0, all that
// the size gives. The error matches ErrRange if the size does not give as many.
func (s *Snapshot) Tile(slot uint32, size uint64, level int, tile uint64, width int) (hashes []byte, err error) {
	defer store.Recover(&err)
	if err := s.reached(slot, size); err != nil {
		return nil, err
	}
	return store.TileHashes(s.rows, slot, size, level, tile, width)
}

// Leaf returns the bytes of a leaf. The error is a *PrunedError if it was pruned, and matches ErrNotFound if there is none yet.
func (s *Snapshot) Leaf(slot uint32, index uint64) ([]byte, error) {
	b, ok, err := s.rows.Row(store.IndexKey(nil, store.TableLeaves, slot, index))
	if err != nil {
		return nil, err
	}
	if !ok {
		return s.evictedLeaf(slot, index)
	}
	return b, nil
}

// Leaves calls fn with the leaves [from, to) of a log in order, until it returns an error, which is returned. leaf is valid
// during the call only. The error is a *PrunedError if one of them was pruned, and matches ErrRange if the log has not all of them.
func (s *Snapshot) Leaves(slot uint32, from, to uint64, fn func(index uint64, leaf []byte) error) (err error) {
	defer store.Recover(&err)
	defer store.BeginScan(dbOf(s.log), &s.log.scans, max(from, to)-from)()
	var whole uint64
	if s.skipPruned {
		if whole, _, err = s.WholeFrom(slot); err != nil {
			return err
		}
	}
	next := from
	fillGap := func(end uint64) error {
		for ; next < end; next++ {
			if s.skipPruned && next < whole {
				if next = s.nextArchived(slot, next, min(end, whole)); next == end {
					break
				}
			}
			leaf, err := s.evictedLeaf(slot, next)
			if s.skips(err) || s.skipPruned && errors.Is(err, ErrPruned) {
				continue
			}
			if errors.Is(err, ErrNotFound) {
				return fmt.Errorf("leaf %d of slot %d: %w", next, slot, ErrRange)
			}
			if err == nil {
				err = fn(next, leaf)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	s.rows.Scan(store.RowKey(nil, store.TableLeaves, slot, nil), store.IndexKey(nil, store.TableLeaves, slot, from), false, func(raw, leaf []byte) bool {
		index := binary.BigEndian.Uint64(raw[store.RowPrefix:])
		if err = fillGap(min(index, to)); err != nil || index >= to {
			return false
		}
		err = fn(next, leaf)
		next++
		return err == nil
	})
	if err != nil {
		return err
	}
	return fillGap(to)
}

// ReadTokenValid says whether a bearer token opens a tenant's log at a time. Tokens are looked up by their SHA-256: how long
// that takes can tell something about the hash of a guess, but nothing about a token.
func (s *Snapshot) ReadTokenValid(slot uint32, token []byte, at int64) (bool, error) {
	held, err := s.ReadTokenRoles(slot, token, at)
	return held != 0, err
}

// Members returns the nodes of the cluster, ascending by id.
func (s *Snapshot) Members() (out []Member, err error) {
	defer store.Recover(&err)
	s.rows.Scan(store.RowKey(nil, store.TableMembers, SystemSlot, nil), nil, false, func(raw, value []byte) bool {
		var m *Member
		if m, err = decodeMember(raw[store.RowPrefix:], value); err != nil {
			return false
		}
		out = append(out, *m)
		return true
	})
	return out, err
}

// NextTimer returns when the next timer comes due, by consensus time; false if none is set.
func (s *Snapshot) NextTimer() (due int64, ok bool, err error) {
	defer store.Recover(&err)
	s.rows.Scan([]byte{store.TableTimers}, nil, false, func(raw, _ []byte) bool {
		if due, _, _, _, err = store.ParseTimerKey(raw); err == nil {
			ok = true
		}
		return false
	})
	return due, ok, err
}

// News says whether some log has grown since the last seal.
func (s *Snapshot) News() (news bool, err error) {
	defer store.Recover(&err)
	s.rows.Scan([]byte{store.TableDirty}, nil, false, func(_, _ []byte) bool {
		news = true
		return false
	})
	return news, err
}
