package messageapi

import (
	"context"
	"fmt"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// acceptAll stands in for the messaging rules, because the watcher reads only leaves.
type acceptAll struct{ ledger.Handler }

func (acceptAll) Name() string           { return "messaging" }
func (acceptAll) Tables() []ledger.Table { return nil }

func (acceptAll) Decide(ledger.View, *ledger.Event, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

type fixture struct {
	*ledgertest.Fixture
	*watcher
	sender *ledgertest.Identity
}

func newFixture(t testing.TB) *fixture {
	f := ledgertest.New(t, ledger.Kind{Name: kind.Send, Handler: acceptAll{}})
	return &fixture{f, newWatcher(f.Log), f.Register("sender", registry.Service)}
}

func (f *fixture) send(to nhi.ID) {
	f.Accepted(f.Submit(f.Event(f.sender, kind.Send, kind.SendBody{To: to, Sequence: 1, Size: 1, TTL: 1}))...)
}

func (f *fixture) head() (slot uint32, size uint64) {
	f.WithView(f.Tenant, func(v ledger.View) { slot, size = v.Tenant().Slot, v.NextIndex() })
	return slot, size
}

func TestWatcherWakesOnlyRecipients(t *testing.T) {
	f, a, b, c := newFixture(t), nhi.ID{1}, nhi.ID{2}, nhi.ID{3}
	slot, start := f.head()
	f.send(a) // between a fetch's read and its subscription
	wakeA, cancelA := f.subscribe(slot, a, start)
	wakeB, cancelB := f.subscribe(slot, b, start)
	want := func(when string, wantA, wantB int) {
		t.Helper()
		f.scanAll(f.scans())
		if len(wakeA) != wantA || len(wakeB) != wantB {
			t.Fatalf("%s: woke %d and %d, want %d and %d", when, len(wakeA), len(wakeB), wantA, wantB)
		}
		if wantA > 0 {
			<-wakeA
		}
	}
	want("a message for the first", 1, 0)
	want("nothing new", 0, 0)
	f.send(c)
	want("a message for neither", 0, 0)

	late, cancelLate := f.subscribe(slot, c, start)
	if len(late) != 1 {
		t.Error("a fetch that read before the last scan was not woken")
	}
	cancelLate()

	for range 2*leavesPerFetch + 1 {
		f.send(c)
	}
	want("more leaves than are worth scanning", 1, 1)

	cancelA()
	cancelB()
	if len(f.tenants) != 0 {
		t.Errorf("got %d watched tenants, want none", len(f.tenants))
	}
}

func (f *fixture) Snapshot(_ context.Context, id nhi.ID, _ cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error {
	snap, err := f.Log.Read()
	if err != nil {
		return err
	}
	defer snap.Close()
	tenant, err := snap.Tenant(id)
	if err != nil {
		return err
	}
	return fn(snap, tenant, nil)
}

// BenchmarkWatcher measures the watcher's work for a command with one message.
func BenchmarkWatcher(b *testing.B) {
	for _, idle := range []int{1, 1000} {
		b.Run(fmt.Sprint("idle=", idle), func(b *testing.B) {
			f := newFixture(b)
			slot, start := f.head()
			for i := range idle {
				f.subscribe(slot, ledgertest.ID(fmt.Sprint(i)), start)
			}
			f.send(nhi.ID{1})
			for b.Loop() {
				f.tenants[slot].next = start
				f.scanAll(f.scans())
			}
		})
	}
}
