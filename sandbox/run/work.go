package run

import (
	"context"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// saveWait is longer than a node takes to save the work of a run that has ended.
const saveWait = 150 * time.Second

// watchWork has the node save the work from now on. The program must not start without that.
func (r *run) watchWork(ctx context.Context, s *creto.Sandbox) error {
	req := &cretov1.WatchRunRequest{Tenant: r.tenant[:], Claim: s.ID(), Directory: r.Options.Dir}
	_, err := pollNode(ctx, func() (*cretov1.WatchRunResponse, error) {
		return cretov1.NewRunDeliveryServiceClient(r.Client).WatchRun(ctx, req)
	})
	return err
}

// awaitEnd returns the record of a killed run once its node has saved the work, or nil.
func (r *run) awaitEnd(ctx context.Context) *cretov1.Run {
	for deadline := time.Now().Add(saveWait); ; {
		probe, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTime*3)
		run, err := r.Caller.ReadRun(probe, r.ID)
		cancel()
		if err == nil && hasEnded(run) {
			return run
		}
		if err != nil || time.Now().After(deadline) || ctxtime.Sleep(ctx, time.Second) != nil {
			return nil
		}
	}
}
