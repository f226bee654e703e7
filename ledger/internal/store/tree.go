package store

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/transparency-dev/merkle/compact"
)

// Tiles hold 256 hashes (c2sp.org/tlog-tiles); a hash of level l+1 is the root of a full tile of level l.
const (
	TileHeight = 8
	TileWidth  = 1 << TileHeight
	maxLevels  = 7 // 256^7 leaves are more than verify.MaxTreeSize
)

// HashChildren is the RFC 6962 interior hash without the allocations of the library's hasher.
func HashChildren(l, r []byte) []byte {
	d := HashPair((*nhi.Digest)(l), (*nhi.Digest)(r))
	return d[:]
}

// HashPair is HashChildren of digests.
func HashPair(l, r *nhi.Digest) nhi.Digest {
	var buf [65]byte
	buf[0] = 1
	copy(buf[1:33], l[:])
	copy(buf[33:], r[:])
	return sha256.Sum256(buf[:])
}

// TreeRange makes compact ranges over RFC 6962 hashes.
func TreeRange() *compact.RangeFactory { return &compact.RangeFactory{Hash: HashChildren} }

// Tree is the growing edge of one log: its compact range, which gives the root, and its partial tiles. It is used by Apply
// alone. Full tiles are written as they are completed; partial tiles above level 0 and the head row at the end of an Apply.
// The partial tile of level 0 is never stored: its hashes are those of the leaf rows.
type Tree struct {
	slot  uint32
	rng   *compact.Range
	tiles [maxLevels]partialTile
	grown bool // since the head row was written
}

type partialTile struct {
	index  uint64 // of the tile within its level
	hashes []byte // width × 32, width < 256
	grown  bool
}

// NewTree is an empty log.
func NewTree(slot uint32) *Tree { return &Tree{slot: slot, rng: TreeRange().NewEmptyRange(0)} }

// Partial returns the hashes of the tile of level 0 that is under construction, and its number.
func (t *Tree) Partial() (tile uint64, hashes []byte) { return t.tiles[0].index, t.tiles[0].hashes }

// Size is the number of leaves.
func (t *Tree) Size() uint64 { return t.rng.End() }

// Append adds a leaf hash and writes the tiles that it completes.
func (t *Tree) Append(x *Txn, leaf nhi.Digest) error {
	if t.Size() >= verify.MaxTreeSize {
		return fmt.Errorf("log in slot %d: %w: the tree holds 2^53-1 leaves", t.slot, ErrRange)
	}
	t.grown = true
	t.push(x, 0, leaf[:])
	// The library shows every node that becomes complete; those of levels 8, 16, … are what full tiles hash to.
	return t.rng.Append(leaf[:], func(id compact.NodeID, hash []byte) {
		if id.Level > 0 && id.Level%TileHeight == 0 {
			t.push(x, int(id.Level/TileHeight), hash)
		}
	})
}

// push adds a hash to the tile under construction at a level.
func (t *Tree) push(x *Txn, level int, hash []byte) {
	p := &t.tiles[level]
	p.hashes = append(p.hashes, hash...)
	p.grown = true
	if len(p.hashes) == TileWidth*sha256.Size {
		x.Key = TileKey(x.Key[:0], t.slot, level, p.index)
		x.Blind(x.Key, p.hashes)
		p.index++
		p.hashes = p.hashes[:0]
		p.grown = false
	}
}

// Flush writes the head row and the partial tiles that have grown.
func (t *Tree) Flush(x *Txn) {
	if !t.grown {
		return
	}
	for level := 1; level < maxLevels; level++ {
		if p := &t.tiles[level]; p.grown {
			x.Key = TileKey(x.Key[:0], t.slot, level, p.index)
			x.Blind(x.Key, p.hashes)
			p.grown = false
		}
	}
	x.Key = RowKey(x.Key[:0], TableHeads, t.slot, nil)
	x.Blind(x.Key, encodeHead(t.Size(), t.rng.Hashes()))
	t.grown = false
}

// Root returns the root of the whole tree.
func (t *Tree) Root() (nhi.Digest, error) {
	if t.Size() == 0 {
		return verify.EmptyRoot(), nil // the library returns nil here
	}
	h, err := t.rng.GetRootHash(nil)
	if err != nil {
		return nhi.Digest{}, fmt.Errorf("compute root of slot %d: %w", t.slot, err)
	}
	return nhi.Digest(h), nil
}

func encodeHead(size uint64, hashes [][]byte) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 8+32*len(hashes)), size)
	for _, h := range hashes {
		b = append(b, h...)
	}
	return b
}

