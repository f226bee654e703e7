package ledger

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/internal/cursor"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// includedKinds has the kinds that record the same usage as another, so that a sum needs both.
var includedKinds = map[string]string{kind.Usage: kind.ExternalUsage, kind.CallSettle: kind.CallResolved}

// parseKinds returns the kinds that --kind selects. It refuses an unknown one, because the cursor
// would pass the events that were meant.
func parseKinds(list string) (selected []string, _ error) {
	for _, name := range splitList(list) {
		if !slices.Contains(kinds.Names(), name) {
			return nil, exit.UsageError(fmt.Errorf("--kind: unknown event kind %q", name), "`creto event list` shows the kinds of your events")
		}
		selected = append(selected, name)
		if other, ok := includedKinds[name]; ok {
			selected = append(selected, other)
		}
	}
	return selected, nil
}

// position is where a destination's cursor stands.
type position interface {
	Next() uint64
	Last() (cursor.Mark, bool)
}

func markOf(p *cretov1.EventView) cursor.Mark {
	return cursor.Mark{Index: p.GetIndex(), UID: cmdenv.HexOf(p.GetLeafHash())}
}

// follow passes the selected events from a position on to add, until ctx ends. If the caller may not
// read payloads, it warns with the consequence and continues without them.
func (o *forwardOptions) follow(ctx context.Context, env *cmdenv.Env, cl grpc.ClientConnInterface, tenant nhi.ID, at position, consequence string,
	add func(p *cretov1.EventView, e eventView, withPayload bool) error,
) error {
	req := &cretov1.TailEventsRequest{Tenant: tenant[:], Filter: &cretov1.EventFilter{FromIndex: at.Next()}, WithPayload: true, WithoutSignatures: true}
	if len(o.kinds) == 1 { // the server filters by one kind at most
		req.Filter.Kind = o.kinds[0]
	}
	last, hasLast := at.Last()
	put := func(p *cretov1.EventView, e eventView) error {
		if len(o.kinds) == 0 || slices.Contains(o.kinds, e.Kind) {
			if err := add(p, e, req.WithPayload); err != nil {
				return err
			}
		}
		last, hasLast = markOf(p), true
		return nil
	}
	return env.RetryStream(ctx, req.Filter.GetFromIndex, func() error {
		if hasLast { // an outage can end with a restore
			if err := checkSameHistory(ctx, cl, tenant, last, o.kafka.Cursor); err != nil {
				return err
			}
		}
		err := followViews(ctx, cl, req, put)
		if req.WithPayload && status.Code(err) == codes.PermissionDenied {
			env.Infof("warning: without the permission event.payload, %s", consequence)
			req.WithPayload = false
			return followViews(ctx, cl, req, put)
		}
		return err
	})
}

// checkSameHistory fails if the log no longer has the last event that was read at its index.
func checkSameHistory(ctx context.Context, cl grpc.ClientConnInterface, tenant nhi.ID, last cursor.Mark, path string) error {
	resp, err := cretov1.NewEventServiceClient(cl).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant[:], Index: last.Index, WithoutSignature: true})
	switch code := status.Code(err); {
	case code == codes.OutOfRange: // pruned
		return nil
	case code == codes.NotFound, err == nil && markOf(resp.GetEvent()) != last:
		return &exit.Failure{
			Code: exit.Consistency, Err: fmt.Errorf("event %d in the log is not the one that the forwarder with cursor %s has read", last.Index, path),
			Hints: []string{`if the cluster was restored from a backup, lower "next" in the cursor to the log's size at that backup, or to 0`},
		}
	}
	return err
}
