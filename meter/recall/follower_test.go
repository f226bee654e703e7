package recall

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
)

// More leases than one look finds or examines are recalled all the same, each once.
func TestEveryLeaseOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := meter.New()
		l := ledgertest.NewWith(t, ledgertest.Options{Kinds: m.Kinds(), Level: 2})
		var leases []uint64
		for len(leases) <= maxExamined {
			batch := make([]ledgertest.Signed, 256)
			for i := range batch {
				batch[i] = l.Event(l.Authority, kind.Reserve, kind.ReserveBody{Meter: "tok", Want: 1})
				batch[i].Event.Account = l.Tenant
			}
			for _, r := range l.SubmitBatch(batch...) {
				leases = append(leases, l.Accepted(r).Index)
			}
		}
		hub := NewHub(m)
		f := hub.Follow(Holder{Tenant: l.Tenant, ID: l.Authority.ID, From: leases[1]})
		want := func(want []uint64) {
			t.Helper()
			var got []uint64
			for {
				snap := l.Read()
				recalls, more, err := f.Look(snap)
				if err = errors.Join(err, snap.Close()); err != nil || len(recalls) > maxExamined {
					t.Fatalf("got %d recalls in one look (%v)", len(recalls), err)
				}
				for _, r := range recalls {
					got = append(got, r.Lease)
				}
				if !more {
					break
				}
				time.Sleep(readEvery)
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("got %d recalls, want %d, of other leases", len(got), len(want))
			}
		}
		want(nil)
		l.Accepted(l.Submit(l.Event(l.Authority, kind.WriteOff, kind.CloseBody{Lease: leases[1]}))...)
		want(leases[1:2])
		l.Accepted(l.Submit(l.Event(l.Authority, kind.Set, kind.QuotaBody{Account: l.Tenant, Meter: "tok", Period: kind.Total, Mode: kind.Block}))...)
		want(leases[2:])
		if f.Close(); len(hub.feeds) != 0 {
			t.Error("a feed outlives its followers")
		}
	})
}
