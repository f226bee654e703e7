package ledger

import "github.com/creto-systems/creto/ledger/segment"

// search merges the matches on the node with those in the archive.
type search struct {
	snap    *Snapshot
	slot    uint32
	lists   []*union
	newest  bool
	gapsEnd uint64         // without lists: leaves before it can be missing on the node
	archive *archiveSearch // or nil

	local      uint64 // the node's next match, while the archive has earlier ones
	localFound match
	evicted    *segment.Event // the last match, if it came from the archive
}

// next is nextMatch for the whole log.
func (s *search) next(lo, hi uint64, left *int) (index uint64, found match, err error) {
	s.evicted = nil
	if s.localFound == 0 {
		if s.local, s.localFound, err = s.nextLocal(lo, hi, left); err != nil {
			return 0, 0, err
		}
	}
	if s.archive != nil {
		switch {
		case s.localFound == endOfLists:
		case s.newest:
			lo = s.local + 1
		default:
			hi = s.local
		}
		if index, s.evicted, found, err = s.archive.next(lo, hi, left); err != nil || found != endOfLists {
			return index, found, err
		}
	}
	found, s.localFound = s.localFound, 0
	return s.local, found, nil
}

func (s *search) nextLocal(lo, hi uint64, left *int) (uint64, match, error) {
	index, found, err := nextMatch(s.lists, lo, hi, s.newest, left)
	if index >= s.gapsEnd {
		return index, found, err
	}
	if index, _, ok := s.snap.leafNear(s.slot, index, s.newest); ok && lo <= index && index < hi {
		return index, matched, nil
	}
	return 0, endOfLists, nil
}

// event returns the last match.
func (s *search) event(index uint64, known signatures) (*StoredEvent, error) {
	if s.evicted != nil {
		return s.snap.event(s.snap.rows.Row, s.slot, index, s.evicted.Raw, known)
	}
	raw, err := s.snap.Leaf(s.slot, index)
	if err != nil {
		return nil, err
	}
	return s.snap.event(s.snap.rows.Row, s.slot, index, raw, known)
}
