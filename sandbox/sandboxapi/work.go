package sandboxapi

import (
	"context"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/runapi"
	"github.com/creto-systems/creto/sandbox/workstore"
)

// WatchRun relays the call. It fails if the servers could not keep the run's work.
func (s *Service) WatchRun(ctx context.Context, req *cretov1.WatchRunRequest) (*cretov1.WatchRunResponse, error) {
	resp, err := relay(ctx, s, "WatchRun", req, new(cretov1.WatchRunResponse))
	if err == nil && resp.GetDone() {
		_, err = s.workKey(ctx, nhi.ID(req.GetTenant()), req.GetClaim(), func(*sandbox.Info) bool { return true })
	}
	return resp, err
}

// WriteRunWork takes work from the node of a run, also after the run's end and without a leader.
func (s *Service) WriteRunWork(ctx context.Context, req *cretov1.WriteRunWorkRequest) (*cretov1.WriteRunWorkResponse, error) {
	node, ok := s.cfg.Peer(ctx)
	if !ok {
		return nil, errNotNode
	}
	key, err := s.workKey(ctx, nhi.ID(req.GetTenant()), req.GetClaim(), func(run *sandbox.Info) bool { return run.Node == node })
	if err != nil {
		return nil, err
	}
	return new(cretov1.WriteRunWorkResponse), s.cfg.Work.Write(key, req)
}

func (s *Service) workKey(ctx context.Context, tenant nhi.ID, claim uint64, admits func(*sandbox.Info) bool) (key *workstore.Key, err error) {
	for _, consistency := range []cretov1.Consistency{stale, current} {
		err = approvalapi.New(s.cfg.Approvals).Read(ctx, tenant, consistency, func(state *approvalapi.State) (err error) {
			run, ok := sandbox.Get(state.View, claim)
			if !ok || run.Session == nil || !run.Session.Run || run.Session.Receipt == 0 || !admits(run) {
				return errNoSandbox(claim)
			}
			key, err = runapi.WorkKey(state, claim)
			return err
		})
		if err == nil {
			break
		}
	}
	return key, err
}
