package store

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/transparency-dev/merkle/compact"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/lane"
)

func testLeaf(i uint64) []byte { return fmt.Appendf(nil, "leaf %d", i) }

func testDigests(n int) []nhi.Digest {
	out := make([]nhi.Digest, n)
	for i := range out {
		out[i] = verify.LeafHash(testLeaf(uint64(i)))
	}
	return out
}

// fakeRows is a State of given rows, and of endless leaves.
type fakeRows struct {
	rows map[string][]byte
	gets int
}

func (f *fakeRows) Get(raw []byte) ([]byte, bool) {
	f.gets++
	b, ok := f.rows[string(raw)]
	return b, ok
}

func (f *fakeRows) Scan(_, from []byte, _ bool, fn func(raw, value []byte) bool) {
	for i := binary.BigEndian.Uint64(from[RowPrefix:]); fn(IndexKey(nil, TableLeaves, 0, i), testLeaf(i)); i++ {
	}
}

// TestTileNodes holds every node that a tile reader gives against the tree's own, at sizes that do not fall, with tiles that were
// cached at smaller sizes, in a tree of three levels of tiles.
func TestTileNodes(t *testing.T) {
	lane.Volume(t)
	const most = 2*TileWidth*TileWidth + 3*TileWidth
	nodes := make(map[compact.NodeID]nhi.Digest)
	st := &fakeRows{rows: make(map[string][]byte)}
	tiles := make(map[tileKind][]byte)
	add := func(id compact.NodeID, h []byte) {
		nodes[id] = nhi.Digest(h)
		if id.Level%TileHeight == 0 {
			k := tileKind{0, int(id.Level / TileHeight), id.Index / TileWidth}
			tiles[k] = append(tiles[k], h...)
		}
	}
	rng := TreeRange().NewEmptyRange(0)
	for _, d := range testDigests(most) {
		if err := rng.Append(d[:], add); err != nil {
			t.Fatal(err)
		}
	}
	cache := NewTileCache()
	for _, size := range []uint64{1, 2, 200, 256, 300, 40_000, 65_536, 65_537, 70_000, most - 1, most} {
		// The rows of full tiles, and of what the size has of others above level 0.
		for k, b := range tiles {
			width := int(min(size>>(TileHeight*k.level)-min(k.tile*TileWidth, size>>(TileHeight*k.level)), TileWidth))
			if width == TileWidth || width > 0 && k.level > 0 {
				st.rows[string(TileKey(nil, k.slot, k.level, k.tile))] = b[:width*sha256.Size]
			}
		}
		r := &tileReader{st: st, cache: cache, size: size}
		for id, want := range nodes {
			inside := (id.Index+1)<<id.Level <= size
			if inside && id.Index%97 != 0 && (id.Index+2)<<id.Level <= size {
				continue // the last and some others of each level
			}
			got, err := r.node(id)
			if inside && (err != nil || nhi.Digest(got) != want) {
				t.Fatalf("node %d of level %d at size %d: got %x, %v, want %x", id.Index, id.Level, size, got, err, want)
			}
			if !inside && err == nil {
				t.Fatalf("node %d of level %d at size %d: got %x, want an error", id.Index, id.Level, size, got)
			}
		}
	}
	if n := len(cache.lower.young) + len(cache.lower.old) + len(cache.upper.young) + len(cache.upper.old); n > 768 {
		t.Errorf("tiles in the cache: got %d, want at most 768", n)
	}
	// What a proof has read is not read again.
	r := &tileReader{st: st, cache: cache, size: most}
	for range 2 {
		st.gets = 0
		if _, err := Inclusion(70_000, most, r.node); err != nil {
			t.Fatal(err)
		}
		r = &tileReader{st: st, cache: cache, size: most}
	}
	if st.gets != 0 {
		t.Errorf("rows read by the second proof of a leaf: got %d, want none", st.gets)
	}
}

// prunedRows is a State whose leaves have all been pruned.
type prunedRows struct{ fakeRows }

func (*prunedRows) Scan(_, _ []byte, _ bool, _ func(raw, value []byte) bool) {}

// A tile cached at a small size must grow over leaves of which only the hashes remain.
func TestCachedTileGrowsOverPrunedLeaves(t *testing.T) {
	for _, stored := range []int{9, TileWidth} {
		digests := testDigests(stored)
		var tile []byte
		for _, d := range digests {
			tile = append(tile, d[:]...)
		}
		st := &prunedRows{fakeRows{rows: map[string][]byte{string(TileKey(nil, 0, 0, 0)): tile}}}
		cache := NewTileCache()
		for _, size := range []uint64{1, 4, 9} {
			got, err := LogNodes(st, cache, 0, size)(compact.NodeID{Index: size - 1})
			if want := digests[size-1]; err != nil || nhi.Digest(got) != want {
				t.Errorf("%d hashes stored, size %d: got %x, %v, want %x", stored, size, got, err, want)
			}
		}
	}
}
