package gateway

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/nhi"
)

// maxHeldBytes limits the events that wait for a model's first output.
const maxHeldBytes = 1 << 20

// relayStream sends a provider's stream to the caller. It returns a failure if the provider failed
// before any output, and another deployment can still serve the request.
func (a *attempt) relayStream(ctx context.Context, resp *http.Response) *failure {
	s := &watchedStream{attempt: a, response: resp}
	if a.hasFallback {
		a.stream.startKeepAlives()
	} else {
		s.open()
	}
	result, err := a.request.RelayStream(a.target.responseSource(resp), s, s.flush, resp.Body, a.ids)
	a.stream.stopKeepAlives()
	var broke *wire.Error
	if result.Complete {
		a.reportResult(result)
	} else {
		var reason string
		if broke, reason = a.upstreamError(ctx, err); !errors.Is(err, wire.ErrEventTooLarge) {
			result.Problem = reason
		}
	}
	finish := func() {
		s.open()
		a.stream.stopKeepAlives()
		if broke != nil {
			a.stream.fail(broke)
		}
	}
	if s.events == nil && (result.ProviderFault != "" || broke != nil && !canceled(ctx)) {
		a.settleResult(ctx, result)
		return a.failedEarly(finish)
	}
	finish()
	a.settlement.Response = nhi.Digest(a.stream.digest.Sum(nil))
	a.settleResult(ctx, result)
	return nil
}

// reportResult tells the circuit breaker about a complete response with a successful status.
func (a *attempt) reportResult(result wire.Result) {
	if result.ProviderFault == "" {
		a.target.reportSuccess()
		return
	}
	a.target.reportFailure("the provider sends an error with status 200: "+result.ProviderFault, result.ProviderFault == wire.FaultAccount)
	a.g.log.Warn("provider call failed", "call", a.grant.id, "deployment", a.target.Name, "request_id", a.settlement.RequestID, "reason", result.ProviderFault)
}

// failedEarly is the failure of a response that has a successful status. forward sends that response.
func (a *attempt) failedEarly(forward func()) *failure {
	e := temporary(http.StatusBadGateway, "upstream_error", "Deployment %q failed before it answered.", a.target.Name)
	return &failure{Error: e, forward: forward, providerStatus: http.StatusOK}
}

// watchedStream is a [wire.StreamWatcher]. It holds the events back until open is called.
type watchedStream struct {
	attempt  *attempt
	response *http.Response

	events    io.Writer // nil until open
	held      [][]byte
	heldBytes int
	answering bool // the model's output has started
}

// open sends the status and the held events, once. No other deployment can answer after that.
func (s *watchedStream) open() {
	if s.events != nil {
		return
	}
	out := s.attempt.stream
	out.stopKeepAlives()
	s.events = out.start(s.response.StatusCode, s.response.Header)
	for _, event := range s.held {
		_, _ = s.events.Write(event) // a callerStream does not fail
	}
	s.held = nil
	out.flush()
	out.startKeepAlives()
}

func (s *watchedStream) Write(event []byte) (int, error) {
	safe := s.withoutSecrets(event)
	if s.heldBytes += len(event); s.events == nil && s.heldBytes <= maxHeldBytes {
		s.held = append(s.held, slices.Clone(safe))
		return len(event), nil
	}
	s.open()
	_, err := s.events.Write(safe)
	return len(event), err
}

func (s *watchedStream) withoutSecrets(event []byte) []byte {
	if s.attempt.api.Family() == wire.Converse {
		return frameWithoutSecrets(s.response, event)
	}
	return s.attempt.withoutSecrets(s.response, event, s.answering)
}

func (s *watchedStream) flush() {
	s.attempt.limiter.Hear()
	if s.events != nil {
		s.attempt.stream.flush()
	}
}

func (s *watchedStream) Answering() {
	s.answering = true
	s.open()
}

// Ending comes before the caller can start its next turn.
func (s *watchedStream) Ending() {
	s.attempt.stream.stopKeepAlives()
	s.attempt.interrupted = s.attempt.r.Context().Err() != nil
	s.attempt.announceSettlement()
}
