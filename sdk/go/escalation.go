package creto

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// kindDeliveryReport is outbox.KindSent. Importing that package would link the ledger's store.
const kindDeliveryReport = "outbox.sent"

// EarlyEscalation is a step that ended before its timeout because no channel delivered its
// notification.
type EarlyEscalation struct {
	Chain  string
	Step   int    // the step that ended, from 1
	Time   int64  // Unix nanoseconds
	Report uint64 // index of the outbox.sent event that recorded the failure
}

// undelivered is an escalation leaf whose cause is a delivery report.
type undelivered struct {
	body   nhi.Digest // of the escalation's kind.Resolution
	report *verify.Leaf
}

// checkDeadlines recomputes the deadline of each chain's current step. It reads the log only if
// the timeouts do not explain a deadline.
func (c *approvalChecker) checkDeadlines(ctx context.Context, q *Question) error {
	if len(q.Detail.GetRestores()) > 0 {
		// The deadlines restarted at a time that only the restore's payload has. Inventing a restore
		// gains a server nothing, because the ledger refuses a vote for the resulting revision.
		return nil
	}
	var causes []undelivered
	loaded := false
	for i, shown := range q.Approval.GetChainStatus() {
		chain, step := &q.Statement.Chains[i], int(shown.GetStep())
		scheduled, _ := q.followChain(chain, step, nil)
		if shown.GetDeadlineNs() == scheduled {
			continue
		}
		if shown.GetDeadlineNs() > scheduled || shown.GetDeadlineNs() <= q.Statement.Created+chain.Steps[step].Timeout {
			return differs(q.Statement.Request, "deadline", nil)
		}
		if !loaded {
			var err error
			causes, err = c.readUndelivered(ctx, q)
			switch status.Code(err) {
			case codes.OK:
			case codes.PermissionDenied, codes.OutOfRange: // not the caller's event, or pruned
				q.EscalationsUnchecked = true
			default:
				return err
			}
			loaded = true
		}
		deadline, early := q.followChain(chain, step, causes)
		if deadline != shown.GetDeadlineNs() && !q.EscalationsUnchecked {
			return differs(q.Statement.Request, "deadline", errors.New("a step ended early, but the log has no failed notification that explains it"))
		}
		q.EarlyEscalations = append(q.EarlyEscalations, early...)
	}
	return nil
}

// followChain returns the deadline of a step, given the escalations that delivery reports caused.
func (q *Question) followChain(c *kind.Chain, step int, causes []undelivered) (deadline int64, early []EarlyEscalation) {
	deadline = q.Statement.Created
	for s, ok := c.Feasible(0); ok && s <= step; {
		start := deadline
		deadline += c.Steps[s].Timeout
		next, more := c.Feasible(s + 1)
		i := slices.IndexFunc(causes, func(u undelivered) bool {
			body := kind.Resolution{
				Request: q.Statement.Request, ActionDigest: q.ActionDigest, State: kind.StatePending,
				Chain: c.Name, Step: uint64(next + 1), Time: u.report.Time,
			}
			return start < body.Time && body.Time < deadline && nhi.PayloadDigest(canon.MustMarshal(body)) == u.body
		})
		if more && next <= step && i >= 0 {
			deadline = causes[i].report.Time
			early = append(early, EarlyEscalation{Chain: c.Name, Step: s + 1, Time: deadline, Report: causes[i].report.Index})
		}
		s, ok = next, more
	}
	return deadline, early
}

// readUndelivered returns the request's escalations that a delivery report caused. It needs only
// leaves, because the approver role cannot read payloads.
func (c *approvalChecker) readUndelivered(ctx context.Context, q *Question) (found []undelivered, err error) {
	request, events := q.Statement.Request, cretov1.NewEventServiceClient(c.conn)
	ref := binary.BigEndian.AppendUint64(nil, request)
	req := &cretov1.ListEventsRequest{Tenant: c.tenant[:], PageSize: 1000, Filter: &cretov1.EventFilter{
		Kind: kind.Escalated, Agent: q.Event.Agent[:], FromIndex: request + 1, ToTimeNs: q.Statement.End + int64(kind.MinTimeout),
	}}
	for v, err := range paging.Items(ctx, events.ListEvents, req, (*cretov1.ListEventsResponse).GetEvents) {
		if err != nil {
			return nil, fmt.Errorf("list the escalations of request %d: %w", request, err)
		}
		leaf, err := verify.DecodeLeaf(v.GetLeaf())
		if err != nil {
			return nil, differs(request, "escalation", err)
		}
		if leaf.Kind != kind.Escalated || leaf.Cause == nil || leaf.Cause.Kind != verify.CauseEvent || !slices.Equal(leaf.Cause.Ref, ref) {
			continue
		}
		resp, err := events.GetEvent(ctx, &cretov1.GetEventRequest{Tenant: c.tenant[:], Index: leaf.Cause.Index, WithoutSignature: true})
		if err != nil {
			return nil, fmt.Errorf("read event %d, which escalated request %d: %w", leaf.Cause.Index, request, err)
		}
		cause, err := verify.DecodeLeaf(resp.GetEvent().GetLeaf())
		if err != nil {
			return nil, differs(request, "escalation", err)
		}
		if cause.Index == leaf.Cause.Index && cause.Kind == kindDeliveryReport && cause.Outcome.Code.Accepted() {
			found = append(found, undelivered{body: leaf.Payload, report: cause})
		}
	}
	return found, nil
}
