package inference

import (
	"sort"
	"time"

	"github.com/creto-systems/creto/internal/inference/wire"
)

const (
	// A call's output can hold one part in outputShare of the budget that its input leaves. The
	// rest stays available to parallel calls.
	outputShare = 4
	// The gateway does not read a budget again that had room for roomyCalls calls less than
	// roomyMaxAge ago.
	roomyCalls  = 16
	roomyMaxAge = time.Second
)

// fittedOutput returns the highest output limit, up to limit, that holds no more than its share of a
// remaining budget. It returns at least 1; package wire applies the real minimum.
//
// Each of the caller's recent unresolved failures divides the share again, because the next call is
// likely to leave its hold behind too.
func (q *quote) fittedOutput(limit, remaining uint64, failures int) uint64 {
	input, err := q.cost(q.bounds.Input, 0)
	if err != nil || limit == 0 || input >= remaining {
		return 1
	}
	share := (remaining - input) / outputShare
	for range min(failures, outageFailures) {
		share /= outputShare
	}
	most, perToken := input+share, (q.bounds.Output+limit-1)/limit
	tooHigh := sort.Search(int(limit), func(n int) bool {
		cost, err := q.cost(q.bounds.Input, uint64(n+1)*perToken)
		return err != nil || cost > most
	})
	return max(uint64(tooHigh), 1)
}

// canLower reports whether the gateway may lower a request's output limit on a target.
func canLower(t target, req *wire.Request, limits wire.Limits, q *quote) bool {
	limit := req.OutputLimit(limits)
	limits.MaxOutput = 1
	return t.FitOutput && q.bounds.Output > 0 && q.rates.output.Sign() > 0 && req.OutputLimit(limits) < limit
}

// hasRoom reports whether the caller's budget recently had ample room for a call. If so, it counts
// the call against that room.
func (t *turns) hasRoom(cost uint64) bool {
	t.turnsMu.Lock()
	defer t.turnsMu.Unlock()
	if time.Since(t.readAt) > roomyMaxAge || cost > t.roomy/roomyCalls {
		return false
	}
	t.roomy -= cost
	return true
}

// mayLackRoom reports whether the caller's budget is unknown, or had little room when last read.
func (t *turns) mayLackRoom(cost uint64) bool {
	t.turnsMu.Lock()
	defer t.turnsMu.Unlock()
	return cost > t.roomy/roomyCalls
}

func (t *turns) setRoom(remaining uint64) {
	t.turnsMu.Lock()
	defer t.turnsMu.Unlock()
	t.roomy, t.readAt = remaining, time.Now()
}
