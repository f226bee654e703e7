package enforce

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// strict signs what fits under one signature, as an agent does.
type strict struct {
	generous
	kinds []string
}

func (s *strict) Sign(events []Event) ([]byte, error) {
	size := 0
	for _, ev := range events {
		s.kinds = append(s.kinds, ev.Kind)
		b, err := (&nhi.Event{
			V: 1, LedgerID: nhi.Digest{1}, Tenant: nhi.ID{1}, ID: [16]byte{1}, Nonce: [16]byte{1}, Kind: ev.Kind, Agent: nhi.ID{1}, Link: nhi.LinkID{1},
			Account: ev.Account, ClientTime: math.MaxInt64, Seq: nhi.Seq{Instance: [8]byte{1}, N: math.MaxUint64}, Body: ev.Body,
		}).Encode()
		if err != nil {
			return nil, err
		}
		size += len(b)
	}
	if size > nhi.MaxBatchBytes {
		return nil, errors.New("batch is full")
	}
	return s.generous.Sign(events)
}

// Whatever dimensions are spent under, what was spent can be said: in as many requests as it takes.
func TestStatementsFitIntoRequests(t *testing.T) {
	for _, size := range []int{1, 60, kind.MaxDimSize} {
		s := new(strict)
		e, err := New(Config{Ledger: s})
		if err != nil {
			t.Fatal(err)
		}
		l := leaseOf(1<<20, 0, 1<<20)
		l.spent, l.stated = make([]atomic.Uint64, 600), make([]uint64, 600)
		p := e.Budget(nhi.ID{1}, strings.Repeat("m", 64)).pool
		for i := range l.spent {
			var dims []kind.Dim
			for k := range kind.MaxDims {
				dims = append(dims, kind.Dim{Name: fmt.Sprintf("%0*d", min(size+1, kind.MaxDimSize), k), Value: fmt.Sprintf("%0*d", size, i)})
			}
			p.slotOf(dims)
			l.spent[i].Store(1)
		}
		jobs, err := p.state(nil, l, false, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := e.decide(context.Background(), jobs); err != nil {
			t.Errorf("dimensions of %d bytes: got %v, want all %d statements sent", size, err, len(jobs))
		}
		if len(s.kinds) != len(jobs) {
			t.Errorf("got %d events signed, want %d", len(s.kinds), len(jobs))
		}
	}
}

// Whoever names something new each time gets no further than the bounds: nothing that is kept for it grows without end.
func TestBudgetsAreBounded(t *testing.T) {
	e, err := New(Config{Ledger: new(generous)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- e.Run(ctx) }()
	last := e.Budget(nhi.ID{1}, "tok")
	for i := range maxSlots + 10 {
		last = e.Budget(nhi.ID{1}, "tok", kind.Dim{Name: "request", Value: fmt.Sprint(i)})
	}
	if n := len(last.pool.dimensions()); n != maxSlots {
		t.Errorf("got %d sets of dimensions kept, want %d", n, maxSlots)
	}
	if err := last.Spend(ctx, 1); !errors.Is(err, ErrTooMany) {
		t.Errorf("got %v, want ErrTooMany", err)
	}
	if err := e.Budget(nhi.ID{1}, "tok", kind.Dim{Name: "request", Value: "0"}).Spend(ctx, 1); err != nil {
		t.Errorf("got %v under dimensions that are known, want them spent", err)
	}
	if last.TrySpend(1) {
		t.Error("units were spent under dimensions that nobody keeps")
	}
	for i := range maxPools {
		last = e.Budget(nhi.ID{2, byte(i), byte(i >> 8), byte(i >> 16)}, "tok")
	}
	if n := len(e.pools); n != maxPools {
		t.Errorf("got %d budgets kept, want %d", n, maxPools)
	}
	if err := last.Spend(ctx, 1); !errors.Is(err, ErrTooMany) {
		t.Errorf("got %v, want ErrTooMany", err)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// Dimensions that the ledger would refuse are refused here, before anything is spent that could not be stated.
func TestBadDimensionsAreRefused(t *testing.T) {
	e, err := New(Config{Ledger: new(generous)})
	if err != nil {
		t.Fatal(err)
	}
	for name, dims := range map[string][]kind.Dim{"twice": {{Name: "a", Value: "1"}, {Name: "a", Value: "2"}}, "no name": {{Value: "1"}}} {
		var denied *DeniedError
		if err := e.Budget(nhi.ID{1}, "tokens", dims...).Spend(t.Context(), 1); !errors.As(err, &denied) || denied.Outcome != verify.OutcomeInvalid {
			t.Errorf("%s: got %v, want it refused as invalid", name, err)
		}
	}
}

// Who cannot wait gets a lease all the same, by trying again.
func TestTrySpendAsksForALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, err := New(Config{Ledger: new(generous), Journal: filepath.Join(t.TempDir(), "journal"), TTL: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- e.Run(ctx) }()
		b := e.Budget(nhi.ID{1}, "tok")
		for _, n := range []uint64{5, 1 << 39} { // of a lease of 2^40, of which the journal allows an eighth at first
			if b.TrySpend(n) {
				t.Errorf("%d units were spent before anybody was asked", n)
			}
			time.Sleep(time.Second)
			if !b.TrySpend(n) {
				t.Errorf("%d units cannot be spent a second later", n)
			}
		}
		for i := range 10 {
			b = e.Budget(nhi.ID{1}, "tok", kind.Dim{Name: "model", Value: fmt.Sprint(i)})
		}
		_ = b.TrySpend(1)
		time.Sleep(time.Second)
		if !b.TrySpend(1) {
			t.Error("a unit cannot be spent under new dimensions")
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// gone answers once.
type gone struct {
	generous
	calls int
}

func (g *gone) Send(ctx context.Context, b []byte) ([]Result, error) {
	if g.calls++; g.calls > 1 {
		return nil, errors.New("no way to the ledger")
	}
	return g.generous.Send(ctx, b)
}

// An enforcer that has ended spends nothing, whether it could close its leases or not: nobody would say so.
func TestNothingIsSpentAfterTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, err := New(Config{Ledger: new(gone), TTL: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- e.Run(ctx) }()
		b := e.Budget(nhi.ID{1}, "tok")
		if err := b.Spend(ctx, 1); err != nil {
			t.Fatal(err)
		}
		e.Budget(nhi.ID{2}, "tok").TrySpend(1) // asks, and gets no answer
		synctest.Wait()
		cancel()
		if err := <-done; err == nil {
			t.Error("leases that could not be closed were no error")
		}
		if b.TrySpend(1) {
			t.Error("a unit was spent after the end")
		}
	})
}

// polite answers while it is asked to.
type polite struct{ strict }

func (p *polite) Send(ctx context.Context, b []byte) ([]Result, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return p.strict.Send(ctx, b)
}

// What did not fit into the request that the end came upon is said all the same.
func TestTheEndLeavesNothingUnsaid(t *testing.T) {
	l := new(polite)
	e, err := New(Config{Ledger: l})
	if err != nil {
		t.Fatal(err)
	}
	e.recovered = true
	jobs := make([]job, 2*maxEvents+1)
	for i := range jobs {
		ev, err := leaseOf(1, 0, 1).close()
		if err != nil {
			t.Fatal(err)
		}
		jobs[i] = job{ev, func(*Result, int64, *change) {}}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := e.decide(ctx, jobs); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want the end", err)
	}
	if err := e.finish(ctx); err != nil {
		t.Fatal(err)
	}
	if len(l.kinds) != len(jobs) {
		t.Errorf("got %d of %d leases closed", len(l.kinds), len(jobs))
	}
}

// A machine that wakes up does not go on with a lease that is over, whether the ledger answers or not.
func TestLeaseEndsWhileTheMachineSleeps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, err := New(Config{Ledger: new(gone), TTL: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		var slept atomic.Int64
		e.asleep = func() int64 { return e.booted + slept.Load() }
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- e.Run(ctx) }()
		b := e.Budget(nhi.ID{1}, "tok")
		if err := b.Spend(ctx, 1); err != nil {
			t.Fatal(err)
		}
		e.Budget(nhi.ID{2}, "tok").TrySpend(1) // asks, and gets no answer
		time.Sleep(time.Second)
		if !b.TrySpend(1) {
			t.Error("a lease of an hour is over after a second")
		}
		slept.Store(int64(2 * time.Hour))
		time.Sleep(2 * tickTime)
		if b.TrySpend(1) {
			t.Error("a unit was spent of a lease that has ended while the machine slept")
		}
		cancel()
		<-done
	})
}

// Leases that were granted at one moment, as after an election, are not due at one moment, and none after half its time.
func TestRenewalsAreSpread(t *testing.T) {
	e, err := New(Config{Ledger: new(generous)})
	if err != nil {
		t.Fatal(err)
	}
	p, ttl := e.Budget(nhi.ID{1}, "tok").pool, int64(DefaultTTL)
	first, last := ttl, int64(0)
	for range 1000 { // that all fall into one half of the range has a chance below 2^-980
		l := p.newLease(&kind.Grant{Granted: 1, Expires: ttl}, 0, 0, 1, 1)
		first, last = min(first, l.renew), max(last, l.renew)
	}
	if last-first < ttl/32 || first < ttl/2-ttl/16 || last > ttl/2 {
		t.Errorf("got renewals from %v to %v, want them all over the sixteenth before %v", time.Duration(first), time.Duration(last), DefaultTTL/2)
	}
}
