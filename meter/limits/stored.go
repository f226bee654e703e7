package limits

import (
	"bytes"
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Counters are those of one account: of its own quotas, and of the defaults that it has from its parent.
type Counters []*cretov1.Counter

// Read returns an account's counters for a meter, or for all if meter is empty.
func Read(ctx context.Context, conn grpc.ClientConnInterface, tenant, account nhi.ID, meter string) (Counters, error) {
	r, err := cretov1.NewMeterServiceClient(conn).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: tenant[:], Account: account[:], Meter: meter})
	return Of(account, r), err
}

// Of selects an account's counters from a response, which also has those of its ancestors.
func Of(account nhi.ID, r *cretov1.GetQuotaResponse) Counters {
	return slices.DeleteFunc(slices.Clone(r.GetCounters()), func(c *cretov1.Counter) bool { return !bytes.Equal(c.GetAccount(), account[:]) })
}

// Find returns the counter that a quota would take over, or nil. An account has one rolling window in
// hours and one in days, whatever their lengths.
func (list Counters) Find(b *kind.QuotaBody) *cretov1.Counter {
	for _, c := range list {
		if q := QuotaOf(c); q.Meter == b.Meter && q.Period == b.Period {
			return c
		}
	}
	return nil
}

// Defaults returns the counters that a new account directly below has from these.
func (list Counters) Defaults() (below Counters) {
	for _, c := range list {
		if c.Each != nil {
			c = proto.CloneOf(c)
			c.LimitSet, c.Each, c.Raises, c.FromAbove = c.GetEach(), nil, nil, true
			below = append(below, c)
		}
	}
	return below
}

// Quotas returns the QuotaOf each counter.
func (list Counters) Quotas() (quotas []kind.QuotaBody) {
	for _, c := range list {
		quotas = append(quotas, QuotaOf(c))
	}
	return quotas
}

// QuotaOf returns the body that sets a counter's quota, without its temporary raises.
func QuotaOf(c *cretov1.Counter) kind.QuotaBody {
	b := kind.QuotaBody{Meter: c.GetMeter(), Limit: c.GetLimitSet(), Burst: c.GetBurst(), Each: c.Each, Beyond: c.GetBeyond()}
	copy(b.Account[:], c.GetAccount())
	b.Period, b.Last, _ = kind.ParseSpan(c.GetPeriod()) // the node wrote both
	b.Mode, _ = kind.ParseMode(c.GetMode())
	if b.Mode == kind.Observe {
		b.Until = c.GetUntilNs()
	}
	if c.GetAnchor() > 1 {
		b.Anchor = uint8(c.GetAnchor())
	}
	if c.GetCarry() > 0 {
		b.Carry = &kind.Carry{Min: c.GetCarryLeast(), Max: c.GetCarry()}
	}
	for _, percent := range c.GetThresholds() {
		b.Thresholds = append(b.Thresholds, uint16(percent))
	}
	return b
}
