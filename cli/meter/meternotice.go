package meter

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// sayUnknown says which meters neither a quota nor the catalogue knows: usage of a misspelt one is recorded like any other, and
// nothing limits it. Who may not read that is told nothing.
func sayUnknown(ctx context.Context, env *cmdenv.Env, w *signing.Actor, used []verify.Quantity) {
	if env.Settings.Quiet {
		return
	}
	tenant, account := w.Tenant(), env.Settings.Account
	if account.IsZero() {
		account = tenant
	}
	for _, q := range used {
		r, err := cretov1.NewMeterServiceClient(w.Client).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: tenant[:], Account: account[:], Meter: q.Meter})
		if err != nil || len(r.GetCounters()) > 0 {
			continue
		}
		_, err = cretov1.NewCatalogServiceClient(w.Client).GetMeter(ctx, &cretov1.GetMeterRequest{Tenant: tenant[:], Name: q.Meter})
		if status.Code(err) == codes.NotFound {
			env.Infof("meter %s has no definition and no quota: the usage was recorded, but nothing limits it; check the name with `creto meter list`", q.Meter)
		}
	}
}

// sayEarlier says what was used in the running period before it had a quota, which counts from when it was set.
func sayEarlier(ctx context.Context, env *cmdenv.Env, w *signing.Actor, b *kind.QuotaBody) {
	if env.Settings.Quiet || b.Period.Rolling() {
		return
	}
	tenant, rpc := w.Tenant(), cretov1.NewMeterServiceClient(w.Client)
	r, err := rpc.GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: tenant[:], Account: b.Account[:], Meter: b.Meter})
	if err != nil {
		return
	}
	i := slices.IndexFunc(r.GetCounters(), func(c *cretov1.Counter) bool {
		return string(c.GetAccount()) == string(b.Account[:]) && c.GetPeriod() == b.Period.Span(b.Last)
	})
	if i < 0 || r.GetCounters()[i].GetCharged() > 0 { // it has counted before
		return
	}
	from := max(0, r.GetCounters()[i].GetPeriodStartNs())
	u, err := rpc.QueryUsage(ctx, &cretov1.QueryUsageRequest{Tenant: tenant[:], Account: b.Account[:], Meter: b.Meter, FromTimeNs: from - from%int64(time.Hour), ToTimeNs: r.GetRead().GetTimeNs() + 1})
	if err != nil || len(u.GetRows()) == 0 || u.GetRows()[0].GetSum() == 0 {
		return
	}
	env.Infof("the quota starts now: %s %s used earlier in this period do not count against it", env.Quantity(b.Meter, u.GetRows()[0].GetSum()), b.Meter)
}

// warnUnpriced names the meters of accepted usage that a money budget could not count.
func warnUnpriced(env *cmdenv.Env, name string, detail []byte) {
	for _, meter := range kind.ReadUsageDetail(name, detail).Unpriced {
		env.Infof("warning: the money budget does not count this usage of %s, because the price book has no price for it", meter)
	}
}
