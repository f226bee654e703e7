package backups

import (
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

// ErrRolledBack means that the bucket has a signed object of this cluster that the leader's state
// does not include. The messages of errors that match it start with its own.
var ErrRolledBack = errors.New("the ledger was rolled back")

// checkRollback compares the head of the log with a state that is at least as new as anything that
// was committed when the head was listed. Only a signed contradiction raises the alarm, and it lasts
// while the head does, because the Raft entry that shows it may be truncated.
func (w *logWriter) checkRollback(snap *ledger.Snapshot) error {
	if st := w.current(); w.head != nil && w.head.name() == st.evidence {
		return st.superseded
	}
	var rolledBack error
	var evidence string
	if w.head != nil {
		included, err := w.includesHead(snap)
		if err != nil {
			return err
		}
		if !included {
			evidence, rolledBack = w.head.name(), fmt.Errorf("%w: its backups have events until %s that this state lacks, as after a return to a disk snapshot",
				ErrRolledBack, formatTime(time.Unix(0, w.head.Created)))
		}
	}
	w.update(func(st *logStatus) { st.superseded, st.evidence = rolledBack, evidence })
	return rolledBack
}

// includesHead cannot rely on the index, because a cluster that was rolled back reaches the same
// indexes again with other commands.
func (w *logWriter) includesHead(snap *ledger.Snapshot) (bool, error) {
	head := w.head
	if snap.Index() < head.To {
		return false, nil
	}
	agrees, err := agreesWith(snap, head)
	if err != nil {
		return false, err
	}
	command, retained, err := w.commandAt(head.To)
	switch {
	case err != nil || !retained || head.Command == nhi.Digest{}:
		return agrees, err
	case command == head.Command && !agrees: // the history is the same, so no replay would get past the object
		err := fmt.Errorf("%s is ignored, because node %s computed another state from the same commands", head.name(), head.Node)
		w.unusable.set(head.logRange, err)
		w.head = nil
		return false, err
	}
	return command == head.Command, nil
}

// agreesWith compares what a later state still knows of an earlier one.
func agreesWith(snap *ledger.Snapshot, head *logHead) (bool, error) {
	if snap.Index() == head.To || snap.Epoch() < head.Epoch {
		return snap.StateHash() == head.StateHash, nil
	}
	if head.Epoch == 0 {
		return true, nil
	}
	root, err := snap.RootAt(ledger.SpineSlot, head.Epoch)
	return root == head.SpineRoot, err
}
