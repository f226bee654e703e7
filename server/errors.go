package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strconv"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/meter/watch"
	"github.com/creto-systems/creto/server/admission"
)

// Kind is what sort of refusal a caller gets. There are few, so that callers can act on each.
type Kind string

// The kinds of refusals.
const (
	KindInvalid         Kind = "invalid"
	KindUnauthenticated Kind = "unauthenticated"
	KindDenied          Kind = "denied"
	KindNotFound        Kind = "not_found"
	KindConflict        Kind = "conflict"
	KindExhausted       Kind = "exhausted"   // back off: a bound of this node or tenant is reached
	KindUnavailable     Kind = "unavailable" // try again: no leader, or not applied yet
	KindPruned          Kind = "pruned"      // the tenant's retention has let it go; the metadata say from where on the log is whole
	KindLost            Kind = "lost"        // an admin has accepted the loss of the archive's object
	KindInternal        Kind = "internal"
)

// grpcCodes is the one table from kinds to gRPC codes.
var grpcCodes = map[Kind]codes.Code{
	KindInvalid:         codes.InvalidArgument,
	KindUnauthenticated: codes.Unauthenticated,
	KindDenied:          codes.PermissionDenied,
	KindNotFound:        codes.NotFound,
	KindConflict:        codes.AlreadyExists,
	KindExhausted:       codes.ResourceExhausted,
	KindUnavailable:     codes.Unavailable,
	KindPruned:          codes.OutOfRange,
	KindLost:            codes.DataLoss,
	KindInternal:        codes.Internal,
}

// boundPace is in the metadata of a refusal because of what is under way: a follower then keeps the tenant's calls for a while.
const boundPace = "pace"

// errorDomain is the domain of ErrorInfo details.
const errorDomain = "creto"

// Error is a refusal with its kind: what services return and the interceptor turns into a status.
type Error struct {
	Kind    Kind
	Message string // for the caller
	Hint    string // what the caller can do; may be empty
	Cause   error  // for this process's log only
	// Metadata are for programs, beside the hint.
	Metadata map[string]string
	// After is when to try again, of kinds exhausted and unavailable; 0 = edge.RetryAfter.
	After time.Duration
}

