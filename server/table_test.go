package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/meter/watch"
	"github.com/creto-systems/creto/server/admission"
)

func TestLostEventsAreNotRetried(t *testing.T) {
	err := fmt.Errorf("%w: %w: class usage", ledger.ErrArchive, ledger.ErrLost)
	got := status.Convert(toStatus(t.Context(), slog.New(slog.DiscardHandler), "m", err))
	if got.Code() != codes.DataLoss || got.Message() != err.Error() {
		t.Errorf("got %v, want DataLoss with %q", got, err)
	}
}

// Every kind has a code, every error that rooms export has a kind, and no cause reaches the caller.
func TestErrorTable(t *testing.T) {
	for _, k := range []Kind{KindInvalid, KindUnauthenticated, KindDenied, KindNotFound, KindConflict, KindExhausted, KindUnavailable, KindPruned, KindLost, KindInternal} {
		if grpcCodes[k] == codes.OK {
			t.Errorf("kind %q has no code", k)
		}
	}
	const secret = "disk /var/lib/creto"
	for _, c := range []struct {
		err  error
		code codes.Code
	}{
		{&edge.InvalidError{Event: 1, Reason: errors.New("kind is unknown")}, codes.InvalidArgument},
		{edge.ErrUnauthenticated, codes.Unauthenticated},
		{edge.ErrUnknownTenant, codes.NotFound},
		{edge.ErrPushback, codes.ResourceExhausted},
		{&edge.RefusalsError{After: 3 * time.Second}, codes.ResourceExhausted},
		{edge.ErrUnavailable, codes.Unavailable},
		{ledger.ErrNotFound, codes.NotFound},
		{ledger.ErrRange, codes.InvalidArgument},
		{ledger.ErrCursor, codes.InvalidArgument},
		{ledger.ErrNoLedger, codes.Unavailable},
		{ledger.ErrClosed, codes.Unavailable},
		{ledger.ErrCorrupt, codes.Internal},
		{keyring.ErrUnwrap, codes.Internal},
		{keyring.ErrUnavailable, codes.Unavailable},
		{&ledger.PrunedError{Index: 1, Since: 7}, codes.OutOfRange},
		{&watch.SlowError{Next: 7}, codes.ResourceExhausted},
		{&consensus.NotLeaderError{}, codes.Unavailable},
		{consensus.ErrPushback, codes.ResourceExhausted},
		{consensus.ErrDiskFull, codes.ResourceExhausted},
		{fmt.Errorf("%w: %w", edge.ErrUnavailable, consensus.ErrDiskFull), codes.ResourceExhausted},
		{fmt.Errorf("%w: %w", consensus.ErrAmbiguous, consensus.ErrDiskFull), codes.Unavailable},
		{consensus.ErrAmbiguous, codes.Unavailable},
		{consensus.ErrClosed, codes.Unavailable},
		{&admission.Refusal{Full: true}, codes.ResourceExhausted},
		{&admission.Refusal{}, codes.Unavailable},
		{refuse(KindDenied, "no"), codes.PermissionDenied},
		{errNotPublished, codes.Unavailable},
		{errors.New(secret), codes.Internal},
	} {
		err := c.err
		var e *Error
		if !errors.As(err, &e) {
			err = fmt.Errorf("%w: %s", err, secret)
		}
		got := status.Convert(toStatus(t.Context(), slog.New(slog.DiscardHandler), "m", err))
		if got.Code() != c.code {
			t.Errorf("%v: got %v, want %v", c.err, got.Code(), c.code)
		}
		if strings.Contains(got.Message(), secret) {
			t.Errorf("%v: got %q, which gives the cause away", c.err, got.Message())
		}
		retry, info := false, false
		for _, d := range got.Details() {
			switch d.(type) {
			case *errdetails.RetryInfo:
				retry = true
			case *errdetails.ErrorInfo:
				info = true
			}
		}
		if !info || retry != (c.code == codes.Unavailable || c.code == codes.ResourceExhausted) {
			t.Errorf("%v: got info %t, retry %t", c.err, info, retry)
		}
	}
	for want, err := range map[string]error{
		"permissions kept changing":   edge.Unavailable("permissions kept changing", errors.New(secret)),
		"temporarily unavailable":     edge.ErrUnavailable,
		"did not catch up":            errLagging,
		"the node is stopping":        edge.Unavailable("the commit was not confirmed", consensus.ErrClosed),
		"this node is not the leader": &consensus.NotLeaderError{},
		"commit was not confirmed":    consensus.ErrAmbiguous,
		"no genesis":                  ledger.ErrNoLedger,
		"no answer from the leader":   fromLeader(status.Error(codes.Unavailable, secret)),
	} {
		got := classify(fmt.Errorf("submit: %w", err))
		if got.Kind != KindUnavailable || !strings.Contains(got.Message, want) || strings.Contains(got.Message, secret) {
			t.Errorf("%v: got %s, %q; want unavailable, %q", err, got.Kind, got.Message, want)
		}
	}
	var retry *errdetails.RetryInfo
	for _, d := range status.Convert(toStatus(t.Context(), slog.New(slog.DiscardHandler), "m", &edge.RefusalsError{After: 3 * time.Second})).Details() {
		if r, ok := d.(*errdetails.RetryInfo); ok {
			retry = r
		}
	}
	if got := retry.GetRetryDelay().AsDuration(); got != 3*time.Second {
		t.Errorf("refusals: got a delay of %v, want that of the error", got)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if got := status.Code(toStatus(ctx, slog.New(slog.DiscardHandler), "m", errors.New("x"))); got != codes.Canceled {
		t.Errorf("canceled call: got %v", got)
	}
}
