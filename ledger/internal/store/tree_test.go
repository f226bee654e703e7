package store

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// uniform is the root over 2^height leaves that are all the same.
func uniform(height int) nhi.Digest {
	h := verify.LeafHash(nil)
	for range height {
		h = verify.NodeHash(h, h)
	}
	return h
}

// seeded returns a log of so many equal leaves, of which only the growing edge is stored.
func seeded(t *testing.T, size uint64) (*Tree, *Txn) {
	t.Helper()
	db, err := Open(Options{FS: vfs.NewMem(), Logger: slog.New(slog.DiscardHandler), CacheBytes: 8 << 20, MemTableSize: 1 << 20})
	Must(err)
	x := NewTxn(db, nil, NewFailure(nil))
	t.Cleanup(func() { Must(errors.Join(x.Close(), db.Close())) })
	var peaks [][]byte
	for height := 63; height >= 0; height-- {
		if h := uniform(height); size>>height&1 == 1 {
			peaks = append(peaks, h[:])
		}
	}
	Must(db.Set(RowKey(nil, TableHeads, 1, nil), encodeHead(size, peaks), pebble.NoSync))
	for level := range maxLevels {
		h, n := uniform(level*TileHeight), size>>(level*TileHeight)
		Must(db.Set(TileKey(nil, 1, level, n/TileWidth), bytes.Repeat(h[:], int(n%TileWidth)), pebble.NoSync))
	}
	tree, err := LoadTree(x, 1)
	Must(err)
	return tree, x
}

// The leaf that makes 2^32 or 2^40 completes a tile at every level, each under its own number.
func TestTlog15AppendAcrossTheLine(t *testing.T) {
	for _, height := range []int{32, 40} {
		tree, x := seeded(t, 1<<height-1)
		Must(tree.Append(x, uniform(0)))
		tree.Flush(x)
		Must(x.Commit())
		rows := NewReader(handlesOf(x).db, nil, func(err error) error { return err })
		defer rows.Close()
		for level := range height / TileHeight {
			h, last := uniform(level*TileHeight), uint64(1)<<(height-(level+1)*TileHeight)-1
			if got, _ := rows.Get(TileKey(nil, 1, level, last)); !bytes.Equal(got, bytes.Repeat(h[:], TileWidth)) {
				t.Errorf("2^%d: tile %d of level %d has %d bytes, want it full", height, last, level, len(got))
			}
		}
		again, err := LoadTree(rows, 1)
		Must(err)
		Must(again.Append(x, uniform(0)))
		root, err := again.Root()
		if tile, _ := again.Partial(); err != nil || tile != 1<<(height-TileHeight) || root != verify.NodeHash(uniform(height), uniform(0)) {
			t.Errorf("2^%d+1: got tile %d, root %x, %v", height, tile, root, err)
		}
	}
}

func TestTlog16LogEndsAtItsCap(t *testing.T) {
	tree, x := seeded(t, verify.MaxTreeSize-1)
	if err := tree.Append(x, uniform(0)); err != nil {
		t.Errorf("the last leaf: %v", err)
	}
	if err := tree.Append(x, uniform(0)); !errors.Is(err, ErrRange) || tree.Size() != verify.MaxTreeSize {
		t.Errorf("one more: got %v at size %d, want ErrRange", err, tree.Size())
	}
}
