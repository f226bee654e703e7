package outage

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/nhi"
)

const (
	maxFailures  = 32        // that are remembered per agent
	forgetOutage = time.Hour // after its last failure
)

// FailedCall is a call whose hold a failure of the provider has left, or will probably leave.
type FailedCall struct {
	ID      uint64
	Agent   nhi.ID
	Health  *Health // identifies the service
	At      time.Time
	request uint64 // hash of the body, or 0 if only the ledger knows the call
}

func (c FailedCall) sameCall(other FailedCall) bool { return c.ID == other.ID }

func (c FailedCall) expired() bool { return time.Since(c.At) > forgetOutage }

func lastFailure(calls []FailedCall) (last time.Time) {
	for _, c := range calls {
		last = later(last, c.At)
	}
	return last
}

// FailureLog has each agent's recent failed calls on this replica, oldest first.
type FailureLog struct {
	mu      sync.Mutex
	byAgent map[nhi.ID][]FailedCall
}

func (l *FailureLog) of(agent nhi.ID) []FailedCall {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.byAgent[agent]), FailedCall.expired)
}

// Add records a failed call, and forgets the oldest.
func (l *FailureLog) Add(c FailedCall) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byAgent == nil {
		l.byAgent = map[nhi.ID][]FailedCall{}
	}
	calls := append(slices.DeleteFunc(l.byAgent[c.Agent], c.sameCall), c)
	l.byAgent[c.Agent] = calls[max(0, len(calls)-maxFailures):]
	maps.DeleteFunc(l.byAgent, func(_ nhi.ID, calls []FailedCall) bool { return len(calls) == 0 || calls[len(calls)-1].expired() })
}

func (l *FailureLog) remove(agent nhi.ID, call uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if calls, ok := l.byAgent[agent]; ok {
		l.byAgent[agent] = slices.DeleteFunc(calls, FailedCall{ID: call}.sameCall)
	}
}
