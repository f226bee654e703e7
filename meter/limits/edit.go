package limits

import (
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// KeepOptions returns a counter's quota with the limit and the reason of b. A mode, an anchor or
// thresholds in b replace the stored ones. c can be nil.
func KeepOptions(b kind.QuotaBody, c *cretov1.Counter) kind.QuotaBody {
	q := kind.QuotaBody{Mode: kind.Block}
	if c != nil {
		q = QuotaOf(c)
	}
	q.Account, q.Meter, q.Period, q.Last, q.Limit, q.Reason = b.Account, b.Meter, b.Period, b.Last, b.Limit, b.Reason
	if b.Mode != 0 && b.Mode != q.Mode {
		q.Mode, q.Until, q.Burst = b.Mode, 0, 0 // each belongs to one mode
	}
	if b.Anchor != 0 {
		q.Anchor = b.Anchor
	}
	if len(b.Thresholds) > 0 {
		q.Thresholds = b.Thresholds
	}
	return q
}

// Raises returns the events that restore a counter's temporary raises after b has ended them. A limit
// of 0 is meant to stop all use, so it gets none. c can be nil.
func Raises(b *kind.QuotaBody, c *cretov1.Counter) (raises []kind.RaiseBody) {
	if b.Limit == 0 {
		return nil
	}
	for _, r := range c.GetRaises() {
		raises = append(raises, kind.RaiseBody{Account: b.Account, Meter: b.Meter, Period: b.Period, By: r.GetBy(), Until: r.GetUntilNs(), Reason: r.GetReason()})
	}
	return raises
}
