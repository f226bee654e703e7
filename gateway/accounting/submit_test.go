package accounting

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestRefusedWritesStallUntilTheLedgerRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const patience = 5 * time.Second
		b := &batcher{failed: func(error) {}}
		var decide atomic.Int64 // events that the ledger accepts next
		send := func(_ context.Context, batch []*submission) ([]*submission, error) {
			return batch[decide.Swap(0):], status.Error(codes.ResourceExhausted, "disk is nearly full")
		}
		want := func(when string, after time.Duration, stalled bool) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if got := b.stalled(patience); got != stalled {
				t.Errorf("%s: got stalled %t, want %t", when, got, stalled)
			}
		}
		want("idle", time.Minute, false)
		go b.deliver(t.Context(), make([]*submission, 2), send)
		want("during a short outage", patience-time.Second, false)
		want("during a long outage", 2*time.Second, true)
		decide.Store(1)
		want("after one decision", time.Second, false)
		want("refused again", patience, true)
		decide.Store(1)
		want("recovered without new events", time.Second, false)
		want("idle again", time.Minute, false)
	})
}
