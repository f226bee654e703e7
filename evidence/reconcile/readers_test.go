package reconcile

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/evidence/timeline"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/policy"
	"github.com/creto-systems/creto/oversight/replay"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var logTenant, logAgent = nhi.ID{1}, nhi.ID{2}

// callLog serves the log and the open calls of one agent, as a node does.
type callLog struct {
	grpc.ClientConnInterface
	leaves   []*verify.Leaf
	payloads [][]byte
	open     []*cretov1.OpenCall
}

func (l *callLog) add(name string, outcome verify.OutcomeCode, body any) uint64 {
	index := uint64(len(l.leaves) + 1)
	leaf := &verify.Leaf{
		V: 1, Index: index, Time: midnight.UnixNano() + int64(index), Kind: name, Agent: logAgent, Outcome: verify.Outcome{Code: outcome},
		Payload: nhi.Digest{1},
	}
	payload := canon.MustMarshal(body)
	if name == kind.CallResolved {
		leaf.Cause = &verify.Cause{Kind: verify.CauseEvent, Index: index - 1}
	} else {
		leaf.Assurance, leaf.Token, leaf.ID, leaf.Signature = verify.AssuranceGateway, nhi.Digest{1}, [16]byte{1}, nhi.Digest{1}
		payload = must((&nhi.Event{V: 1, Kind: name, Body: payload}).Encode())
	}
	l.leaves, l.payloads = append(l.leaves, leaf), append(l.payloads, payload)
	return index
}

func (l *callLog) Invoke(_ context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	switch res := reply.(type) {
	case *cretov1.ListEventsResponse:
		req := request.(*cretov1.ListEventsRequest)
		for i, leaf := range l.leaves {
			if selects(req.GetFilter(), leaf) {
				res.Events = append(res.Events, &cretov1.EventView{Index: leaf.Index, Leaf: must(leaf.AppendTo(nil)), Payload: l.payloads[i]})
			}
		}
		if req.GetNewestFirst() {
			slices.Reverse(res.Events)
		}
	case *cretov1.ListCallsResponse:
		from := request.(*cretov1.ListCallsRequest).GetFromId()
		res.Calls = slices.DeleteFunc(slices.Clone(l.open), func(c *cretov1.OpenCall) bool { return c.GetId() < from })
	case *cretov1.GetIdentityResponse:
		res.Identity = &cretov1.Identity{Type: "agent"}
	case *cretov1.GetEventResponse, *cretov1.GetTenantResponse, *cretov1.GetNamesResponse, *cretov1.GetAuthorityResponse:
	default:
		return status.Error(codes.Unimplemented, method)
	}
	return nil
}

func selects(f *cretov1.EventFilter, leaf *verify.Leaf) bool {
	return (f.GetKind() == "" || f.GetKind() == leaf.Kind) &&
		leaf.Index >= f.GetFromIndex() && (f.GetToIndex() == 0 || leaf.Index < f.GetToIndex()) &&
		leaf.Time >= f.GetFromTimeNs() && (f.GetToTimeNs() == 0 || leaf.Time < f.GetToTimeNs())
}

// logWithSpares returns a log with a spare in every state, and the IDs of its calls.
func logWithSpares() (l *callLog, calls []uint64) {
	const accepted = verify.OutcomeAccepted
	l = new(callLog)
	reserve := func(spare uint16, outcome verify.OutcomeCode) uint64 {
		return l.add(kind.CallReserve, outcome, kind.CallReserveBody{
			Deployment: "main", Model: sonnet, DataClass: 1, Book: nhi.Digest{1}, Currency: "USD", Timeout: int64(kind.CallLease), Spare: spare,
		})
	}
	spare := func() uint64 { return reserve(1, accepted) }
	plain, used, byHand, returned := reserve(0, accepted), spare(), spare(), spare()
	plainRunning, unresolved, idle, running := reserve(0, accepted), spare(), spare(), spare()
	reserve(1, verify.OutcomeLimit)

	tokens := map[string]uint64{kind.TokensInput: 100}
	l.add(kind.CallProgress, accepted, kind.CallProgressBody{Calls: []kind.RunningCall{{Call: idle}, {Call: running, RequestID: "req_1"}}})
	l.add(kind.CallSettle, accepted, kind.CallSettleBody{Call: plain, Quantities: tokens})
	l.add(kind.CallSettle, accepted, kind.CallSettleBody{Call: used, Quantities: tokens, Sent: midnight.UnixNano()})
	l.add(kind.CallSettle, accepted, kind.CallSettleBody{Call: returned, Unused: true})
	l.add(kind.CallSettle, accepted, kind.CallSettleBody{Call: unresolved, Unresolved: true})
	l.add(kind.CallResolved, accepted, kind.CallSettleBody{Call: byHand, Quantities: tokens})
	l.open = []*cretov1.OpenCall{
		{Id: plainRunning}, {Id: unresolved, Spare: true, Unresolved: true}, {Id: idle, Spare: true}, {Id: running, Spare: true, RequestId: "req_1"},
	}
	return l, []uint64{plain, used, byHand, plainRunning, unresolved, running}
}

