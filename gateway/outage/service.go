package outage

import (
	"context"
	"sync"
	"time"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/ctxtime"
)

const (
	probeInterval = 2 * time.Second
	maxServices   = 4096 // of a deployment; callers choose the names of a family's models
)

// Service is one way to call a model. Streams can break while whole responses arrive.
type Service struct {
	Model  string
	API    wire.API
	Stream bool
}

// Services has the health of a deployment's services.
type Services struct {
	mu    sync.Mutex
	byKey map[Service]*Health
}

func (s *Services) health(key Service) *Health {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey[key] == nil {
		if s.byKey == nil || len(s.byKey) >= maxServices {
			s.byKey = map[Service]*Health{}
		}
		s.byKey[key] = new(Health)
	}
	return s.byKey[key]
}

// serviceStatus is what probes and calls have shown about a service.
type serviceStatus struct {
	answered    time.Time // when the last probe or call was sent that got an answer
	probeFailed time.Time // when the last probe was sent that failed
	cause       string    // of that failure
	callFailed  time.Time // when any agent's call last failed
}

func (s serviceStatus) down() bool { return s.probeFailed.After(s.answered) }

// Health keeps a service's status, and probes it while callers wait for it.
type Health struct {
	mu        sync.Mutex
	status    serviceStatus
	probing   bool
	until     time.Time // probes go on until one that is sent after it is answered
	requested time.Time // when a caller last needed them
}

func (h *Health) read() serviceStatus {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.status
}

// RecordAnswer records that the service answered a probe or a call.
func (h *Health) RecordAnswer(sent time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.status.answered = later(h.status.answered, sent)
}

// RecordFailedProbe records that a probe failed.
func (h *Health) RecordFailedProbe(sent time.Time, cause string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.status.probeFailed, h.status.cause = later(h.status.probeFailed, sent), cause
}

func (h *Health) recordFailedCall(at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.status.callFailed = later(h.status.callFailed, at)
}

// request asks for probes. If start is set, the caller must run KeepProbing.
func (h *Health) request(until time.Time) (start bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	start = !h.probing
	h.probing, h.until, h.requested = true, later(h.until, until), time.Now()
	return start
}

// KeepProbing sends probes until the service has answered, or its callers have stopped retrying.
func (h *Health) KeepProbing(ctx context.Context, probe func()) {
	var probes sync.WaitGroup
	defer probes.Wait()
	for again := true; again; {
		probes.Go(probe)
		running := ctxtime.Sleep(ctx, probeInterval) == nil
		h.mu.Lock()
		waiting := h.status.down() || h.status.answered.Before(h.until)
		again = running && waiting && time.Since(h.requested) < MaxRetryAfter
		h.probing = again
		h.mu.Unlock()
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
