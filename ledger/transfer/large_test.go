package transfer_test

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/ledger/transfer"
	"github.com/creto-systems/creto/nhi/canon"
)

// Release 0.6 refuses a manifest with any key above 12.
func TestManifestVersionFollowsTheSize(t *testing.T) {
	for _, c := range []struct {
		files    int
		fileSize uint64
		version  uint8
		keys     int
	}{
		{100, 128 << 20, 1, 12},
		{24 << 10, 128 << 20, 2, 13}, // 3 TiB
		{140_000, 1, 2, 13},          // more than an array can have
	} {
		m := &transfer.Manifest{V: 1, Index: 5, Term: 2}
		hashes := make([]byte, (c.fileSize+transfer.ChunkSize-1)/transfer.ChunkSize*32)
		for i := range c.files {
			m.Files = append(m.Files, transfer.File{Name: fmt.Sprint(i, ".sst"), Size: c.fileSize, Chunks: hashes})
		}
		b, err := m.EncodeToFit()
		if err != nil {
			t.Fatal(err)
		}
		got, err := transfer.DecodeManifest(b)
		if err != nil || got.V != c.version || got.Bytes() != uint64(c.files)*c.fileSize {
			t.Fatalf("%d files: got %v, want version %d with all files", c.files, err, c.version)
		}
		r := canon.NewReader(b)
		if keys, err := r.Map(); err != nil || keys != c.keys {
			t.Errorf("%d files: got %d keys, %v; want %d", c.files, keys, err, c.keys)
		}
	}
}

func TestLargeStateIsTransferred(t *testing.T) {
	transfer.LimitVersion1(t, 64, 2)
	g := newGiver(t)
	g.fill(6)
	pins := g.pins(nil)
	snap := g.Read()
	k := newTaker(t, snap.LedgerID())
	snap.Close()
	var asked []uint64
	run := func(from *source, stage func(string) error) (*transfer.Manifest, error) {
		return transfer.NewFetcher(transfer.FetcherConfig{
			Dir: filepath.Join(k.dir, "transfer"), LedgerID: k.ledger, LogEnd: func() uint64 { return k.end }, Logger: slog.New(slog.DiscardHandler),
			Stage: stage, Room: func(bytes uint64) error { asked = append(asked, bytes); return nil },
		}).Run(t.Context(), from)
	}

	damaging := &source{pins: pins, chunk: func(b []byte) ([]byte, error) { b[0]++; return b, nil }}
	if _, err := run(damaging, nil); !errors.Is(err, transfer.ErrRefused) || !pins.Giving() {
		t.Fatalf("got %v, want a refusal and a copy that is still held", err)
	}
	stopped := errors.New("stopped")
	first := &source{pins: pins, sent: map[string]int{}}
	_, err := run(first, func(stage string) error {
		if stage == "file" && first.bytes > 0 {
			return stopped
		}
		return nil
	})
	if !errors.Is(err, stopped) {
		t.Fatal(err)
	}

	asked = nil
	rest := &source{pins: g.pins(nil), sent: map[string]int{}} // the giver has restarted
	m, err := run(rest, nil)
	if err != nil || m.V != 2 || rest.pins.Giving() {
		t.Fatalf("got %+v, %v; want version 2 and a released copy", m, err)
	}
	if missing := m.Bytes() - first.bytes; rest.bytes > missing || len(asked) != 1 || asked[0] != missing {
		t.Errorf("sent %d bytes and asked for room for %d, want %d", rest.bytes, asked, missing)
	}
	if taken, err := k.start(nil); !taken || err != nil || !k.has("new") {
		t.Errorf("got %t, %v; want the new state", taken, err)
	}
}
