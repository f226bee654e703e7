package server

import (
	"context"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// checkpointHost implements notify.CheckpointSource.
type checkpointHost struct{ s *Server }

func (h checkpointHost) Now() int64 { return h.s.now() }

func (h checkpointHost) Commit(ctx context.Context, tenant nhi.ID, kind string, body []byte) error {
	r, err := h.s.submitAsNode(ctx, tenant, kind, body, nil)
	if err != nil {
		return err
	}
	return approvalapi.ResultError(r)
}

// Published waits until the checkpoints cover all that the tenant's log has now.
func (h checkpointHost) Published(ctx context.Context, tenant nhi.ID) (spine, log []byte, err error) {
	service := &ledgerService{s: h.s}
	if err := service.awaitHead(ctx, tenant); err != nil {
		return nil, nil, err
	}
	heads, err := service.GetHeads(ctx, &cretov1.GetHeadsRequest{Tenant: tenant[:]})
	if err == nil && len(heads.GetTenantCheckpoint()) == 0 {
		err = errNotPublished
	}
	return heads.GetSpineCheckpoint(), heads.GetTenantCheckpoint(), err
}
