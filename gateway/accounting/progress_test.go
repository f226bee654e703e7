package accounting

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/gateway/retryid"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

var gatewayID = nhi.ID{9}

// recordingLedger accepts every event. Tests read it after synctest.Wait.
type recordingLedger struct {
	grpc.ClientConnInterface
	mu       sync.Mutex
	down     bool
	refuse   bool       // every event exceeds a quota
	ids      [][16]byte // of the reservations
	open     []*cretov1.OpenCall
	reserved []*kind.CallReserveBody
	progress []*kind.CallProgressBody
	settled  []*kind.CallSettleBody
}

func (l *recordingLedger) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	reply.(*cretov1.ListCallsResponse).Calls = l.open
	return nil
}

func (l *recordingLedger) Submit(_ context.Context, req *cretov1.SubmitRequest) (results []*creto.Result, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.down {
		return nil, errors.New("no quorum")
	}
	for _, payload := range req.GetEnvelopes()[0].GetPayloads() {
		switch ev := must(nhi.DecodeEvent(payload)); ev.Kind {
		case kind.CallReserve:
			b := must(kind.DecodeCallReserveBody(ev.Body))
			l.reserved = append(l.reserved, b)
			l.ids = append(l.ids, ev.ID)
			l.open = append(l.open, &cretov1.OpenCall{Id: uint64(len(l.reserved)), Replica: b.Replica[:], Gateway: gatewayID[:]})
		case kind.CallProgress:
			l.progress = append(l.progress, must(kind.DecodeCallProgressBody(ev.Body)))
		default:
			l.settled = append(l.settled, must(kind.DecodeCallSettleBody(ev.Body)))
		}
		result := &creto.Result{State: creto.StateSequenced, Index: uint64(len(l.reserved))}
		if l.refuse {
			result.Outcome = verify.OutcomeQuotaExhausted
		}
		results = append(results, result)
	}
	return results, nil
}

func (l *recordingLedger) setDown(down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down = down
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// start runs a client. kill ends it without settling anything.
func (l *recordingLedger) start(t *testing.T, dir string) (c *Client, kill func()) {
	log := slog.New(slog.DiscardHandler)
	spool := must(OpenSpool(dir, log))
	c = New(Config{
		Conn: l, ID: gatewayID, Key: must(nhi.GenerateKey(rand.Reader)), Spool: spool, Timeout: time.Second,
		Log: log, Warn: func(error) {},
	})
	if err := c.Recover(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx) })
	kill = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		_ = spool.Close()
	})
	t.Cleanup(kill)
	return c, kill
}

// stream reserves a call and notes its request ID and input.
func stream(t *testing.T, c *Client) kind.RunningCall {
	id := must(c.Reserve(t.Context(), Caller{}, &kind.CallReserveBody{
		Deployment: "d", Model: "m", DataClass: kind.DataInternal, Book: nhi.Digest{1}, Currency: "USD", Timeout: int64(10 * time.Minute),
	}, new(Attempts))).Index
	known := kind.RunningCall{Call: id, RequestID: "req"}
	c.Note(known)
	known.Reported, known.HoldCost = map[string]uint64{kind.TokensInput: 7}, 40
	c.Note(known)
	return known
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestOnlyLongCallsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := new(recordingLedger)
		c, _ := l.start(t, t.TempDir())
		wantEvents := func(when string, want int) {
			t.Helper()
			if len(l.progress) != want {
				t.Fatalf("%s: got %d progress events, want %d", when, len(l.progress), want)
			}
		}
		for range 5 {
			short := stream(t, c)
			pass(4 * time.Second)
			c.Settle(Settlement{Body: &kind.CallSettleBody{Call: short.Call}})
		}
		pass(time.Minute)
		wantEvents("short calls", 0)

		first, second := stream(t, c), stream(t, c)
		pass(30 * time.Second)
		wantEvents("after 30 s", 3)
		if diff := cmp.Diff([][]kind.RunningCall{{first, second}, {{Call: first.Call}, {Call: second.Call}}},
			[][]kind.RunningCall{l.progress[0].Calls, l.progress[1].Calls}); diff != "" || !l.reserved[0].Leased() {
			t.Errorf("leased %t; reports (-want +got):\n%s", l.reserved[0].Leased(), diff)
		}

		l.setDown(true)
		pass(time.Minute)
		l.setDown(false)
		pass(2 * time.Second)
		wantEvents("after an outage", 5) // the delayed one and a current one

		c.Settle(Settlement{Body: &kind.CallSettleBody{Call: first.Call, Unresolved: true}})
		pass(10 * time.Minute)
		if got := l.settled[len(l.settled)-1]; got.RequestID != "req" || got.Reported[kind.TokensInput] != 7 || got.HoldCost != 0 {
			t.Errorf("got %+v, want the request ID, the input and an unchanged hold", got)
		}
		sent := len(l.progress)
		pass(time.Minute)
		wantEvents("after the second call's timeout", sent)
	})
}

func TestManyCallsAreReportedInParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := new(recordingLedger)
		c, _ := l.start(t, t.TempDir())
		for id := range uint64(kind.MaxRunningCalls + 1) {
			c.running.start(id+1, time.Now(), time.Hour)
		}
		if pass(renewAfter); len(l.progress) != 2 || len(l.progress[0].Calls)+len(l.progress[1].Calls) != kind.MaxRunningCalls+1 {
			t.Errorf("got %d events, want all calls in 2", len(l.progress))
		}
	})
}

func TestRestartReportsWhatTheSpoolKnows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, dir := new(recordingLedger), t.TempDir()
		c, kill := l.start(t, dir)
		known := stream(t, c)
		pass(time.Minute)
		kill()
		_, kill = l.start(t, dir)
		pass(time.Second)
		kill()
		if diff := cmp.Diff([]*kind.CallSettleBody{known.Unresolved("the gateway stopped during the call")}, l.settled); diff != "" {
			t.Errorf("settlements (-want +got):\n%s", diff)
		}
		spool := must(OpenSpool(dir, c.config.Log))
		defer spool.Close()
		if len(spool.left) > 0 {
			t.Errorf("got %d records in the spool, want none", len(spool.left))
		}
	})
}

func TestAdoptTakesOnlyAbandonedCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := new(recordingLedger)
		c, _ := l.start(t, t.TempDir())
		abandoned := int64(kind.CallAbandoned)
		known := kind.RunningCall{Call: 5, Reserved: 1, RequestID: "req", Reported: map[string]uint64{kind.TokensInput: 7}, HoldCost: 40}
		calls := []*cretov1.OpenCall{
			{Id: stream(t, c).Call, Gateway: gatewayID[:], SilentNs: abandoned},
			{Id: 2, Gateway: gatewayID[:]},
			{Id: 3, Gateway: gatewayID[:], SilentNs: abandoned - 1},
			{Id: 4, Gateway: make([]byte, len(gatewayID)), SilentNs: abandoned},
			{Id: 5, Gateway: gatewayID[:], SilentNs: abandoned, ReservedNs: 1, RequestId: "req", Reported: known.Reported, HoldCost: 40, Reason: "silent"},
		}
		c.Adopt(calls)
		c.Adopt(calls)
		pass(time.Second)
		if diff := cmp.Diff([]*kind.CallSettleBody{known.Unresolved("silent")}, l.settled); diff != "" {
			t.Errorf("settlements (-want +got):\n%s", diff)
		}
	})
}

func TestOnlyARetryDerivesItsID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := new(recordingLedger)
		c, _ := l.start(t, t.TempDir())
		var attempts Attempts
		for _, refuse := range []bool{true, true, false, false} {
			l.mu.Lock()
			l.refuse = refuse
			l.mu.Unlock()
			must(c.Reserve(t.Context(), Caller{}, &kind.CallReserveBody{
				Deployment: "d", Model: "m", DataClass: kind.DataInternal, Book: nhi.Digest{1}, Currency: "USD", Timeout: int64(time.Minute),
			}, &attempts))
		}
		for i, want := range []bool{true, true, false} {
			if got := l.ids[i+1] == retryid.Next(l.ids[i]); got != want || l.ids[i+1] == l.ids[i] {
				t.Errorf("reservation %d: got ID %x after %x, want a new one (derived: %t)", i+1, l.ids[i+1], l.ids[i], want)
			}
		}
	})
}
