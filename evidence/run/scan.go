//go:build !js

package run

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	approvalkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	pollInterval = 100 * time.Millisecond
	// lateReports is how long after a run's end its reports and denials are searched.
	lateReports = 5 * time.Minute

	// These limits keep a program from making its file too large with refusals or large arguments.
	maxRefusals  = 2000
	maxArguments = 64 << 20 // bytes in total; pushes, commands and deliveries always keep theirs
)

// scanner finds a run's leaves among those of its agent.
type scanner struct {
	conn    grpc.ClientConnInterface
	tenant  nhi.ID
	sandbox *cretov1.Sandbox

	record    *record
	events    []*event
	end       *event // the closing leaf, or nil
	counts    kind.RunCounts
	next      uint64 // the index after the last leaf that was read
	omitted   uint64 // refusals
	arguments int    // bytes
}

// ReadActivity returns what a run has done so far, without proofs or votes. The sandbox must come
// from GetSandbox.
func ReadActivity(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, sandbox *cretov1.Sandbox) (*Activity, error) {
	s := &scanner{conn: conn, tenant: tenant, sandbox: sandbox}
	if err := s.scan(ctx, 0); err != nil {
		return nil, err
	}
	a := s.record.activity()
	a.OmittedRefusals = s.omitted
	return &a, nil
}

// scan reads the run's leaves. It waits for the settlements of calls that are still running.
func (s *scanner) scan(ctx context.Context, wait time.Duration) error {
	session := s.sandbox.GetSession()
	tokens := make([]nhi.Digest, len(session.GetRun().GetTokenDigests()))
	for i, digest := range session.GetRun().GetTokenDigests() {
		copy(tokens[i][:], digest)
	}
	s.record, s.next = newRecord(tokens), s.sandbox.GetClaim()
	if session.GetEndedNs() == 0 {
		return s.scanRunning(ctx)
	}
	for deadline := time.Now().Add(wait); ; {
		err := s.read(ctx, &cretov1.EventFilter{FromIndex: s.next, ToTimeNs: session.GetEndedNs() + int64(lateReports)})
		if err != nil {
			return err
		}
		if !s.anyCall(func(c *call) bool { return c.end == nil }) || !time.Now().Before(deadline) {
			break
		}
		if err := ctxtime.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
	if s.end == nil {
		return fmt.Errorf("%w: its closing leaf is missing", ErrIncomplete)
	}
	if err := s.record.checkCounts(s.counts); err != nil {
		return fmt.Errorf("%w: %w", ErrIncomplete, err)
	}
	// A call can be settled or resolved at any later time.
	from := s.next
	for _, name := range []string{meterkind.CallSettle, meterkind.CallResolved} {
		if !s.anyCall((*call).open) {
			break
		}
		if err := s.read(ctx, &cretov1.EventFilter{Kind: name, FromIndex: from}); err != nil {
			return err
		}
	}
	return nil
}

// scanRunning reads a run that may have done more since it was counted.
func (s *scanner) scanRunning(ctx context.Context) error {
	if err := s.read(ctx, &cretov1.EventFilter{FromIndex: s.next}); err != nil {
		return err
	}
	got, counted := s.record.counts, s.sandbox.GetSession().GetRun()
	if got.Calls < counted.GetModelCalls() || got.Requests < counted.GetRequests() || got.Claims < counted.GetClaims() {
		return ErrIncomplete
	}
	return nil
}

func (s *scanner) anyCall(match func(*call) bool) bool {
	for _, c := range s.record.calls {
		if match(c) {
			return true
		}
	}
	return false
}

func (s *scanner) read(ctx context.Context, filter *cretov1.EventFilter) error {
	filter.Agent = s.sandbox.GetAgent()
	req := &cretov1.ListEventsRequest{
		Tenant: s.tenant[:], Filter: filter, PageSize: 500, WithPayload: true, WithoutSignatures: true, WithAddenda: true,
		Consistency: cretov1.Consistency_CONSISTENCY_LINEARIZABLE,
	}
	list := cretov1.NewEventServiceClient(s.conn).ListEvents
	for view, err := range paging.Items(ctx, list, req, (*cretov1.ListEventsResponse).GetEvents) {
		if err != nil {
			return err
		}
		s.next = view.GetIndex() + 1
		if len(view.GetPayload()) == 0 { // pruned; the counts show whether it is needed
			continue
		}
		if err := s.add(view); err != nil && !errors.Is(err, errForeign) {
			return fmt.Errorf("read leaf %d: %w", view.GetIndex(), err)
		}
	}
	return nil
}

func (s *scanner) add(view *cretov1.EventView) error {
	e, err := decodeView(view)
	if err != nil {
		return err
	}
	var end kind.RunEndBody
	if e.Kind == kind.RunEnd && canon.Unmarshal(e.Body, &end) == nil && end.Claim == s.sandbox.GetClaim() {
		s.end, s.counts = e, end.Counts
		return nil
	}
	if s.arguments > maxArguments {
		if a, err := readAction(e); err == nil && a.Operation != kind.ActionPush && a.Operation != kind.ActionCommand && deliveryLabels[a.Operation] == "" {
			e.addenda, e.Arguments, e.Masked = nil, nil, nil
		}
	}
	if err := s.record.add(e); err != nil {
		return err
	}
	if len(s.record.denials) > maxRefusals {
		s.record.denials = s.record.denials[:maxRefusals]
		s.omitted++
		return nil
	}
	if s.arguments += len(e.Masked); e.Arguments != nil {
		s.arguments += len(e.Arguments.Data)
	}
	s.events = append(s.events, e)
	return nil
}

func decodeView(view *cretov1.EventView) (*event, error) {
	leaf, err := verify.DecodeLeaf(view.GetLeaf())
	if err != nil {
		return nil, err
	}
	e := &event{Leaf: leaf, Entry: Entry{Detail: view.GetDetail()}}
	if leaf.Assurance == verify.AssuranceSystem {
		e.Body, e.body = view.GetPayload(), view.GetPayload()
		return e, nil
	}
	signed, err := nhi.DecodeEvent(view.GetPayload())
	if err != nil {
		return nil, err
	}
	e.body = signed.Body
	if b, err := approvalkind.DecodeRequestBody(e.body); err == nil && e.Kind == approvalkind.Request {
		e.Masked = container.MaskedCopy(view, b.Action.Arguments)
	}
	for _, a := range view.GetAddenda() {
		addendum := nhi.Addendum{Data: a.GetData()}
		copy(addendum.Salt[:], a.GetSalt())
		e.addenda = append(e.addenda, addendum)
	}
	return e, nil
}
