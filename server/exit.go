package server

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
)

// minStartSpace is the free space in bytes that opening the stores needs.
const minStartSpace = 1 << 20

// CheckStartSpace fails if the disk of dir is too full to open the stores, which would then fail in
// the background. It returns nil if the free space is unknown.
func CheckStartSpace(dir string) error {
	if free, _, err := consensus.DiskSpace(dir, 0); err == nil && free < minStartSpace {
		return fmt.Errorf("start node: %s has %d KiB free: %w", dir, free>>10, syscall.ENOSPC)
	}
	return nil
}

// WithExitCode returns err as an [ExitError] with [consensus.ExitStorage] if a full disk or a failed
// state store caused it, whichever part of the node met it. Other errors are returned unchanged.
func WithExitCode(err error) error {
	exit, coded := errors.AsType[*ExitError](err)
	if coded && exit.Code != consensus.ExitStorage {
		return err
	}
	if consensus.OutOfSpace(err) {
		return &diskError{err, "the data directory's disk is full; free space or grow the volume, then start the node (runbook disk-full); never delete files under raft/, state/ or local/"}
	}
	if fatal, ok := errors.AsType[*ledger.FatalError](err); ok && fatal.Store {
		return &diskError{err, "check the data directory's disk before you start the node again (runbook node-down)"}
	}
	return err
}

// diskError overrides the hint and exit code of the error that it wraps.
type diskError struct {
	err  error
	hint string
}

func (e *diskError) Error() string { return e.err.Error() }
func (e *diskError) Hint() string  { return e.hint }
func (e *diskError) Unwrap() error { return &ExitError{Code: consensus.ExitStorage, Err: e.err} }
