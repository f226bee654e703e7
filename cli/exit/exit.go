// Package exit defines the exit codes, and the error that ends a command with one.
package exit

import (
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/verify"
)

// Exit codes. Scripts rely on them: a number keeps its meaning.
const (
	OK          = 0
	Local       = 1
	Refused     = 2
	NotFound    = 3
	Quota       = 4
	Approval    = 5
	Unavailable = 6
	NotNeeded   = 7
	Undelivered = 8
	Incomplete  = 9
	Signature   = verify.ExitSignature
	Inclusion   = verify.ExitInclusion
	Consistency = verify.ExitConsistency
	Untrusted   = verify.ExitUntrusted
	Malformed   = verify.ExitMalformed
	Different   = 15
)

// Failure is an error with the code it ends the program with.
type Failure struct {
	Code   int
	Err    error
	Hints  []string
	Usage  bool          // the command line itself is wrong
	Silent bool          // everything has been said
	Retry  time.Duration // when the server says to try again; 0 = it does not
}

func (f *Failure) Error() string { return f.Err.Error() }

func (f *Failure) Unwrap() error { return f.Err }

// UsageError is a fault of the command line.
func UsageError(err error, hints ...string) error {
	return &Failure{Code: Local, Err: err, Hints: hints, Usage: true}
}

// LocalError is a fault of a local file or setting.
func LocalError(err error, hints ...string) error {
	return &Failure{Code: Local, Err: err, Hints: hints}
}

// LocalOr is LocalError for an error that may be nil.
func LocalOr(err error) error {
	if err == nil {
		return nil
	}
	return LocalError(err)
}

// Text is the message without what only programs read.
func (f *Failure) Text() string {
	s := f.Err.Error()
	var st interface{ GRPCStatus() *status.Status }
	if errors.As(f.Err, &st) {
		if e, ok := st.(error); ok {
			s = strings.ReplaceAll(s, e.Error(), st.GRPCStatus().Message())
		}
	}
	return strings.TrimSpace(plainTransport(s))
}

// plainTransport takes gRPC's wrapping off the reason why there is no connection.
func plainTransport(s string) string {
	before, rest, ok := strings.Cut(s, `connection error: desc = "transport: `)
	end := strings.LastIndex(rest, `"`)
	if !ok || end < 0 {
		return s
	}
	cause, _, _ := strings.Cut(strings.TrimPrefix(rest[:end], "Error while dialing: "), ". If you upgraded")
	return before + "no connection: " + strings.ReplaceAll(cause, `\"`, `"`) + rest[end+1:]
}
