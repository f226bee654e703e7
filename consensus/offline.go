package consensus

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// What follows works on the log of a node that does not run, for an operator's acts after which a cluster goes on that could not by
// itself. Nothing here asks whether it may.

// OfflineLog is the log of a stopped node, held until Close.
type OfflineLog struct {
	dir  string
	lock io.Closer
	wal  *walStore
}

// OfflineEntry is one entry of the log.
type OfflineEntry struct {
	Index, Term uint64
	Kind        uint8 // Raft's type: 0 command, 1 no-op, 5 configuration
	Command     bool  // it is the state machine's: a command, and no read tick
	Data        []byte
}

// OpenOffline opens the log in a node's data directory, as a start of the node would: a torn write at its end is dropped. create makes
// one where none is. The error matches ErrInUse if the node runs, ErrNoState if there is no log.
func OpenOffline(dataDir string, create bool) (_ *OfflineLog, err error) {
	dir := filepath.Join(dataDir, walDir)
	if has, err := HasState(dataDir); err != nil {
		return nil, err
	} else if has == create {
		if create {
			return nil, fmt.Errorf("open log: %w", ErrHasState)
		}
		return nil, fmt.Errorf("open log: %w", ErrNoState)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create log directory: %w", err)
	}
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	o := &OfflineLog{dir: dir, lock: lock}
	if err = checkQuarantine(dir); err == nil {
		o.wal, err = openWAL(dir, discardHCLog(), nil)
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	if o.wal.lost != nil {
		return nil, errors.Join(fmt.Errorf("open log: %w", o.wal.lost), o.Close())
	}
	return o, nil
}

// Close lets the log go.
func (o *OfflineLog) Close() error { return errors.Join(o.wal.Close(), o.lock.Close()) }

// Bounds returns the first and the last index, 0 and 0 for an empty log, and the term of the last entry.
func (o *OfflineLog) Bounds() (first, last, term uint64, err error) {
	var e1, e2, e3 error
	first, e1 = o.wal.FirstIndex()
	last, e2 = o.wal.LastIndex()
	if e1 == nil && e2 == nil && last > 0 {
		var l raft.Log
		e3 = o.wal.GetLog(last, &l)
		term = l.Term
	}
	if err := errors.Join(e1, e2, e3); err != nil {
		return 0, 0, 0, fmt.Errorf("read log: %w", err)
	}
	return first, last, term, nil
}

// Entries calls fn with the entries from to to, inclusive.
func (o *OfflineLog) Entries(from, to uint64, fn func(e OfflineEntry) error) error {
	for i := max(from, 1); i <= to; i++ { // the bounds of an empty log are 0 and 0
		var l raft.Log
		if err := guard(func() error { return o.wal.GetLog(i, &l) }); err != nil {
			return fmt.Errorf("read log entry %d: %w", i, err)
		}
		if l.Index != i {
			return fmt.Errorf("%w: entry %d says it is entry %d", ErrCorrupt, i, l.Index)
		}
		if err := fn(OfflineEntry{Index: l.Index, Term: l.Term, Kind: uint8(l.Type), Command: l.Type == raft.LogCommand && !isTick(&l), Data: l.Data}); err != nil {
			return err
		}
	}
	return nil
}

// Continue appends a configuration with these voters, alone, and some commands, in a term of their own. From the next start on nobody else
// is asked for a vote, so everything in the log will be committed. after is the index of the last entry, as the caller has seen it.
//
// The term is written first: a crash in between leaves the log as it was, in a later term in which nobody was voted for.
//
// A log that begins so goes on from a state that is in no log. Its nodes drop what comes before the first command as soon as it is in their
// state, so that a member that joins with nothing is given the state instead of the log.
func (o *OfflineLog) Continue(after uint64, voters []Server, commands ...[]byte) error {
	_, last, term, err := o.Bounds()
	if err != nil {
		return err
	}
	if last != after {
		return fmt.Errorf("continue log: its last entry is %d, not %d", last, after)
	}
	return appendContinuation(o.wal, last, term, voters, commands...)
}

func configurationOf(voters []Server) (c raft.Configuration) {
	for _, s := range voters {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Addr), Suffrage: raft.Voter})
	}
	return c
}

// appendContinuation writes the entries of [OfflineLog.Continue] after the entry last of a term.
func appendContinuation(wal *walStore, last, term uint64, voters []Server, commands ...[]byte) error {
	current, err := wal.GetUint64(keyCurrentTerm)
	if err != nil {
		return fmt.Errorf("read term: %w", err)
	}
	// An entry that some lost leader has appended at the same index is of an older term.
	term = max(term, current) + 1
	if err := wal.SetUint64(keyCurrentTerm, term); err != nil {
		return fmt.Errorf("write term: %w", err)
	}
	if last == 0 {
		if err := wal.SetUint64(keyBegins, last+2); err != nil {
			return fmt.Errorf("write beginning of log: %w", err)
		}
	}
	logs := []*raft.Log{{Index: last + 1, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(configurationOf(voters))}}
	for i, command := range commands {
		logs = append(logs, &raft.Log{Index: last + 2 + uint64(i), Term: term, Type: raft.LogCommand, Data: command})
	}
	if err := wal.StoreLogs(logs); err != nil {
		return fmt.Errorf("append to log: %w", err)
	}
	return nil
}
