// Package outage limits the holds that a failing provider leaves on budgets.
package outage

import (
	"context"
	"hash/maphash"
	"slices"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

const (
	// MaxRetryAfter is the longest wait to ask of a client. Clients ignore or give up on a longer one.
	MaxRetryAfter = 30 * time.Second
	// roomyCalls is how many times a call must fit in the headroom to reserve without taking turns.
	roomyCalls = 16
	// steadyPeriod is how long after a failure a service must answer to count as steady.
	steadyPeriod = 20 * time.Second
	// badRequestFailures is how often a request fails between answered probes before it gets the blame.
	badRequestFailures = 2
	maxProbeWait       = 5 * time.Second
	probePoll          = 20 * time.Millisecond
	// A caller that leaves after this long without an event from the provider has timed out.
	silence = time.Second
)

var requestSeed = maphash.MakeSeed()

// Limiter limits the holds that an outage leaves. Each attempt has its own, which applies two rules:
//
//   - AwaitService: after a failure, a call is sent only once the service has answered again.
//   - LimitHolds: until the service is steady, the holds stay under half of each budget.
type Limiter struct {
	Env      Env
	Failures *FailureLog // of the gateway
	Services *Services   // of the deployment
	Agent    nhi.ID
	Service  Service
	Body     []byte // of the request

	// AwaitService sets these. health stays nil for a call that costs nothing.
	health     *Health
	steadyAt   time.Time // an answer to a request sent from then on makes the service steady
	unsteady   bool
	badRequest bool

	call  uint64
	sent  time.Time
	heard atomic.Int64 // Unix ns of the provider's last event
}

// Env connects a Limiter to the ledger and the provider.
type Env interface {
	// IsLarge reports whether a hold may be a large part of the caller's budget. Only such a
	// call reads the ledger's failures, and waits for a probe after another agent's.
	IsLarge(cost uint64) bool
	// LedgerFailures returns the failed calls of all agents and replicas that are still unresolved.
	// Those with the deployment and model of the next call belong to the service here.
	LedgerFailures(next *kind.CallReserveBody, here *Health) ([]FailedCall, *wire.Error)
	// Headroom returns the hold that would take the holds on one of the caller's budgets to half of
	// what that budget has not spent.
	Headroom(context.Context) (uint64, *wire.Error)
	// TakeTurn waits until no other call is between its Headroom and its reservation.
	TakeTurn(ctx context.Context, deadline time.Time) (done func())
	// StartProbes runs KeepProbing in the background.
	StartProbes(Service, *Health)
	// Paused returns the error for a call that is not sent.
	Paused(wait time.Duration, why string) *wire.Error
}

// AwaitService refuses a call while its service is down, or has not answered since the agent's last
// failure. Otherwise it reports whether LimitHolds must check the call.
func (l *Limiter) AwaitService(ctx context.Context, next *kind.CallReserveBody) (cautious bool, refused *wire.Error) {
	if l == nil || next.MaxCost == 0 {
		return false, nil
	}
	l.health = l.Services.health(l.Service)
	own := l.Failures.of(l.Agent)
	var awaited time.Time // an answer to a later request is worth waiting for, but is not required
	if l.Env.IsLarge(next.MaxCost) {
		if own, refused = l.withLedgerFailures(own, next); refused != nil {
			return false, refused
		}
		awaited = l.lastDoubt(own)
	}
	status := l.awaitAnswer(ctx, later(awaited, lastFailure(own)))
	if refused = l.requireAnswer(status, lastFailure(own)); refused != nil {
		return false, refused
	}
	l.steadyAt = later(l.steadyTime(own, status), awaited)
	l.unsteady, l.badRequest = status.answered.Before(l.steadyAt), l.keepsFailing(own, status)
	return l.unsteady || l.badRequest, nil
}

// AwaitRecovery refuses a call unless the service answers a probe that is sent from now on.
func (l *Limiter) AwaitRecovery(ctx context.Context) *wire.Error {
	now := time.Now()
	return l.requireAnswer(l.awaitAnswer(ctx, now), now)
}

// requireAnswer refuses a call unless the service has answered a request that was sent after a failure.
func (l *Limiter) requireAnswer(status serviceStatus, failure time.Time) *wire.Error {
	switch {
	case status.down():
		return l.Env.Paused(probeInterval, "The gateway's probe fails: "+status.cause)
	case status.answered.Before(failure):
		return l.Env.Paused(probeInterval, "A request has failed, and the gateway's probe has no answer yet")
	}
	return nil
}

// withLedgerFailures learns of the failures on other replicas and before a restart. It returns own
// with those of the agent.
func (l *Limiter) withLedgerFailures(own []FailedCall, next *kind.CallReserveBody) ([]FailedCall, *wire.Error) {
	all, refused := l.Env.LedgerFailures(next, l.health)
	known := own
	for _, c := range all {
		if c.Health == l.health {
			l.health.recordFailedCall(c.At)
		}
		if c.Agent == l.Agent && !slices.ContainsFunc(known, c.sameCall) {
			own = append(own, c)
		}
	}
	return own, refused
}

// lastDoubt returns the time of any agent's last failure or, once it has passed, the steadyTime.
func (l *Limiter) lastDoubt(own []FailedCall) time.Time {
	status := l.health.read()
	if at := l.steadyTime(own, status); time.Now().After(at) {
		return later(at, status.callFailed)
	}
	return status.callFailed
}

// steadyTime returns the end of the steadyPeriod that follows the last failed probe or own call.
func (l *Limiter) steadyTime(own []FailedCall, status serviceStatus) time.Time {
	since, last := status.probeFailed, lastFailure(own)
	for _, c := range own {
		if c.Health == l.health || c.At.Before(last) { // one failure elsewhere does not delay a fallback
			since = later(since, c.At)
		}
	}
	if since.IsZero() {
		return since
	}
	return since.Add(steadyPeriod)
}

// keepsFailing reports whether this request has failed repeatedly, and no failed probe explains it.
func (l *Limiter) keepsFailing(own []FailedCall, status serviceStatus) bool {
	if len(own) < badRequestFailures {
		return false
	}
	request, n := l.requestHash(), 0
	for _, c := range own {
		if c.request == request && c.Health == l.health && c.At.After(status.probeFailed) {
			n++
		}
	}
	return n >= badRequestFailures
}

// awaitAnswer probes the service until it answers a request sent after a time, or a probe fails.
// During a known outage it does not wait, so that a fallback starts at once.
func (l *Limiter) awaitAnswer(ctx context.Context, after time.Time) serviceStatus {
	status := l.health.read()
	failed := status.probeFailed
	if after = later(after, failed); !status.answered.Before(after) {
		return status
	}
	if started := l.requestProbes(after); !started && status.down() {
		return status
	}
	ctx, cancel := context.WithTimeout(ctx, maxProbeWait)
	defer cancel()
	for status.answered.Before(after) && status.probeFailed.Equal(failed) && ctxtime.Sleep(ctx, probePoll) == nil {
		status = l.health.read()
	}
	return status
}

func (l *Limiter) requestProbes(until time.Time) (started bool) {
	if started = l.health.request(until); started {
		l.Env.StartProbes(l.Service, l.health)
	}
	return started
}

// LimitHolds refuses a call that would take the holds on a budget to half. The caller must call done
// after the reservation, even if it is refused.
func (l *Limiter) LimitHolds(ctx context.Context, cost uint64) (done func(), refused *wire.Error) {
	done = func() {}
	room, refused := l.Env.Headroom(ctx)
	if refused == nil && cost < room && cost > room/roomyCalls {
		// Agents that share a budget resume after the same probe, and must not count on the same room.
		done = l.Env.TakeTurn(ctx, time.Now().Add(maxProbeWait))
		room, refused = l.Env.Headroom(ctx)
	}
	const tooLarge = ", and one more failure would leave half of the budget held. A smaller request may fit"
	switch {
	case refused != nil || cost < room:
		return done, refused
	case l.unsteady:
		l.requestProbes(l.steadyAt)
		return done, l.Env.Paused(max(time.Until(l.steadyAt), probeInterval), "Calls failed recently"+tooLarge)
	}
	return done, l.Env.Paused(MaxRetryAfter, "This request keeps failing although the model answers others"+tooLarge)
}

func (l *Limiter) requestHash() uint64 { return maphash.Bytes(requestSeed, l.Body) }

// Sending starts to follow a reserved call.
func (l *Limiter) Sending(call uint64) {
	if l != nil {
		l.call, l.sent = call, time.Now()
	}
}

// Hear notes a sign of life from the provider.
func (l *Limiter) Hear() {
	if l != nil {
		l.heard.Store(time.Now().UnixNano())
	}
}

// CallerLeft counts a silent call as failed until it succeeds. A client gives up on a provider that
// hangs, and retries, long before the call times out.
func (l *Limiter) CallerLeft() {
	if l != nil && time.Since(time.Unix(0, l.heard.Load())) > silence {
		l.Failed(time.Now())
	}
}

// Failed records a call that the provider left unresolved.
func (l *Limiter) Failed(now time.Time) {
	if l.health != nil {
		l.Failures.Add(FailedCall{ID: l.call, Agent: l.Agent, Health: l.health, request: l.requestHash(), At: now})
		l.health.recordFailedCall(now)
	}
}

// Succeeded records the provider's answer.
func (l *Limiter) Succeeded() {
	if l.health != nil {
		l.Hear()
		l.Failures.remove(l.Agent, l.call)
		l.health.RecordAnswer(l.sent)
	}
}
