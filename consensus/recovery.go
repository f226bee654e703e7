package consensus

import (
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/raft"
)

// keyShutdown is where Close records the applied index and the last log index, 8 bytes each.
var keyShutdown = []byte("creto/shutdown/v1")

// recovery is the range of the log that an earlier process may have applied and that the state
// machine lacked at Open. The zero value is an empty range.
type recovery struct {
	after uint64 // the state machine's index at Open
	last  uint64 // index of the last command in the range
	term  uint64 // term of that command
}

// Recovered reports whether the state machine is at least as new as it was before the node last
// stopped. After a crash it stays false until a leader has committed or replaced the commands that
// the state machine lost. Once true, it stays true.
func (n *Node) Recovered() bool {
	// The last command may never commit. Terms only rise along the committed log, so an applied
	// entry of a later term also follows everything that was applied before the crash.
	return n.applied.Load() >= n.recovery.last || n.appliedTerm.Load() > n.recovery.term
}

// LostCommands calls visit, in order, with every command that the node may have applied before it
// last stopped and that the state machine lacked at Open, until visit returns false. Some may be
// uncommitted. It fails if part of the range has been removed from the log since.
func (n *Node) LostCommands(visit func(Entry) bool) error {
	for i := n.recovery.after + 1; i <= n.recovery.last; i++ {
		if err := n.unusable(); err != nil {
			return err
		}
		var l raft.Log
		if err := n.wal.GetLog(i, &l); err != nil {
			return fmt.Errorf("read entry %d: %w", i, err)
		}
		if isCommand(&l) && !visit(Entry{Index: l.Index, Term: l.Term, Data: l.Data}) {
			break
		}
	}
	return nil
}

func isCommand(l *raft.Log) bool { return l.Type == raft.LogCommand && !isTick(l) }

// findRecovery bounds what an earlier process applied. An entry is durable in the log before it is
// applied, so the end of the log is a bound that costs the write path nothing.
func (n *Node) findRecovery(applied, last uint64) (recovery, error) {
	record, err := n.wal.Get(keyShutdown)
	if err != nil {
		return recovery{}, fmt.Errorf("read shutdown record: %w", err)
	}
	if len(record) == 16 {
		// The record is false as soon as this process applies anything.
		if err := n.wal.Set(keyShutdown, nil); err != nil {
			return recovery{}, fmt.Errorf("clear shutdown record: %w", err)
		}
		// A log that ends elsewhere was written by an older version or an offline tool.
		if binary.BigEndian.Uint64(record[8:]) == last {
			last = min(last, binary.BigEndian.Uint64(record))
		}
	}
	for i := last; i > applied; i-- {
		var l raft.Log
		if err := n.wal.GetLog(i, &l); err != nil {
			return recovery{}, fmt.Errorf("read entry %d: %w", i, err)
		}
		if isCommand(&l) {
			return recovery{after: applied, last: i, term: l.Term}, nil
		}
	}
	return recovery{}, nil
}

// recordShutdown tells the next process that the end of the log was never applied, so that a clean
// restart is recovered without a leader. The Raft library must have stopped.
func (n *Node) recordShutdown() {
	applied, last := n.applied.Load(), n.raft.LastIndex()
	if !n.Recovered() {
		applied = n.recovery.last
	}
	if applied >= last || n.failure() != nil {
		return
	}
	record := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, applied), last)
	if err := n.wal.Set(keyShutdown, record); err != nil {
		n.log.Warn("cannot record a clean shutdown; the next start treats it as a crash", "error", err.Error())
	}
}