// DecodeHead decodes a row of TableHeads: size and compact range. The error matches ErrCorrupt.
func DecodeHead(b []byte) (size uint64, hashes []nhi.Digest, err error) {
	if len(b) < 8 || (len(b)-8)%32 != 0 {
		return 0, nil, Corrupt("head of %d bytes", len(b))
	}
	size = binary.BigEndian.Uint64(b)
	for b = b[8:]; len(b) > 0; b = b[32:] {
		hashes = append(hashes, nhi.Digest(b[:32]))
	}
	if size > verify.MaxTreeSize || len(hashes) != compact.RangeSize(0, size) {
		return 0, nil, Corrupt("head of size %d with %d hashes", size, len(hashes))
	}
	return size, hashes, nil
}

// LoadTree reads the growing edge of a log from a state without pending writes to it.
func LoadTree(st State, slot uint32) (*Tree, error) {
	t := &Tree{slot: slot}
	var size uint64
	var hashes [][]byte
	if b, ok := st.Get(RowKey(nil, TableHeads, slot, nil)); ok {
		n, hs, err := DecodeHead(b)
		if err != nil {
			return nil, err
		}
		size = n
		for i := range hs {
			hashes = append(hashes, hs[i][:])
		}
	}
	rng, err := TreeRange().NewRange(0, size, hashes)
	if err != nil {
		return nil, Corrupt("head of slot %d: %v", slot, err)
	}
	t.rng = rng
	for level := range t.tiles {
		p := &t.tiles[level]
		n := size >> (TileHeight * level)
		p.index = n >> TileHeight
		p.hashes, err = partialTileHashes(st, slot, level, p.index, int(n%TileWidth))
		if err != nil {
			return nil, err
		}
	}
	return t, nil
}

// partialTileHashes reads the first width hashes of a tile that is not full; at level 0 from the leaves themselves.
func partialTileHashes(st State, slot uint32, level int, tile uint64, width int) ([]byte, error) {
	out := make([]byte, 0, TileWidth*sha256.Size)
	if width == 0 {
		return out, nil
	}
	if level > 0 {
		b, ok := st.Get(TileKey(nil, slot, level, tile))
		if !ok || len(b) < width*sha256.Size {
			return nil, Corrupt("tile %d of level %d in slot %d has less than %d hashes", tile, level, slot, width)
		}
		return append(out, b[:width*sha256.Size]...), nil
	}
	return leafHashes(st, slot, tile, out, width)
}

// leafHashes appends to the first hashes of a tile of level 0 those of the leaves that follow, until there are width of them.
func leafHashes(st State, slot uint32, tile uint64, out []byte, width int) ([]byte, error) {
	// Leaves that were pruned have left their hashes in the row of the tile.
	if b, ok := st.Get(TileKey(nil, slot, 0, tile)); ok {
		if end := min(len(b)/sha256.Size, width) * sha256.Size; end > len(out) {
			out = append(out, b[len(out):end]...)
		}
	}
	first := tile << TileHeight
	next := first + uint64(len(out)/sha256.Size)
	if next == first+uint64(width) {
		return out, nil
	}
	st.Scan(RowKey(nil, TableLeaves, slot, nil), IndexKey(nil, TableLeaves, slot, next), false, func(raw, leaf []byte) bool {
		if binary.BigEndian.Uint64(raw[RowPrefix:]) != next {
			return false
		}
		h := verify.LeafHash(leaf)
		out = append(out, h[:]...)
		next++
		return next < first+uint64(width)
	})
	if next != first+uint64(width) {
		return nil, Corrupt("leaf %d of slot %d is missing", next, slot)
	}
	return out, nil
}

// TileHashes returns the first width hashes of any tile within a log of the given size; width 0 means all that size gives.
func TileHashes(st State, slot uint32, size uint64, level int, tile uint64, width int) ([]byte, error) {
	if level < 0 || level >= maxLevels {
		return nil, fmt.Errorf("tile level %d: %w", level, ErrRange)
	}
	n := size >> (TileHeight * level)
	have := 0
	switch {
	case tile < n>>TileHeight:
		have = TileWidth
	case tile == n>>TileHeight:
		have = int(n % TileWidth)
	}
	if width == 0 {
		width = have
	}
	if width <= 0 || width > have {
		return nil, fmt.Errorf("tile %d of level %d with %d hashes: %w", tile, level, width, ErrRange)
	}
	if b, ok := st.Get(TileKey(nil, slot, level, tile)); ok && len(b) >= width*sha256.Size {
		return b[:width*sha256.Size], nil
	}
	if level == 0 {
		return partialTileHashes(st, slot, 0, tile, width)
	}
	return nil, Corrupt("tile %d of level %d in slot %d is missing", tile, level, slot)
}

// LogNodes reads complete subtrees of a log of a size out of its tiles, which the cache keeps.
func LogNodes(st State, cache *TileCache, slot uint32, size uint64) NodeReader {
	r := &tileReader{st: st, cache: cache, slot: slot, size: size}
	return r.node
}