func (e *Error) Error() string {
	if e.Cause == nil {
		return e.Message
	}
	return e.Message + ": " + e.Cause.Error()
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

func refuse(k Kind, format string, args ...any) *Error {
	return &Error{Kind: k, Message: fmt.Sprintf(format, args...)}
}

// notFound is the one answer for what does not exist and for what the caller may not see.
func notFound() *Error { return &Error{Kind: KindNotFound, Message: "not found"} }

// classify is the one table from the rooms' errors to kinds.
func classify(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	var invalid *edge.InvalidError
	var refusals *edge.RefusalsError
	var busy *edge.BusyError
	var pruned *ledger.PrunedError
	var notIn *admission.Refusal
	var slow *watch.SlowError
	switch {
	case errors.As(err, &notIn):
		e := &Error{Kind: KindUnavailable, Message: notIn.Message, Hint: notIn.Hint, After: notIn.After}
		if notIn.Full {
			e.Kind = KindExhausted
		}
		return e
	case errors.As(err, &slow):
		return &Error{Kind: KindExhausted, Message: slow.Error(), Hint: "read messages faster, or filter by account, meter or subject",
			Metadata: map[string]string{"from_index": strconv.FormatUint(slow.Next, 10)}}
	case errors.As(err, &pruned):
		e := &Error{Kind: KindPruned, Message: pruned.Error(), Cause: err, Hint: "only its hash and previously downloaded proofs remain",
			Metadata: map[string]string{"since_index": strconv.FormatUint(pruned.Since, 10), "pruned_by_index": strconv.FormatUint(pruned.Leaf, 10)}}
		if pruned.Time != 0 {
			e.Metadata["since_time_ns"] = strconv.FormatInt(pruned.Time, 10)
			e.Hint = "the earliest available start time is " + time.Unix(0, pruned.Time).UTC().Format(time.RFC3339Nano)
		}
		return e
	case errors.Is(err, ledger.ErrLost):
		return &Error{Kind: KindLost, Message: validText(err), Cause: err,
			Hint: "ask for another period, or use evidence that was downloaded earlier; to bill this one, use creto invoice run --leave-lost"}
	case errors.Is(err, ledger.ErrArchive):
		return &Error{Kind: KindUnavailable, Message: validText(err), Cause: err,
			Hint: "retry later, or ask an operator to check the archive with creto doctor"}
	case errors.Is(err, authn.ErrUnavailable):
		return &Error{Kind: KindUnavailable, Message: authn.ErrUnavailable.Error(), Cause: err,
			Hint: "retry with the same credentials and event IDs, on this node or another"}
	case errors.Is(err, keyring.ErrUnavailable):
		return &Error{Kind: KindUnavailable, Message: "the key-encryption key is unavailable", Cause: err,
			Hint: "retry after the delay; see the node's log for the PKCS#11 or Vault error"}
	case errors.As(err, &invalid):
		return &Error{Kind: KindInvalid, Message: invalid.Error(), Cause: err}
	case errors.Is(err, edge.ErrUnauthenticated):
		return &Error{Kind: KindUnauthenticated, Message: edge.ErrUnauthenticated.Error(), Cause: err,
			Hint: "register the key, or check that the envelope is for this tenant and unchanged"}
	case errors.Is(err, edge.ErrUnknownTenant), errors.Is(err, ledger.ErrNotFound):
		return &Error{Kind: KindNotFound, Message: "not found", Cause: err}
	case errors.Is(err, ledger.ErrRange):
		return &Error{Kind: KindInvalid, Message: "index, size or time is outside the log", Cause: err}
	case errors.Is(err, ledger.ErrCursor):
		return &Error{Kind: KindInvalid, Message: ledger.ErrCursor.Error(), Cause: err}
	case errors.As(err, &refusals):
		return &Error{Kind: KindExhausted, Message: refusals.Error(), Cause: err, After: refusals.After,
			Hint: "check why this key's events are refused (creto event list --key-id) before retrying"}
	case errors.Is(err, consensus.ErrDiskFull) && !errors.Is(err, consensus.ErrAmbiguous):
		return &Error{Kind: KindExhausted, Message: "the leader's disk is nearly full: writes are paused until space is freed", Cause: err,
			Hint: "free disk space on the leader (see creto cluster status), then retry with the same event IDs"}
	case errors.As(err, &busy):
		return &Error{Kind: KindExhausted, Message: busy.Error(), Cause: err, After: busy.After,
			Hint: "retry after the delay with the same event IDs", Metadata: map[string]string{"bound": boundPace}}
	case errors.Is(err, edge.ErrPushback), errors.Is(err, consensus.ErrPushback):
		return &Error{Kind: KindExhausted, Message: "too many events are waiting", Cause: err,
			Hint: "retry after the delay with the same event IDs"}
	case errors.Is(err, publish.ErrNoLogKey):
		return &Error{Kind: KindUnavailable, Message: publish.ErrNoLogKey.Error(), Cause: err, Hint: "retry, or use another node"}
	case errors.Is(err, edge.ErrUnavailable), errors.Is(err, consensus.ErrNotLeader), errors.Is(err, consensus.ErrAmbiguous),
		errors.Is(err, consensus.ErrClosed), errors.Is(err, ledger.ErrNoLedger), errors.Is(err, ledger.ErrClosed):
		return &Error{Kind: KindUnavailable, Message: whyUnavailable(err), Cause: err,
			Hint: "retry after the delay with the same event IDs; duplicates are not applied twice"}
	}
	return &Error{Kind: KindInternal, Message: "internal error", Cause: err}
}

// whyUnavailable returns the reason of a temporary failure. Only a node that knows no leader says so.
func whyUnavailable(err error) string {
	unavailable, hasReason := errors.AsType[*edge.UnavailableError](err)
	switch {
	case errors.Is(err, consensus.ErrClosed), errors.Is(err, ledger.ErrClosed):
		return "the node is stopping"
	case hasReason:
		return unavailable.Reason
	case errors.Is(err, consensus.ErrNotLeader):
		return "this node is not the leader"
	case errors.Is(err, consensus.ErrAmbiguous):
		return "the commit was not confirmed, which can follow a change of leader"
	case errors.Is(err, ledger.ErrNoLedger):
		return "the ledger has no genesis yet"
	}
	return edge.ErrUnavailable.Error()
}

// withReason gives a status that says no reason the one of its code.
func withReason(st *status.Status) *status.Status {
	if len(st.Details()) > 0 {
		return st
	}
	reason := KindInternal
	switch st.Code() {
	case codes.OK, codes.Canceled, codes.DeadlineExceeded:
		return st
	case codes.OutOfRange:
		reason = KindInvalid
	case codes.FailedPrecondition, codes.Aborted:
		reason = KindConflict
	default:
		for k, c := range grpcCodes {
			if c == st.Code() {
				reason = k
			}
		}
	}
	details := []protoadapt.MessageV1{&errdetails.ErrorInfo{Reason: string(reason), Domain: errorDomain}}
	if reason == KindExhausted || reason == KindUnavailable {
		details = append(details, &errdetails.RetryInfo{RetryDelay: durationpb.New(edge.RetryAfter)})
	}
	if with, err := st.WithDetails(details...); err == nil {
		return with
	}
	return st
}

// toStatus turns an error of a service into what the caller sees, and logs the cause of what is this node's fault.
func toStatus(ctx context.Context, log *slog.Logger, method string, err error) error {
	if err == nil {
		return nil
	}
	if s, ok := status.FromError(err); ok && !errors.As(err, new(*Error)) {
		return withReason(s).Err() // from a room or a library, or the leader's answer to a forwarded call
	}
	if ctx.Err() != nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	e := classify(err)
	if e.Kind == KindInternal {
		log.ErrorContext(ctx, "call failed", "method", method, "err", err)
	}
	st := status.New(grpcCodes[e.Kind], e.Message)
	info := &errdetails.ErrorInfo{Reason: string(e.Kind), Domain: errorDomain}
	if e.Hint != "" || len(e.Metadata) > 0 {
		info.Metadata = maps.Clone(e.Metadata)
		if info.Metadata == nil {
			info.Metadata = make(map[string]string, 1)
		}
		if e.Hint != "" {
			info.Metadata["hint"] = e.Hint
		}
	}
	with, derr := st.WithDetails(info)
	if derr == nil {
		st = with
	}
	if e.Kind == KindExhausted || e.Kind == KindUnavailable {
		after := e.After
		if after == 0 {
			after = edge.RetryAfter
		}
		if with, derr := st.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(after)}); derr == nil {
			st = with
		}
	}
	return st.Err()
}
