package authn

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func recovered() bool { return true }

func TestCheck(t *testing.T) {
	failure := errors.New("failure")
	for _, tt := range []struct {
		name                    string
		crashed, local, current bool // local and current: the credential is valid in that state
		barrier, lookup         error
		want                    bool
		wantErr                 error
	}{
		{name: "known, without a leader", local: true, barrier: failure, want: true},
		{name: "not applied yet", current: true, want: true},
		{name: "unknown, without a leader", barrier: failure, wantErr: ErrUnavailable},
		{name: "invalid"},
		{name: "revocation lost", crashed: true, local: true},
		{name: "revocation lost, without a leader", crashed: true, local: true, barrier: failure, wantErr: ErrUnavailable},
		{name: "unreadable store", lookup: failure, wantErr: ErrUnavailable},
	} {
		t.Run(tt.name, func(t *testing.T) {
			valid := tt.local
			g := NewGate(func() bool { return !tt.crashed }, func(context.Context) error {
				if tt.barrier == nil {
					valid = tt.current
				}
				return tt.barrier
			})
			got, err := g.Check(t.Context(), func() (bool, error) { return valid, tt.lookup })
			if got != tt.want || !errors.Is(err, tt.wantErr) {
				t.Errorf("got %v, %v, want %v, %v", got, err, tt.want, tt.wantErr)
			}
		})
	}
}

func TestInvalidCredentialsShareBarriers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var barriers atomic.Int64
		g := NewGate(recovered, func(context.Context) error { barriers.Add(1); return nil })
		start := time.Now()
		var callers sync.WaitGroup
		for i := range 5000 {
			callers.Go(func() {
				time.Sleep(time.Duration(i) * time.Second / 5000)
				if ok, err := g.Check(t.Context(), func() (bool, error) { return false, nil }); ok || err != nil {
					t.Errorf("got %v, %v, want a rejection", ok, err)
				}
			})
		}
		callers.Wait()
		if n, took := barriers.Load(), time.Since(start); n > 102 || took > time.Second+syncInterval {
			t.Errorf("got %d barriers in %v, want about 100 in a second", n, took)
		}
	})
}

func TestSyncWaitsForALaterBarrier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var committed, applied atomic.Int64
		g := NewGate(recovered, func(ctx context.Context) error {
			index := committed.Load()
			time.Sleep(time.Second)
			applied.Store(index)
			return ctx.Err()
		})
		// Callers that give up start the running barrier and queue the next; neither is canceled.
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		for range 2 {
			if err := g.Sync(gone); !errors.Is(err, ErrUnavailable) {
				t.Errorf("canceled caller: got %v, want unavailable", err)
			}
			synctest.Wait()
		}
		committed.Store(7)
		if err := g.Sync(t.Context()); err != nil || applied.Load() != 7 {
			t.Errorf("got index %d, %v, want 7", applied.Load(), err)
		}
	})
}
