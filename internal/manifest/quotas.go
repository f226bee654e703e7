package manifest

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func planQuotas(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, spec *Manifest, ids map[string]nhi.ID, current map[nhi.ID]*cretov1.Account, reason string) ([]Change, error) {
	have := make(map[string]string)                   // account path:meter/period → description
	named := slices.Collect(maps.Keys(spec.Accounts)) // of which the files say everything, quotas that they do not have included
	for _, q := range spec.Quotas {
		named = append(named, q.Account)
	}
	slices.Sort(named)
	var now int64 // by the ledger
	for _, account := range slices.Compact(named) {
		id, ok := tenant, true
		if account != "" {
			id, ok = ids[account]
		}
		if !ok || current[id] == nil {
			continue
		}
		r, err := cretov1.NewMeterServiceClient(conn).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: tenant[:], Account: id[:]})
		if err != nil {
			return nil, err
		}
		now = r.GetRead().GetTimeNs()
		for _, c := range r.GetCounters() {
			if bytes.Equal(c.GetAccount(), id[:]) && !c.GetFromAbove() {
				have[(&Quota{Account: account, Meter: c.GetMeter(), Period: c.GetPeriod()}).name()] = quotaText(c)
			}
		}
	}
	var plan []Change
	for _, q := range spec.Quotas {
		b, err := q.body(nhi.ID{1})
		if err != nil {
			return nil, err
		}
		if q.Budget != "" {
			r, err := cretov1.NewCatalogServiceClient(conn).GetMeter(ctx, &cretov1.GetMeterRequest{Tenant: tenant[:], Name: q.Meter})
			if err != nil {
				return nil, fmt.Errorf("budget %q: read money meter %s, which requires feature level %d: %w", q.Budget, q.Meter, level.Budgets, err)
			}
			if !r.GetMeter().GetStandard() || spec.Meters[q.Meter] != nil {
				return nil, fmt.Errorf("budget %q: the tenant defines its own meter %s; use meter, period and limit instead", q.Budget, q.Meter)
			}
		}
		b.Reason = reason
		if err := b.Check(); err != nil {
			return nil, err
		}
		want := &cretov1.Counter{
			LimitSet: b.Limit, Mode: b.Mode.String(), Anchor: uint32(b.Anchor), Burst: b.Burst, Each: b.Each, Beyond: b.Beyond, Carry: q.Carry, CarryLeast: q.CarryLeast,
			UntilNs: b.Until,
		}
		if b.Until != 0 && b.Until <= now { // it has begun to block by itself, as the files say
			want.Mode, want.UntilNs = kind.Block.String(), 0
		}
		for _, t := range b.Thresholds {
			want.Thresholds = append(want.Thresholds, uint32(t))
		}
		was, to := have[q.name()], quotaText(want)
		delete(have, q.name())
		if was == to {
			continue
		}
		action := Update
		if was == "" {
			action = Create
		}
		plan = append(plan, Change{Diff: Diff{action, "quota", q.name(), was, to}, kind: kind.Set, body: func() ([]byte, error) {
			b.Account = tenant
			if q.Account != "" {
				b.Account = ids[q.Account]
			}
			return b.Encode()
		}})
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		plan = append(plan, Change{Diff: Diff{Extra, "quota", name, have[name], ""}})
	}
	return plan, nil
}

func quotaText(c *cretov1.Counter) string {
	s := fmt.Sprintf("%d, %s", c.GetLimitSet(), c.GetMode())
	for _, p := range []struct {
		name string
		n    uint64
		have bool
	}{
		{"anchor", uint64(c.GetAnchor()), c.GetAnchor() > 1}, {"burst", c.GetBurst(), c.GetBurst() > 0}, {"each", c.GetEach(), c.Each != nil}, {"beyond", c.GetBeyond(), c.GetBeyond() > 0},
		{"carry", c.GetCarry(), c.GetCarry() > 0}, {"carry at least", c.GetCarryLeast(), c.GetCarryLeast() > 0},
	} {
		if p.have {
			s += fmt.Sprintf(", %s %d", p.name, p.n)
		}
	}
	if c.GetUntilNs() != 0 {
		s += ", until " + time.Unix(0, c.GetUntilNs()).UTC().Format(time.RFC3339Nano)
	}
	if len(c.GetThresholds()) > 0 {
		s += fmt.Sprintf(", thresholds %v", c.GetThresholds())
	}
	return s
}
