package session

import (
	"context"
	"errors"
	"sync/atomic"

	creto "github.com/creto-systems/creto/sdk/go"
)

// Workload returns the source that exchanges a workload's JWT. It stores nothing.
func Workload(c creto.ExchangeConfig) *Source {
	var current atomic.Pointer[Grant]
	return &Source{
		now:  wallClock,
		load: func() (*Grant, error) { return current.Load(), nil },
		refresh: func(ctx context.Context, _ *Grant) (*Grant, error) {
			t, err := creto.ExchangeToken(ctx, c)
			if refused, ok := errors.AsType[*creto.ExchangeError](err); ok {
				return nil, &Refusal{printable(refused.Error()), "check the workload's binding with `creto workload list`"}
			}
			if err != nil {
				return nil, err
			}
			g, err := newGrant(t.Token, t.Expires, t.Creto, c.Tenant)
			if err == nil {
				current.Store(g)
			}
			return g, err
		},
	}
}
