package notify

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"net/http"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

// maxCallback bounds a callback's body. Slack's includes the whole message, URL-encoded.
const maxCallback = 128 << 10

// httpError is a refused callback.
type httpError struct {
	status  int
	message string
}

func (e *httpError) Error() string { return e.message }

var (
	// errUnauthorized also hides whether the tenant and the channel exist.
	errUnauthorized = &httpError{http.StatusUnauthorized, "invalid signature or timestamp, or unknown channel"}
	errReplayed     = &httpError{http.StatusConflict, "this callback was already received; sign a retry with a new timestamp"}
	errTooLarge     = &httpError{http.StatusRequestEntityTooLarge, "the body is larger than 128 KiB"}
	errNoRequest    = &httpError{http.StatusNotFound, "the approval request does not exist"}
)

// explain returns the status and message for a callback's error.
func (s *Service) explain(err error) (int, string) {
	if e, ok := errors.AsType[*httpError](err); ok {
		return e.status, e.message
	}
	switch code := status.Code(err); code {
	case codes.PermissionDenied:
		return http.StatusForbidden, status.Convert(err).Message()
	case codes.AlreadyExists:
		return http.StatusConflict, status.Convert(err).Message()
	case codes.InvalidArgument:
		return http.StatusBadRequest, status.Convert(err).Message()
	}
	s.cfg.Logger.Warn("cannot serve a channel's callback", "err", err)
	return http.StatusServiceUnavailable, "the cluster is unavailable; try again"
}

func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxCallback))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, errTooLarge
	} else if err != nil {
		return nil, &httpError{http.StatusBadRequest, "cannot read the body"}
	}
	return body, nil
}

// withEndpoint calls fn with the channel that a callback's path names.
func (s *Service) withEndpoint(r *http.Request, channelType string, fn func(*approvalapi.State, *endpoint) error) error {
	tenant, err := nhi.ParseID(r.PathValue("tenant"))
	if err != nil || outbox.CheckName(r.PathValue("channel")) != nil {
		return errUnauthorized
	}
	err = s.cfg.Approvals.Current(r.Context(), tenant, func(state *approvalapi.State) error {
		c, ok := outbox.GetChannel(state.View, r.PathValue("channel"))
		if !ok || c.Type != channelType {
			return errUnauthorized
		}
		e, err := openEndpoint(state, c)
		if err != nil {
			return errUnauthorized
		}
		return fn(state, e)
	})
	if errors.Is(err, ledger.ErrNotFound) {
		return errUnauthorized
	}
	return err
}

// callbackDigest identifies a callback by its signed content.
func callbackDigest(channelName string, signed []byte) nhi.Digest {
	return sha256.Sum256(slices.Concat([]byte("creto/callback/v1\x00"+channelName+"\x00"), signed))
}

// recordCallback commits a callback's digest, so that a replay fails on every node.
func (s *Service) recordCallback(ctx context.Context, tenant nhi.ID, digest nhi.Digest) error {
	_, err := s.cfg.Commit(ctx, tenant, &outbox.CallbackBody{Digest: digest})
	if status.Code(err) == codes.AlreadyExists {
		return errReplayed
	}
	return err
}

var choices = map[string]kind.Choice{"approve": kind.Approve, "deny": kind.Deny}

// vote is a person's decision through a channel.
type vote struct {
	ballot kind.Ballot
	choice kind.Choice
	by     kind.Actor
	reason string
}

// repeats reports whether a request already has this vote.
func (v *vote) repeats(r *request) bool {
	return slices.ContainsFunc(r.Votes, func(old oversight.Vote) bool {
		return old.Human == v.by.Human && old.Choice == v.choice && old.Counted && old.Withdrawn == 0 && v.ballot == r.Ballot()
	})
}

// cast records a vote. One that the ledger keeps as late evidence is reported as refused.
func (s *Service) cast(ctx context.Context, tenant nhi.ID, v *vote) (kind.State, error) {
	body := &kind.DecideBody{Ballots: []kind.Ballot{v.ballot}, Choice: v.choice, By: v.by}
	var addenda []nhi.Addendum
	if v.reason != "" {
		addendum, digest := approvalapi.NewAddendum([]byte(v.reason))
		addenda, body.Reason = append(addenda, addendum), digest
	}
	result, err := s.cfg.Approvals.Relay(ctx, tenant, body, addenda...)
	if err != nil {
		return 0, err
	}
	decided, err := kind.DecodeDecided(result.Detail)
	if err != nil {
		return 0, err
	}
	state := decided.Results[0].State
	if !decided.Results[0].Counted {
		return state, &httpError{http.StatusConflict, "the decision came too late to count; the request is " + state.String()}
	}
	return state, nil
}

// confirmation tells a person what their vote did.
func confirmation(state kind.State) string {
	if state == kind.StatePending {
		return "Your decision is recorded. The request needs more votes."
	}
	return "Your decision is recorded. The request is " + state.String() + "."
}
