package consensus

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// ErrNotRetained means that this node's log no longer has an entry, or cannot read it.
var ErrNotRetained = errors.New("the Raft log lacks an entry")

// Retained returns the index of the first entry that this node's Raft log holds: what was proposed before it is not on this disk's log
// any more. 0 = the log is empty.
func (n *Node) Retained() (uint64, error) {
	if err := n.unusable(); err != nil {
		return 0, err
	}
	return n.store.FirstIndex()
}

// Commands calls visit, in order, with each command in the entries from first through last, which
// this node must have applied. It does not delay truncation, so the error can match [ErrNotRetained].
func (n *Node) Commands(first, last uint64, visit func(Entry) error) error {
	for i := first; i <= last; i++ {
		if err := n.unusable(); err != nil {
			return err
		}
		var l raft.Log
		if i < n.store.begins.Load() {
			return fmt.Errorf("%w: entry %d was truncated", ErrNotRetained, i)
		}
		// Not n.store, which ends its caller's goroutine when the node stops.
		if err := guard(func() error { return n.verified.GetLog(i, &l) }); err != nil {
			return cmp.Or(n.unusable(), fmt.Errorf("%w: entry %d: %v", ErrNotRetained, i, err))
		}
		if isCommand(&l) {
			if err := visit(Entry{Index: l.Index, Term: l.Term, Data: l.Data}); err != nil {
				return err
			}
		}
	}
	return nil
}
