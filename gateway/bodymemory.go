package gateway

import (
	"net/http"
	"time"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/membudget"
)

const (
	// bodiesInMemory limits the bodies of running requests, in multiples of max_request_bytes.
	bodiesInMemory  = 16
	minBodiesMemory = 64 << 20
)

// newBodyMemory returns the memory for request bodies, which agents share.
func newBodyMemory(maxRequestBytes int64) *membudget.Pool {
	return membudget.New(bodyMemorySize(maxRequestBytes))
}

func bodyMemorySize(maxRequestBytes int64) int64 {
	return max(bodiesInMemory*maxRequestBytes, minBodiesMemory)
}

// charge adds n bytes to a request's ticket.
func charge(t *membudget.Ticket, n int64) *wire.Error {
	if !t.Take(n) {
		return overloaded("This agent's running requests use its whole share of the gateway's memory. Try again.")
	}
	return nil
}

func overloaded(format string, args ...any) *wire.Error {
	e := temporary(http.StatusTooManyRequests, "rate_limited", format, args...)
	e.RetryAfter = time.Second
	return e
}
