package ledger

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/transparency-dev/merkle/compact"
)

// SealedHead returns the head of a log as an epoch sealed it: its leaf of the heads tree, as bytes and decoded. Epochs
// between changes show the last one before. The error matches ErrNotFound if the slot had no head yet.
func (s *Snapshot) SealedHead(slot uint32, epoch uint64) (raw []byte, head *verify.HeadLeaf, err error) {
	defer store.Recover(&err)
	if epoch > s.meta.Epoch {
		return nil, nil, fmt.Errorf("epoch %d: %w", epoch, ErrRange)
	}
	s.rows.Scan(store.RowKey(nil, store.TableSealed, slot, nil), store.IndexKey(nil, store.TableSealed, slot, epoch), true, func(_, value []byte) bool {
		raw = bytes.Clone(value)
		return false
	})
	if raw == nil {
		return nil, nil, fmt.Errorf("head of slot %d at epoch %d: %w", slot, epoch, ErrNotFound)
	}
	if head, err = verify.DecodeHeadLeaf(raw); err != nil {
		return nil, nil, store.Corrupt("head of slot %d at epoch %d: %v", slot, epoch, err)
	}
	return raw, head, nil
}

// HeadsProof returns the path of a slot's head to the root of the heads tree as an epoch sealed it, and the tree's size.
func (s *Snapshot) HeadsProof(slot uint32, epoch uint64) (path []nhi.Digest, size uint64, err error) {
	defer store.Recover(&err)
	_, spine, err := s.SpineLeaf(epoch)
	if err != nil {
		return nil, 0, err
	}
	path, err = store.Inclusion(uint64(slot), spine.HeadsSize, func(id compact.NodeID) ([]byte, error) { return store.HeadsNode(s.rows, id, epoch) })
	return path, spine.HeadsSize, err
}

// SpineLeaf returns what an epoch sealed; epochs begin with 1 and are leaf epoch−1 of the spine.
func (s *Snapshot) SpineLeaf(epoch uint64) (raw []byte, leaf *verify.SpineLeaf, err error) {
	if epoch == 0 || epoch > s.meta.Epoch {
		return nil, nil, fmt.Errorf("epoch %d: %w", epoch, ErrRange)
	}
	if raw, err = s.Leaf(SpineSlot, epoch-1); err != nil {
		return nil, nil, err
	}
	if leaf, err = verify.DecodeSpineLeaf(raw); err != nil {
		return nil, nil, store.Corrupt("spine leaf of epoch %d: %v", epoch, err)
	}
	return raw, leaf, nil
}

// EpochsAround returns the last epoch that was sealed at or before t0 and the first at or after t1 (t0 ≤ t1): between their
// heads lies everything that was committed in [t0, t1). before is 0 if there is none; after is 0 if the time has not been
// sealed yet.
func (s *Snapshot) EpochsAround(t0, t1 int64) (before, after uint64, err error) {
	at := func(epoch uint64) int64 {
		_, leaf, e := s.SpineLeaf(epoch)
		if e != nil {
			err = errors.Join(err, e)
			return 0
		}
		return leaf.Time
	}
	n := int(s.meta.Epoch)
	first := func(t int64) uint64 { // first epoch with time ≥ t; n+1 if there is none
		lo, hi := 1, n+1
		for lo < hi && err == nil {
			if mid := lo + (hi-lo)/2; at(uint64(mid)) < t {
				lo = mid + 1
			} else {
				hi = mid
			}
		}
		return uint64(lo)
	}
	before = first(t0+1) - 1
	if after = first(t1); after > uint64(n) {
		after = 0
	}
	return before, after, err
}

