package enforce

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
)

func TestAllowChargesAllOrNoneAndAllocatesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := new(settled)
		e, err := New(Config{Ledger: l, Authorities: l})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go e.Run(ctx)
		a := &Action{Operation: "chat", Account: nhi.ID{1}, Charges: []Charge{{"in", 2}, {"out", 3}}}
		if n := testing.AllocsPerRun(999, func() { err = e.Allow(ctx, a) }); n != 0 || err != nil {
			t.Errorf("got %v allocations (%v), want none", n, err)
		}
		a.Charges[1].N = kind.MaxAmount + 1
		if e.Allow(ctx, a) == nil {
			t.Error("more was allowed than a lease can have")
		}
		for meter, want := range map[string]uint64{"in": 2000, "out": 3000} {
			if l := e.Budget(a.Account, meter).pool.lease.Load(); l.taken.Load() != want || l.sum() != want {
				t.Errorf("%s: got %d taken and %d spent, want %d", meter, l.taken.Load(), l.sum(), want)
			}
		}
	})
}

// counting counts the questions about accounts.
type counting struct {
	settled
	asked int
}

func (c *counting) Above(ctx context.Context, account nhi.ID) ([]nhi.ID, error) {
	c.asked++
	return c.settled.Above(ctx, account)
}

// A new action at a known account is decided without the ledger, which may be electing a leader. An account moves only with a new epoch.
func TestAccountsAreAskedForOnceAnEpoch(t *testing.T) {
	l := new(counting)
	e, err := New(Config{Ledger: l, Authorities: l})
	if err != nil {
		t.Fatal(err)
	}
	for epoch := range 2 {
		j, err := compile(&Authority{Epochs: authz.Epochs{Entities: uint64(epoch)}, Policy: authz.DefaultBundle()}, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range []Action{{Operation: "read", Account: nhi.ID{1}}, {Operation: "write", Account: nhi.ID{1}}, {Operation: "read", Account: nhi.ID{2}}} {
			if _, err := e.decideAction(t.Context(), j, &a); err != nil {
				t.Fatal(err)
			}
		}
		if want := 2 * (epoch + 1); l.asked != want {
			t.Errorf("got %d questions, want %d", l.asked, want)
		}
	}
}
