package offline

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/datadir"
)

const (
	publishDir = datadir.LocalDir + "/publish"
	lostLogDir = datadir.LocalDir + "/lost-log"
)

// LostLog describes the recovery of a cluster's only voter from its state, without its Raft log.
type LostLog struct {
	Cause     error
	StateTime time.Time // of the last event that the recovery keeps
	// Unsaved is set if the node has signed a checkpoint beyond its state, which a crash had not saved.
	Unsaved bool
}

// openForRecovery is openOffline, except that a cluster's only voter needs no log. Then log is nil
// and lost is set. Any other voter may have acknowledged entries that it cannot know of.
func openForRecovery(dir string) (*offline, error) {
	return openNode(dir, (*offline).findLoss)
}

// findLoss sets lost if the log could not be opened because of cause, or does not reach the state.
func (o *offline) findLoss(cause error) error {
	if cause == nil {
		if cause = o.checkLogEnd(); cause == nil {
			return nil
		}
		cause, o.log = errors.Join(cause, o.log.Close()), nil
	}
	if _, err := os.Stat(o.cfg.Path(datadir.FirstStartFile)); err == nil {
		return cause // the node has never had a log
	}
	snap, err := o.state.Read()
	if err != nil {
		return errors.Join(cause, err)
	}
	only, err := IsOnlyVoter(snap, o.identity.ID)
	o.lost = &LostLog{Cause: cause, StateTime: time.Unix(0, snap.Time())}
	if err := errors.Join(err, snap.Close()); err != nil {
		return err
	}
	if !only {
		return fmt.Errorf("%w: %v", ErrLogShort, cause) //nolint:errorlint // the advice is that for ErrLogShort
	}
	mark, err := publish.OfflineMark(o.cfg.Path(publishDir))
	if err != nil {
		return err
	}
	reached, err := o.reached(mark)
	o.lost.Unsaved = !reached
	return err
}

// IsOnlyVoter reports whether a node is the only voter of a state.
func IsOnlyVoter(snap *ledger.Snapshot, node nhi.ID) (bool, error) {
	members, err := snap.Members()
	voters := slices.DeleteFunc(members, func(m ledger.Member) bool { return m.State != ledger.MemberVoter })
	return len(voters) == 1 && voters[0].ID == node, err
}

func (o *offline) checkLogEnd() error {
	_, last, _, err := o.log.Bounds()
	if applied := o.state.AppliedIndex(); err == nil && last < applied {
		return fmt.Errorf("the log is truncated at entry %d, but the state is at %d", last, applied)
	}
	return err
}

// replaceLog starts a new log with the recovery's command. It keeps the old one, and any record of
// signed checkpoints that the state lacks, since the node would sign nothing below those.
func (o *offline) replaceLog(c *ledger.Continuation, voter consensus.Server, command []byte) error {
	keep := o.cfg.Path(filepath.Join(lostLogDir, time.Now().UTC().Format("20060102T150405.000000000Z")))
	if err := os.MkdirAll(keep, 0o700); err != nil {
		return err
	}
	if o.lost.Unsaved {
		if err := os.Rename(o.cfg.Path(publishDir), filepath.Join(keep, "publish")); err != nil {
			return err
		}
		if err := durable.SyncDir(o.cfg.Path(datadir.LocalDir)); err != nil {
			return err
		}
	}
	return consensus.ReplaceLog(o.cfg.DataDir, keep, c.Last, c.Term, voter, command)
}
