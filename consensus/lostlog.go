package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/creto-systems/creto/internal/durable"
)

// Unreadable reports whether an error of [OpenOffline] or [HasState] means that the log is missing or
// damaged, and not that this process cannot open it now.
func Unreadable(err error) bool {
	return err != nil && !errors.Is(err, ErrInUse) && !errors.Is(err, fs.ErrPermission) && !noSpace(err)
}

// Damaged reports whether [Open] has refused a log that is corrupt or shorter than the state.
func Damaged(err error) bool {
	_, evidence := errors.AsType[*Evidence](err)
	return evidence || errors.Is(err, ErrQuarantined) || errors.Is(err, ErrCorrupt) || errors.Is(err, ErrStateAhead)
}

// ReplaceLog gives the only voter of a cluster a new log, which follows the state's last entry and
// continues as in [OfflineLog.Continue]. It moves what is left of the old log into the directory keep.
// After a crash the node has the old log, none, or the whole new one.
func ReplaceLog(dataDir, keep string, index, term uint64, voter Server, command []byte) error {
	dir := filepath.Join(dataDir, walDir)
	next := dir + ".new"
	if err := errors.Join(os.RemoveAll(next), os.Mkdir(next, 0o700)); err != nil {
		return fmt.Errorf("create log directory: %w", err)
	}
	wal, err := openWAL(next, discardHCLog(), nil)
	if err != nil {
		return fmt.Errorf("create log: %w", err)
	}
	if index > 0 {
		history := encodeHistory([]configurationAt{{index, raft.EncodeConfiguration(configurationOf([]Server{voter}))}})
		err = errors.Join(wal.Set(keyHistory, history), wal.Set(keyBase, fmt.Appendf(nil, "%d %d", index, term)))
	}
	if err == nil {
		err = appendContinuation(wal, index, term, []Server{voter}, command)
	}
	if err := errors.Join(err, wal.Close(), durable.SyncDir(next)); err != nil {
		return fmt.Errorf("create log: %w", err)
	}
	if err := os.Rename(dir, filepath.Join(keep, walDir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("keep the old log: %w", err)
	}
	return errors.Join(os.Rename(next, dir), durable.SyncDir(keep), durable.SyncDir(dataDir))
}
