package spares

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// CheckInterval is how often a gateway must call Check and Sweep.
	CheckInterval = 500 * time.Millisecond
	checkTimeout  = 2 * time.Second
)

// check is the ledger's answer to which spares are outdated.
type check struct {
	asked      time.Time
	logSize    uint64
	ledgerTime int64
	outdated   map[uint64]bool
}

// Check asks the ledger which of a replica's spares the events since the last check have outdated,
// and gives them back.
func (k *Keeper) Check(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, replica []byte) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	c := check{asked: time.Now(), outdated: map[uint64]bool{}}
	req := &cretov1.ListCallsRequest{
		Tenant: tenant[:], PageSize: 1000, OutdatedSpares: &cretov1.OutdatedSpares{Replica: replica, FromIndex: k.checkedSize()},
	}
	for first := true; first || req.FromId > 0; first = false {
		page, err := cretov1.NewInferenceServiceClient(conn).ListCalls(ctx, req)
		if err != nil {
			return err
		}
		if first {
			c.logSize, c.ledgerTime = page.GetRead().GetTreeSize(), page.GetRead().GetTimeNs()
		}
		for _, call := range page.GetCalls() {
			c.outdated[call.GetId()] = true
		}
		req.FromId = page.GetNextId()
	}
	k.confirm(c)
	return nil
}

// Suspend gives back all spares, and asks for none until a check succeeds.
func (k *Keeper) Suspend() { k.confirm(check{}) }

// checkedSize returns the index from which the next check must read the log.
func (k *Keeper) checkedSize() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.checked.logSize
}

// confirm applies the result of a check. The zero value makes all spares unusable.
func (k *Keeper) confirm(c check) {
	k.mu.Lock()
	defer k.mu.Unlock()
	// A restore may have replaced the log that had the spares, and the new one cannot list them.
	now := time.Now()
	all := !k.confirmed(now) || c.logSize < k.checked.logSize
	if k.checked = c; !all && len(c.outdated) == 0 {
		return
	}
	k.changes++
	for _, p := range k.pools {
		before := len(p.ready)
		if k.drop(p, true, func(r *Spare, _ int) bool { return all || c.outdated[r.ID] }); len(p.ready) < before {
			p.paused = now.Add(refillPause)
		}
	}
}
