package report

import (
	"context"
	"net/url"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// noisyLog serves a log of 10,000 events, which are housekeeping unless their index is a multiple of every.
type noisyLog struct {
	grpc.ClientConnInterface
	every uint64
	calls int
}

func (l *noisyLog) Invoke(_ context.Context, _ string, in, out any, _ ...grpc.CallOption) error {
	l.calls++
	req, res := in.(*cretov1.ListEventsRequest), out.(*cretov1.ListEventsResponse)
	below, err := strconv.ParseUint(req.GetCursor(), 10, 64)
	if err != nil {
		if below = req.GetFilter().GetToIndex(); below == 0 {
			below = 10_000
		}
	}
	for ; below > 0 && len(res.Events) < int(req.GetPageSize()); below-- {
		leaf := verify.Leaf{V: 1, Index: below - 1, Time: 1, Kind: outbox.KindTake, Assurance: verify.AssuranceSelf, ID: [16]byte{1}, Payload: nhi.Digest{1}, Signature: nhi.Digest{1}}
		if leaf.Index%l.every == 0 {
			leaf.Kind = ledger.KindErased
		}
		raw, err := leaf.AppendTo(nil)
		if err != nil {
			return err
		}
		res.Events = append(res.Events, &cretov1.EventView{Index: leaf.Index, Leaf: raw})
	}
	if below > 0 {
		res.NextCursor = strconv.FormatUint(below, 10)
	}
	return nil
}

func TestEventPagesSkipHousekeeping(t *testing.T) {
	for every, want := range map[uint64][]int{80: {50, 50, 25}, 5000: {0, 1, 1}} {
		var sizes []int
		next := 10_000 - every
		for q := (url.Values{}); ; {
			log := &noisyLog{every: every}
			page, err := NewReader(log, nhi.ID{1}).Events(t.Context(), q)
			if err != nil || log.calls > maxListCalls {
				t.Fatalf("got error %v after %d calls, want at most %d calls", err, log.calls, maxListCalls)
			}
			for _, row := range page.Rows {
				if row.Index != next {
					t.Fatalf("got event %d, want %d", row.Index, next)
				}
				next -= every
			}
			if sizes = append(sizes, len(page.Rows)); page.Next == "" {
				break
			}
			q.Set("cursor", page.Next)
		}
		if diff := cmp.Diff(want, sizes); diff != "" {
			t.Errorf("page sizes with one event in %d (-want +got):\n%s", every, diff)
		}
	}
}
