package manifest

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// parallelReads is how many accounts are read at once. Each read waits for the leader's confirmation,
// and concurrent reads share one.
const parallelReads = 32

// readCounters returns the counters of each account, and the ledger's time.
func readCounters(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, accounts []nhi.ID) (_ map[nhi.ID]limits.Counters, now int64, _ error) {
	var mu sync.Mutex
	counters := make(map[nhi.ID]limits.Counters, len(accounts))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelReads)
	for _, id := range accounts {
		group.Go(func() error {
			r, err := cretov1.NewMeterServiceClient(conn).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: tenant[:], Account: id[:]})
			mu.Lock()
			defer mu.Unlock()
			counters[id], now = limits.Of(id, r), max(now, r.GetRead().GetTimeNs())
			return err
		})
	}
	err := group.Wait()
	return counters, now, err
}
