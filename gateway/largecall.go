package gateway

import (
	"context"

	"github.com/creto-systems/creto/gateway/wire"
)

// checkLargeCall runs before a call is sent whose hold is over half of a budget, because its failure
// would leave no room for a retry. It has the provider count the prompt, which is free. If the call
// then fails, only the counted size stays held. If the count shows an outage, the call is refused.
func (a *attempt) checkLargeCall(ctx context.Context) *wire.Error {
	limits := a.grant.limits
	if a.limiter == nil || !a.grant.overHalf || limits.Counted > 0 || !a.target.mayCount(a.request) {
		return nil
	}
	n, failing := a.g.countPrompt(ctx, a.exchange, a.target, limits)
	if failing {
		if refused := a.limiter.AwaitRecovery(ctx); refused != nil {
			return refused
		}
		n, _ = a.g.countPrompt(ctx, a.exchange, a.target, limits)
	}
	if limits.Counted = n; n > 0 {
		if q, refused := a.grant.book.quote(a.target, a.request, limits); refused == nil {
			a.counted = q.reservation
		}
	}
	return nil
}
