package run

import (
	"context"
	"errors"
	"fmt"
	"strings"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Failures of a run.
var (
	ErrStopped     = errors.New("somebody has stopped the run")
	ErrTokenEnding = errors.New("the run cannot go on because its token cannot be renewed")
)

// An ExitError is the program's exit code, which is not 0. The sandbox chooses it.
type ExitError int

func (e ExitError) Error() string { return fmt.Sprint("the program exited with ", int(e)) }

// A SetupError is a failure before the program, which the user can fix.
type SetupError struct {
	Err   error
	Hints []string
}

func (e *SetupError) Error() string { return e.Err.Error() }

func setupError(err error, hints ...string) error { return &SetupError{err, hints} }

// An UndeliveredError has the node's sentences about what has not reached the git host.
type UndeliveredError []string

func (e UndeliveredError) Error() string { return strings.Join(e, "; also, ") }

// A GoneError means that the run has ended while its caller was away, or is out of reach of its token.
type GoneError struct {
	Record       *cretov1.Run // nil if the caller cannot read it
	Ended        bool         // false if it may still be running
	TokenFailure error        // can be nil
}

func (*GoneError) Error() string { return "this command can no longer reach the run" }

// tokenFailure returns why a context from GuardToken has ended, or nil if the token is not the cause.
func tokenFailure(guarded context.Context) error {
	if err := context.Cause(guarded); errors.Is(err, ErrTokenEnding) {
		return err
	}
	return nil
}
