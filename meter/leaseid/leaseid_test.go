package leaseid

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// Restores continue from any earlier state of any branch.
func TestNoBranchReusesAnID(t *testing.T) {
	type state struct {
		ids    Ranges
		size   uint64
		leases []uint64
	}
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano()
		log, backups, granted := state{size: 1}, []state{{size: 1}}, make(map[uint64]bool)
		for range 200 {
			now += int64(time.Millisecond)
			switch r.IntN(10) {
			case 0:
				backups = append(backups, state{log.ids, log.size, slices.Clone(log.leases)})
			case 1:
				b := backups[r.IntN(len(backups))]
				stored, err := Decode(b.ids.Restored(b.size, now).Encode())
				if err != nil {
					t.Fatal(err)
				}
				log = state{stored, b.size + 1, slices.Clone(b.leases)}
				for id := range granted {
					if _, lost := log.ids.SkippedBy(id); lost == slices.Contains(log.leases, id) {
						t.Fatalf("seed %d: got lost = %t for ID %d with ranges %v", seed, lost, id, log.ids)
					}
				}
			default:
				position := r.IntN(16)
				id := log.ids.ID(log.size, position)
				if leaf, p := log.ids.Split(id); granted[id] || leaf != log.size || p != position {
					t.Fatalf("seed %d: got ID %d of leaf %d and position %d, want a new one of %d and %d", seed, id, leaf, p, log.size, position)
				}
				granted[id], log.leases, log.size = true, append(log.leases, id), log.size+1
			}
		}
	}
}

func TestIDIsTheIndexBeforeTheFirstRestore(t *testing.T) {
	ids := Ranges(nil).Restored(8, int64(time.Hour))
	if first, second := ids.ID(7, 0), ids.ID(7, 1); first != 7 || second != 7+1<<53 {
		t.Errorf("got IDs %d and %d, want 7 and 7 + 2^53", first, second)
	}
}

func TestWrongClocksKeepIDsAscendingAndExactInJSON(t *testing.T) {
	var ids Ranges
	last := uint64(0)
	for i, at := range []int64{-1, math.MaxInt64, 0, math.MaxInt64} {
		restore := uint64(10 * (i + 1))
		ids = ids.Restored(restore, at)
		id := ids.ID(restore+1, 0)
		if id <= last || id >= 1<<53-1 || ids.Leaf(id) != restore+1 {
			t.Errorf("restore at %d: got ID %d of leaf %d after ID %d", at, id, ids.Leaf(id), last)
		}
		last = ids.ID(restore+9, 0)
	}
}

func TestDecodeRefusesAnIncompleteRange(t *testing.T) {
	if _, err := Decode(make([]byte, 17)); err == nil {
		t.Error("got no error")
	}
}
