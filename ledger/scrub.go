package ledger

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/transparency-dev/merkle/compact"
)

// scrubChunk is read at a time, in bytes, and paid for in time.
const scrubChunk = 1 << 20

// ScrubReport says what a scrub has read.
type ScrubReport struct {
	Index  uint64 // of the state that was read
	Rows   uint64
	Bytes  uint64
	Leaves uint64 // that were hashed
	Tiles  uint64 // rows of tiles that were compared
	Heads  uint64 // sealed heads that were compared
}

// Scrub reads the whole state as it lies on the disk, at most rate bytes per second: every block of every table file, whose
// checksums the store compares, and of every log the leaves, whose hashes must give the tiles, every sealed head and the head. An error
// that matches ErrCorrupt says what is not what was written; the state must not be used any more. Apply goes on meanwhile.
func (l *Log) Scrub(ctx context.Context, rate int64) (r ScrubReport, err error) {
	// A copy keeps the files, and is read through a cache of its own: what this process has in memory proves nothing.
	fsys := l.cfg.FS
	l.scrubMu.Lock()
	defer l.scrubMu.Unlock()
	dir := l.scrubDir()
	if err := fsys.RemoveAll(dir); err != nil {
		return r, fmt.Errorf("scrub state: %w", err)
	}
	if err := l.checkpoint(dir); err != nil {
		return r, fmt.Errorf("scrub state: %w", err)
	}
	defer func() { err = errors.Join(err, fsys.RemoveAll(dir)) }()
	s := &scrub{ctx: ctx, rate: rate, r: &r}
	if err := s.run(dir, fsys, l.cfg.Level); err != nil {
		return r, fmt.Errorf("scrub state: %w", err)
	}
	return r, nil
}

func (l *Log) scrubDir() string { return l.cfg.FS.PathJoin(l.cfg.FS.PathDir(l.cfg.Dir), "scrub") }

// dropScrub deletes the copy that a scrub of an earlier process has left. It says whether none is there any more: one that is being
// read is not deleted.
func (l *Log) dropScrub() (bool, error) {
	if !l.scrubMu.TryLock() {
		return false, nil
	}
	defer l.scrubMu.Unlock()
	if _, err := l.cfg.FS.Stat(l.scrubDir()); errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return true, l.cfg.FS.RemoveAll(l.scrubDir())
}

// damaged tells whoever stops the node if an error of the store means that its files are not what was written. The store itself does so
// for tables, and not for files of values. It returns the error.
func (l *Log) damaged(err error) error {
	if err != nil && l.cfg.Damaged != nil && pebble.IsCorruptionError(err) {
		l.cfg.Damaged(fmt.Errorf("%w: %w", ErrCorrupt, err))
	}
	return err
}

// scrub is one reading.
type scrub struct {
	ctx   context.Context
	rate  int64
	r     *ScrubReport
	snap  *Snapshot
	chunk int
}

func (s *scrub) run(dir string, fsys vfs.FS, level uint32) (err error) {
	defer func() {
		if err != nil && pebble.IsCorruptionError(err) && !errors.Is(err, ErrCorrupt) {
			err = fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
	}()
	defer store.Recover(&err)
	l, err := openCopy(dir, fsys, level)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	if s.snap, err = l.Read(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.snap.Close()) }()
	s.r.Index = s.snap.Index()
	return s.rows()
}

// rows reads everything, table by table, and follows the logs where it comes across them.
func (s *scrub) rows() error {
	var log *scrubLog
	err := s.snap.rows.Each(nil, nil, func(key, value []byte) (err error) {
		if err := s.pay(len(key) + len(value)); err != nil {
			return err
		}
		s.r.Rows++
		s.r.Bytes += uint64(len(key) + len(value))
		leaf := Table(key[0]) == store.TableLeaves && len(key) == store.RowPrefix+8
		if log != nil && (!leaf || binary.BigEndian.Uint32(key[1:]) != log.slot) {
			if err := log.end(); err != nil {
				return err
			}
			log = nil
		}
		if !leaf {
			return nil
		}
		slot, index := binary.BigEndian.Uint32(key[1:]), binary.BigEndian.Uint64(key[store.RowPrefix:])
		if log == nil {
			if log, err = s.begin(slot, index); err != nil {
				return err
			}
		}
		return log.leaf(index, value)
	})
	if err == nil && log != nil {
		err = log.end()
	}
	return err
}

