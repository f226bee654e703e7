package ledger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger/internal/store"
)

// Pruning deletes rows, and the store gives their room back when it compacts the files they stand in: some day where others are
// written beside them, and never where a log is quiet. What follows makes it happen.

// Pauses of RunReclaim.
const (
	reclaimGather = time.Minute      // after a step of pruning, for others to follow
	reclaimPause  = 10 * time.Minute // between two compactions
)

// maxRecalled is of how many tenants the room is given back that went before the log was opened.
const maxRecalled = 256

// reclaimed are the tables that pruning and erasure take rows from.
var reclaimed = [...]Table{
	store.TableLeaves, store.TablePayloads, store.TableSigs, store.TableRequests, store.TablePostings, store.TableKeyring, store.TableAddenda, store.TableCites,
}

// Reclaim gives the room of what was pruned since its last call back to the file system, and returns of how many tenants; its first
// call looks after what went before the log was opened as well, for nobody knows how far the process before came. A snapshot that is
// open keeps what it shows.
func (l *Log) Reclaim(ctx context.Context) (int, error) {
	if err := l.recall(ctx); err != nil {
		return 0, fmt.Errorf("give room back: %w", err)
	}
	l.reclaimMu.Lock()
	slots := make([]uint32, 0, len(l.reclaim))
	for s := range l.reclaim {
		slots = append(slots, s)
	}
	clear(l.reclaim)
	l.reclaimMu.Unlock()
	if len(slots) == 0 {
		return 0, nil
	}
	slices.Sort(slots)
	if err := l.Sync(); err != nil {
		return 0, err
	}
	tables := slices.Clone(reclaimed[:])
	for _, k := range l.finishing {
		tables = append(tables, k.handler.Tables()...)
	}
	for i, s := range slots {
		for _, t := range tables {
			lo := store.RowKey(nil, byte(t), s, nil)
			hi := store.PrefixEnd(lo)
			before := l.fileBytes(lo, hi)
			if err := l.failure.Do(func() error { return dbOf(l).Compact(ctx, lo, hi, false) }); err != nil {
				l.noteReclaim(slots[i:]...)
				return 0, fmt.Errorf("give room of slot %d back: %w", s, err)
			}
			if after := l.fileBytes(lo, hi); after < before {
				l.reclaimedBytes.Add(before - after)
			}
		}
	}
	return len(slots), nil
}

// recall notes, once, the tenants that the state says were pruned: the maxRecalled of which leaves went last.
func (l *Log) recall(ctx context.Context) (err error) {
	l.reclaimMu.Lock()
	recalled := l.recalled
	l.reclaimMu.Unlock()
	if recalled {
		return nil
	}
	s, err := l.Read()
	if errors.Is(err, ErrNoLedger) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	type last struct {
		slot uint32
		time int64
	}
	var all []last
	for slot := SystemSlot + 1; slot < s.meta.Slots; slot++ {
		if err := ctx.Err(); err != nil {
			return err
		}
		at, err := s.lastPruned(slot)
		if err != nil {
			return err
		}
		if at != 0 {
			all = append(all, last{slot, at})
		}
	}
	slices.SortFunc(all, func(a, b last) int { return cmp.Compare(b.time, a.time) })
	l.reclaimMu.Lock()
	defer l.reclaimMu.Unlock()
	for _, t := range all[:min(len(all), maxRecalled)] {
		l.reclaim[t.slot] = true
	}
	l.recalled = true
	return nil
}

// lastPruned returns when leaves of a slot were pruned last, ns; 0 = never.
func (s *Snapshot) lastPruned(slot uint32) (at int64, err error) {
	defer store.Recover(&err)
	if evictionStart(s.rows, slot, retainSignatures) > 0 { // eviction goes on while the tenant has events
		return s.meta.Last, nil
	}
	_, index, err := s.WholeFrom(slot)
	if err != nil || index == 0 {
		return 0, err
	}
	leaf, err := s.decodedLeaf(slot, index)
	if err != nil {
		return 0, err
	}
	return leaf.Time, nil
}

// fileBytes estimates how much of the store's files rows take up; 0 if the store cannot say.
func (l *Log) fileBytes(lo, hi []byte) uint64 {
	n, err := dbOf(l).EstimateDiskUsage(lo, hi)
	if err != nil {
		return 0
	}
	return n
}

// Reclaimed returns how many bytes of files Reclaim has given back since the ledger was opened, as the store estimates them.
func (l *Log) Reclaimed() uint64 { return l.reclaimedBytes.Load() }

// noteReclaim notes that rows of slots went.
func (l *Log) noteReclaim(slots ...uint32) {
	l.reclaimMu.Lock()
	for _, s := range slots {
		l.reclaim[s] = true
	}
	l.reclaimMu.Unlock()
	select {
	case l.prunes <- struct{}{}:
	default:
	}
}

// RunReclaim calls Reclaim when it starts and after rows went, until ctx ends or the store fails.
func (l *Log) RunReclaim(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-l.prunes:
		}
		if err := ctxtime.Sleep(ctx, reclaimGather); err != nil {
			return err
		}
		n, err := l.Reclaim(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			return err
		}
		if n > 0 {
			l.cfg.Logger.Info("room of pruned leaves is given back", "tenants", n)
		}
		if err := ctxtime.Sleep(ctx, reclaimPause); err != nil {
			return err
		}
	}
}
