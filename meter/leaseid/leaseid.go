// Package leaseid maps between the ID of a lease and the index of the leaf that granted it.
//
// The two are equal at first. A restored log gives the indexes of its lost leaves to new ones, while
// the holders of lost leases may still settle. So each restore starts a new range of IDs, at its time
// in microseconds. This is above every earlier ID on every branch of the log, because no log gains a
// million leaves per second.
package leaseid

import (
	"encoding/binary"
	"errors"
	"slices"
)

const (
	// positionShift places a lease's position in its event above the largest index.
	positionShift = 53
	// maxFirst is in the year 2112. It keeps IDs below positionShift, even after a restore with a wrong clock.
	maxFirst = 1 << 52
	// startSize is the size of an encoded start.
	startSize = 16
)

// IsIndex reports whether an ID is surely the index of its leaf. Every range starts above 2^50, which
// is in the year 2005.
func IsIndex(id uint64) bool { return id < 1<<50 }

// Ranges has a start for each restore. At feature level 8, only a quota.renumber event adds the first.
type Ranges []start

// start is the leaf that began a range, and the ID that stands for its index.
type start struct{ leaf, id uint64 }

// Renumbered starts the first range at a leaf index and a time in nanoseconds, unless there is one.
func (r Ranges) Renumbered(leaf uint64, time int64) Ranges {
	if len(r) > 0 {
		return r
	}
	return r.Restored(leaf, time)
}

// Restored starts another range at a restore.
func (r Ranges) Restored(leaf uint64, time int64) Ranges {
	first := min(uint64(max(time, 0))/1000, maxFirst)
	return append(slices.Clip(r), start{leaf, max(first, r.ID(leaf, 0))})
}

// ID returns the ID of the lease at a position among those of a leaf.
func (r Ranges) ID(leaf uint64, position int) uint64 {
	id := leaf
	for _, s := range r {
		if s.leaf <= leaf {
			id = s.id + leaf - s.leaf
		}
	}
	return id | uint64(position)<<positionShift
}

// Split is the inverse of ID.
func (r Ranges) Split(id uint64) (leaf uint64, position int) {
	first := id & (1<<positionShift - 1)
	leaf = first
	for _, s := range r {
		if s.id <= first {
			leaf = s.leaf + first - s.id
		}
	}
	return leaf, int(id >> positionShift)
}

// Leaf returns the index of the leaf that granted a lease.
func (r Ranges) Leaf(id uint64) uint64 {
	leaf, _ := r.Split(id)
	return leaf
}

// SkippedBy returns the first leaf of the range that has skipped an ID, if one has.
func (r Ranges) SkippedBy(id uint64) (start uint64, skipped bool) {
	first, leaf := id&(1<<positionShift-1), r.Leaf(id)
	for _, s := range r {
		if first < s.id {
			return s.leaf, leaf >= s.leaf
		}
	}
	return 0, false
}

// Encode returns each start as two big-endian numbers.
func (r Ranges) Encode() []byte {
	b := make([]byte, 0, startSize*len(r))
	for _, s := range r {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, s.leaf), s.id)
	}
	return b
}

// Decode is the inverse of Encode.
func Decode(b []byte) (Ranges, error) {
	if len(b)%startSize != 0 {
		return nil, errors.New("incomplete range of lease IDs")
	}
	var r Ranges
	for s := range slices.Chunk(b, startSize) {
		r = append(r, start{binary.BigEndian.Uint64(s), binary.BigEndian.Uint64(s[8:])})
	}
	return r, nil
}