// pay waits for what was read.
func (s *scrub) pay(n int) error {
	if s.chunk += n; s.chunk < scrubChunk {
		return nil
	}
	timer := time.NewTimer(time.Duration(s.chunk) * time.Second / time.Duration(s.rate))
	s.chunk = 0
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

// scrubLog follows one log from its first leaf that is kept.
type scrubLog struct {
	s      *scrub
	slot   uint32
	head   Head
	rng    *compact.Range
	tile   []byte // of the hashes at level 0 since the last full one
	whole  bool   // tile has its first hash
	sealed []verify.HeadLeaf
	since  uint64 // before it leaves may be pruned: the tiles still know their hashes
	known  []byte // hashes of the tile that was read last for that
	number uint64 // of that tile
}

func (s *scrub) begin(slot uint32, first uint64) (*scrubLog, error) {
	log := &scrubLog{s: s, slot: slot, whole: first%store.TileWidth == 0}
	var err error
	if log.head, err = s.snap.Head(slot); err != nil {
		return nil, err
	}
	if log.since, _, err = s.snap.WholeFrom(slot); err != nil {
		return nil, err
	}
	log.since = max(log.since, evictedTo(s.snap.rows, slot))
	if first > log.since {
		return nil, store.Corrupt("leaf %d of slot %d is missing", log.since, slot)
	}
	// Leaves before the first are pruned: the tiles still know their hashes.
	hashes, err := store.RangeHashes(first, s.snap.logNodes(slot, log.head.Size))
	if err != nil {
		return nil, err
	}
	hs := make([][]byte, len(hashes))
	for i := range hashes {
		hs[i] = hashes[i][:]
	}
	if log.rng, err = store.TreeRange().NewRange(0, first, hs); err != nil {
		return nil, store.Corrupt("tiles of slot %d before leaf %d: %v", slot, first, err)
	}
	s.snap.rows.Scan(store.RowKey(nil, store.TableSealed, slot, nil), nil, false, func(key, value []byte) bool {
		var h *verify.HeadLeaf
		if h, err = verify.DecodeHeadLeaf(value); err != nil {
			err = store.Corrupt("sealed head of slot %d at epoch %d: %v", slot, binary.BigEndian.Uint64(key[store.RowPrefix:]), err)
			return false
		}
		if h.Size > first {
			log.sealed = append(log.sealed, *h)
		}
		return true
	})
	return log, err
}

func (g *scrubLog) leaf(index uint64, raw []byte) error {
	if err := g.pruned(index); err != nil {
		return err
	}
	g.s.r.Leaves++
	return g.add(verify.LeafHash(raw))
}

// pruned goes on to an index with the hashes of leaves that were pruned.
func (g *scrubLog) pruned(to uint64) error {
	if g.rng.End() < to && to > g.since {
		return store.Corrupt("leaf %d of slot %d is missing", max(g.rng.End(), g.since), g.slot)
	}
	for g.rng.End() < to {
		i := g.rng.End()
		if g.known == nil || g.number != i/store.TileWidth {
			var err error
			if g.known, err = store.TileHashes(g.s.snap.rows, g.slot, g.head.Size, 0, i/store.TileWidth, 0); err != nil {
				return err
			}
			g.number = i / store.TileWidth
		}
		at := int(i%store.TileWidth) * len(nhi.Digest{})
		if err := g.add(nhi.Digest(g.known[at : at+len(nhi.Digest{})])); err != nil {
			return err
		}
	}
	return nil
}

func (g *scrubLog) add(hash nhi.Digest) error {
	g.tile = append(g.tile, hash[:]...)
	var bad error
	err := g.rng.Append(hash[:], func(id compact.NodeID, node []byte) {
		if id.Level == 0 || id.Level%store.TileHeight != 0 || bad != nil {
			return
		}
		bad = g.inTile(int(id.Level/store.TileHeight), id.Index, node)
	})
	if err := errors.Join(err, bad); err != nil {
		return err
	}
	if g.rng.End()%store.TileWidth == 0 {
		if g.whole {
			tile := g.rng.End()/store.TileWidth - 1
			b, ok := g.s.snap.rows.Get(store.TileKey(nil, g.slot, 0, tile))
			if !ok || !bytes.Equal(b, g.tile) {
				return store.Corrupt("tile %d of slot %d is not that of its leaves", tile, g.slot)
			}
			g.s.r.Tiles++
		}
		g.tile, g.whole = g.tile[:0], true
	}
	return g.compareSealed()
}

// inTile compares a node with the tile of a higher level that has it.
func (g *scrubLog) inTile(level int, index uint64, node []byte) error {
	tile, at := index/store.TileWidth, int(index%store.TileWidth)*len(node)
	b, ok := g.s.snap.rows.Get(store.TileKey(nil, g.slot, level, tile))
	if !ok || len(b) < at+len(node) || !bytes.Equal(b[at:at+len(node)], node) {
		return store.Corrupt("tile %d of level %d in slot %d is not that of its leaves", tile, level, g.slot)
	}
	return nil
}

// compareSealed compares the heads that were sealed at the size reached.
func (g *scrubLog) compareSealed() error {
	for len(g.sealed) > 0 && g.sealed[0].Size <= g.rng.End() {
		if g.sealed[0].Size == g.rng.End() {
			root, err := g.rng.GetRootHash(nil)
			if err != nil {
				return err
			}
			if nhi.Digest(root) != g.sealed[0].Root {
				return store.Corrupt("leaves of slot %d have root %x at size %d, root %x was sealed", g.slot, root, g.sealed[0].Size, g.sealed[0].Root)
			}
			g.s.r.Heads++
		}
		g.sealed = g.sealed[1:]
	}
	return nil
}

func (g *scrubLog) end() error {
	if g.head.Size <= g.since {
		if err := g.pruned(g.head.Size); err != nil {
			return err
		}
	}
	if g.rng.End() != g.head.Size || len(g.sealed) > 0 {
		return store.Corrupt("log in slot %d ends at leaf %d, its head says %d", g.slot, g.rng.End(), g.head.Size)
	}
	root, err := g.rng.GetRootHash(nil)
	if err != nil {
		return err
	}
	if nhi.Digest(root) != g.head.Root {
		return store.Corrupt("leaves of slot %d have root %x, its head says %x", g.slot, root, g.head.Root)
	}
	return nil
}

// Quarantine keeps the reason why this state must not be used any more: Open refuses it from now on. What a scrub or a read has
// found damaged is not mended by a restart.
func (l *Log) Quarantine(reason error) error { return store.Quarantine(l.cfg.FS, l.cfg.Dir, reason) }