// SealedSize returns the first epoch that sealed a log at or beyond a size, that is, that covers leaf size−1.
func (s *Snapshot) SealedSize(slot uint32, size uint64) (epoch uint64, head *verify.HeadLeaf, err error) {
	_, last, err := s.SealedHead(slot, s.meta.Epoch)
	if err != nil {
		return 0, nil, err
	}
	if last.Size < size {
		return 0, nil, fmt.Errorf("size %d of slot %d is not sealed: %w", size, slot, ErrNotFound)
	}
	it, closeIt, err := s.seeker(store.RowKey(nil, store.TableSealed, slot, nil))
	if err != nil {
		return 0, nil, err
	}
	defer func() { err = errors.Join(err, closeIt()) }()
	lo, hi := uint64(1), s.meta.Epoch
	head = last
	for lo < hi {
		mid := lo + (hi-lo)/2
		h, err := sealedBefore(it, slot, mid)
		if err != nil {
			return 0, nil, err
		}
		if h == nil || h.Size < size {
			lo = mid + 1
		} else {
			hi, head = mid, h
		}
	}
	return lo, head, nil
}

// sealedBefore returns the head of a log that an epoch, or the last one before it with news, has sealed; nil if there is none.
func sealedBefore(it store.Iterator, slot uint32, epoch uint64) (*verify.HeadLeaf, error) {
	if !it.SeekLT(store.IndexKey(nil, store.TableSealed, slot, epoch+1)) {
		return nil, it.Error()
	}
	raw, err := it.ValueAndErr()
	if err != nil {
		return nil, err
	}
	h, err := verify.DecodeHeadLeaf(raw)
	if err != nil {
		return nil, store.Corrupt("head of slot %d at epoch %d: %v", slot, epoch, err)
	}
	return h, nil
}

// seeker returns an iterator over the rows with a prefix, for searches: opening one for each step costs more than the step.
func (s *Snapshot) seeker(prefix []byte) (store.Iterator, func() error, error) {
	it, err := s.rows.Iterator(prefix)
	if err != nil {
		return nil, nil, fmt.Errorf("read store.State store: %w", s.log.damaged(err))
	}
	return it, func() error {
		if err := it.Close(); err != nil {
			return fmt.Errorf("read store.State store: %w", s.log.damaged(err))
		}
		return nil
	}, nil
}

// IndexAt returns the index of the first leaf of a log with a commit time at or after t; the log's size if there is none.
func (s *Snapshot) IndexAt(slot uint32, t int64) (index uint64, err error) {
	return s.IndexOfKindsAt(slot, t, nil)
}

// IndexOfKindsAt returns an index that separates the leaves of some kinds before time t from the
// later ones. Unlike IndexAt, it needs the archive only if such leaves have left the nodes.
func (s *Snapshot) IndexOfKindsAt(slot uint32, t int64, kinds []string) (index uint64, err error) {
	defer store.Recover(&err)
	if index, err = s.localIndexAt(slot, t); err != nil {
		return 0, err
	}
	return s.evictedIndexAt(slot, index, t, kinds)
}

// localIndexAt returns the index after the last leaf on the node that is older than t.
func (s *Snapshot) localIndexAt(slot uint32, t int64) (index uint64, err error) {
	defer store.Recover(&err)
	head, err := s.Head(slot)
	if err != nil {
		return 0, err
	}
	it, closeIt, err := s.seeker(store.RowKey(nil, store.TableLeaves, slot, nil))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, closeIt()) }()
	lo, hi := uint64(0), head.Size
	var leaf verify.Leaf
	for lo < hi {
		mid := lo + (hi-lo)/2
		// Where leaves were pruned, the next one that is there stands for them: times rise with indices.
		if !it.SeekGE(store.IndexKey(nil, store.TableLeaves, slot, mid)) {
			if err := it.Error(); err != nil {
				return 0, err
			}
			hi = mid
			continue
		}
		at := binary.BigEndian.Uint64(it.Key()[store.RowPrefix:])
		if at >= hi {
			hi = mid
			continue
		}
		raw, err := it.ValueAndErr()
		if err != nil {
			return 0, err
		}
		leaf = verify.Leaf{}
		if err := leaf.Decode(raw); err != nil {
			return 0, store.Corrupt("leaf %d of slot %d: %v", at, slot, err)
		}
		if leaf.Time < t {
			lo = at + 1
		} else {
			hi = mid
		}
	}
	return lo, nil
}
