package ledger

import (
	"errors"
	"fmt"
	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/ledger/internal/store"
)

// FatalError stops the node: what was committed cannot be applied here, or the state on this machine cannot be trusted any
// more. Every later call fails with the same error. Nothing of the command that it names, and of those after it, is in the store; only
// where Store is set, what the store was given may have got there nevertheless, whole batches of commands as always.
type FatalError struct {
	Op    string // what was being done
	Index uint64 // Raft index of the command, 0 if it is about none
	Err   error
	Stack []byte // of a handler that panicked
	Store bool   // the store failed, which is about this machine, not about the command
}

// Error names the command and the cause.
func (e *FatalError) Error() string {
	if e.Index == 0 {
		return fmt.Sprintf("%s: %v", e.Op, e.Err)
	}
	return fmt.Sprintf("%s: command at raft index %d: %v", e.Op, e.Index, e.Err)
}

// Unwrap returns the cause.
func (e *FatalError) Unwrap() error { return e.Err }

// Hint says what an operator can do.
func (e *FatalError) Hint() string {
	if errors.Is(e.Err, fips.ErrUnavailable) {
		return "this node has stopped so that it cannot diverge; start it with the ordinary build, which uses the same data directory"
	}
	return "this node has stopped so that it cannot diverge; compare its binary's version with the other nodes', check its disk, then restart it: the command is tried again from the log; if it stops every node, see creto recover skip"
}

// Causes inside a FatalError, and answers of reads.
var (
	// ErrIsolation: a handler returned a write, timer or leaf outside what it declared.
	ErrIsolation = errors.New("handler exceeds what it declared")
	// ErrCorrupt: a row of the store is not what was written.
	ErrCorrupt = store.ErrCorrupt
	// ErrQuarantined: the state was found to be damaged earlier. The node takes it anew (creto recover retake) or is replaced.
	ErrQuarantined = store.ErrQuarantined
	// ErrClosed: the log was closed.
	ErrClosed = errors.New("log is closed")
	// ErrNotFound: a read names something that does not exist at its index.
	ErrNotFound = errors.New("not found")
	// ErrRange: an index, size or epoch lies outside what exists.
	ErrRange = store.ErrRange
	// ErrNoLedger: the genesis command has not been applied yet.
	ErrNoLedger = errors.New("ledger has no genesis yet")
)

func isNotFound(err error) bool { return errors.Is(err, ErrNotFound) }
