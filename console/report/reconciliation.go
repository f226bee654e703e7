package report

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Reconciliation is a recorded comparison of model calls with a provider's files.
type Reconciliation struct {
	*kind.ReconcileBody
	Index    uint64
	Recorded int64
	By       string
	Gaps     []modelcall.Gap // that overlap its period
}

// lastReconciliation returns nil if there is none, or if the viewer may not read it.
func (r *Reader) lastReconciliation(ctx context.Context) (*Reconciliation, error) {
	for event, err := range modelcall.AcceptedEvents(ctx, r.conn, r.tenant, &cretov1.EventFilter{Kind: kind.CallReconcile}, true) {
		if status.Code(err) == codes.PermissionDenied {
			break
		}
		if err != nil {
			return nil, err
		}
		ev, err := nhi.DecodeEvent(event.Payload)
		if err != nil {
			return nil, err
		}
		body, err := kind.DecodeReconcileBody(ev.Body)
		if err != nil {
			return nil, err
		}
		gaps, err := modelcall.Gaps(ctx, r.conn, r.tenant, body.From, body.To)
		if err != nil {
			return nil, err
		}
		return &Reconciliation{body, event.Leaf.Index, event.Leaf.Time, r.identityName(ctx, event.Leaf.Agent), gaps}, nil
	}
	return nil, nil
}
