package edge

import (
	"errors"
	"fmt"
	"time"
)

// Answers of Submit that concern the whole call.
var (
	// ErrPushback: the tenant's queue, or the node, has no room. Nothing was proposed; try again after RetryAfter.
	ErrPushback = errors.New("too many events are waiting")
	// ErrUnavailable: the node cannot commit now; an UnavailableError says why. The events may have been committed: try again
	// with the same ids, which cannot take effect twice.
	ErrUnavailable = errors.New("the node is temporarily unavailable")
	// ErrUnknownTenant: there is no such tenant.
	ErrUnknownTenant = errors.New("unknown tenant")
	// ErrUnauthenticated: the key is unknown or the signature does not hold. Which of the two is not said.
	ErrUnauthenticated = errors.New("signature does not match a registered key")
)

// RetryAfter is what callers are told to wait after ErrPushback and ErrUnavailable.
const RetryAfter = 100 * time.Millisecond

// UnavailableError is ErrUnavailable with a reason.
type UnavailableError struct {
	Reason string // for the caller
	Cause  error  // for the node's log; can be nil
}

// Unavailable returns an UnavailableError. cause can be nil.
func Unavailable(reason string, cause error) error {
	return &UnavailableError{Reason: reason, Cause: cause}
}

func (e *UnavailableError) Error() string {
	if e.Cause == nil {
		return e.Reason
	}
	return e.Reason + ": " + e.Cause.Error()
}

// Is matches ErrUnavailable.
func (e *UnavailableError) Is(target error) bool { return target == ErrUnavailable }

// Unwrap returns the cause.
func (e *UnavailableError) Unwrap() error { return e.Cause }

var (
	errNotLeading = Unavailable("this node is not the leader", nil)
	errStopping   = Unavailable("the node is stopping", nil)
	errKeptStale  = Unavailable("permissions kept changing during authorization, or the ledger's time is behind", nil)
)

// unconfirmed is the error of a proposal whose result is unknown.
func unconfirmed(cause error) error {
	return Unavailable("the commit was not confirmed, which can follow a change of leader", cause)
}

// InvalidError refuses an envelope before it is proposed: what it says about an event of it is final for these bytes.
type InvalidError struct {
	Event  int // position in the envelope, -1 for the envelope itself
	Reason error
}

func (e *InvalidError) Error() string {
	if e.Event < 0 {
		return fmt.Sprintf("envelope: %v", e.Reason)
	}
	return fmt.Sprintf("event %d of the envelope: %v", e.Event, e.Reason)
}

// Unwrap returns the reason.
func (e *InvalidError) Unwrap() error { return e.Reason }