func TestAllReadersCountTheSameCalls(t *testing.T) {
	l, want := logWithSpares()
	ctx, got := t.Context(), map[string][]uint64{}

	period := &kind.ReconcileBody{From: midnight.UnixNano(), To: midnight.Add(time.Hour).UnixNano(), LogSize: 100}
	err := followCalls(clusterEvents(ctx, l, logTenant, period), period, func(c *call) {
		if c.expected() {
			got["reconcile"] = append(got["reconcile"], c.id)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	for r, err := range modelcall.History(ctx, l, logTenant, modelcall.Filter{}, period.To) {
		if err != nil {
			t.Fatal(err)
		}
		got["modelcall"] = append(got["modelcall"], r.Leaf.Index)
	}
	page, err := (&timeline.Reader{Conn: l, Tenant: logTenant}).Page(ctx, timeline.Query{Identity: logAgent})
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range page.Rows {
		got["timeline"] = append(got["timeline"], row.Index)
	}
	for _, reader := range []string{"reconcile", "modelcall", "timeline"} {
		if diff := cmp.Diff(want, slices.Sorted(slices.Values(got[reader]))); diff != "" {
			t.Errorf("calls of %s (-want +got):\n%s", reader, diff)
		}
	}

	// A replay reports only numbers. The second period ends before the gateway's first report.
	for _, to := range []int64{0, l.leaves[slices.IndexFunc(l.leaves, func(leaf *verify.Leaf) bool { return leaf.Kind == kind.CallProgress })].Time} {
		report, err := replay.FromCluster(ctx, policy.Cluster{Conn: l, Tenant: logTenant}, replay.Options{To: to})
		if err != nil {
			t.Fatal(err)
		}
		if report.Total != len(want) {
			t.Errorf("got %d calls in a replay until %d, want %d", report.Total, to, len(want))
		}
	}
}

// Each spare is settled 201 events after its grant, and so never in the same window of a sample.
func TestReplaySampleCoversThePeriod(t *testing.T) {
	l := new(callLog)
	var open []uint64
	for len(l.leaves) < 5000 {
		open = append(open, l.add(kind.CallReserve, verify.OutcomeAccepted, kind.CallReserveBody{
			Deployment: "main", Model: sonnet, DataClass: 1, Book: nhi.Digest{1}, Currency: "USD", Timeout: int64(kind.CallLease), Spare: 1,
		}))
		if len(open) > 100 {
			l.add(kind.CallSettle, verify.OutcomeAccepted, kind.CallSettleBody{Call: open[0], Sent: 1})
			open = open[1:]
		}
	}
	for _, tc := range []struct {
		sample  uint64
		calls   int
		percent float64
	}{{500, 245, 10}, {5000, 2450, 0}} {
		r := must(replay.FromCluster(t.Context(), policy.Cluster{Conn: l, Tenant: logTenant}, replay.Options{Sample: tc.sample}))
		if r.Total != tc.calls || r.SamplePercent != tc.percent || r.Through.UnixNano() < l.leaves[4700].Time {
			t.Errorf("got %d calls until %v in %v%% of the events, want %+v until the end", r.Total, r.Through, r.SamplePercent, tc)
		}
	}
}
