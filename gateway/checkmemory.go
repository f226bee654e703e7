package gateway

import (
	"sync"

	"github.com/creto-systems/creto/internal/membudget"
)

// A check's memory is for the texts, the structured fields, and an answer that repeats both.
const (
	checkBytesPerByte  = 16
	checkBytesPerValue = 128
)

// admitCheck waits for the memory that the target's guardrail service needs for a request. The pool
// is not that of the bodies, which the waiting requests can fill. release can be called repeatedly.
func (g *Gateway) admitCheck(x *exchange, t target) (release func(), _ *failure) {
	if t.guard().guardrail == nil {
		return func() {}, nil
	}
	size := checkBytesPerByte*int64(len(x.body)) + checkBytesPerValue*membudget.JSONValues(x.body)
	// The largest requests take turns. Their charge leaves an agent room for small ones.
	size = min(size, bodyMemorySize(g.config.MaxRequestBytes)/3)
	ticket := g.checkMemory.Reserve(x.r, string(x.caller.Agent[:]), size)
	if ticket == nil {
		// Another deployment may have another guardrail.
		return nil, &failure{final: true, Error: overloaded("This agent's running requests use its whole share of the memory for guardrail checks. Try again.")}
	}
	if len(x.body) >= largeAllocation {
		collectBefore(size)
	}
	return sync.OnceFunc(ticket.Close), nil
}
