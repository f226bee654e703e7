package edge

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/lane"
)

// machine commits so many events a second, in the order in which calls are taken.
type machine struct {
	mu    sync.Mutex
	rate  int // guarded by mu
	far   time.Duration
	until time.Time // guarded by mu; everything taken so far is committed then
}

func (m *machine) commit(events int) {
	m.mu.Lock()
	now := time.Now()
	if m.until.Before(now) {
		m.until = now
	}
	m.until = m.until.Add(time.Duration(events) * time.Second / time.Duration(m.rate))
	wait := m.until.Sub(now)
	m.mu.Unlock()
	time.Sleep(wait + m.far)
}

// callers send calls of one size for a time, each the next one when one is answered, and come again as they are told.
func callers(t *testing.T, p *pace, m *machine, tenant nhi.ID, n, events int, length time.Duration) (took []time.Duration, committed, refused int) {
	t.Helper()
	var mu sync.Mutex
	var group sync.WaitGroup
	start := time.Now()
	for range n {
		group.Go(func() {
			for time.Since(start) < length {
				err := func() error {
					r, err := p.reserve(tenant)
					if err != nil {
						return err
					}
					defer p.end(r)
					time.Sleep(5 * time.Millisecond) // its request is read
					done, err := p.take(r, tenant, events)
					if err != nil {
						return err
					}
					began := time.Now()
					m.commit(events)
					done(true, nil)
					mu.Lock()
					defer mu.Unlock()
					committed += events
					took = append(took, time.Since(began))
					return nil
				}()
				if busy := (*BusyError)(nil); errors.As(err, &busy) {
					if busy.After < paceShortest || busy.After > paceLongest || !errors.Is(err, ErrPushback) {
						t.Errorf("refused with %v", err)
					}
					mu.Lock()
					refused++
					mu.Unlock()
					time.Sleep(busy.After)
				}
			}
		})
	}
	group.Wait()
	slices.Sort(took)
	return took, committed, refused
}

func percentile(all []time.Duration, p int) time.Duration {
	if len(all) == 0 {
		return 0
	}
	return all[min(len(all)*p/100, len(all)-1)]
}

// Ten times as many callers as a machine can serve: whatever its rate and the size of calls, what is taken is answered in time, the
// machine is never idle for want of calls, and a tenant beside the loud one is served as if it were alone.
func TestOverloadIsRefusedAndNotQueued(t *testing.T) {
	lane.Volume(t)
	for _, tt := range []struct{ rate, callers, events int }{{3_000, 320, 1}, {30_000, 320, 256}, {30_000, 320, 4608}, {120_000, 640, 1024}} {
		synctest.Test(t, func(t *testing.T) {
			const length = 30 * time.Second
			p, m := newPace(), &machine{rate: tt.rate}
			var quiet []time.Duration
			var lost int
			done := make(chan struct{})
			go func() {
				defer close(done)
				quiet, _, lost = callers(t, p, m, nhi.ID{2}, 1, 1, length)
			}()
			took, committed, refused := callers(t, p, m, nhi.ID{1}, tt.callers, tt.events, length)
			<-done
			synctest.Wait()
			p99, most := percentile(took, 99), max(250*time.Millisecond, 2*time.Duration(tt.events)*time.Second/time.Duration(tt.rate))
			if p99 > most {
				t.Errorf("%+v: p99 of what was taken is %v, want at most %v", tt, p99, most)
			}
			if got, want := float64(committed)/length.Seconds(), 0.9*float64(tt.rate); got < want && tt.callers*tt.events > tt.rate/4 {
				t.Errorf("%+v: got %.0f events/s, want at least %.0f", tt, got, want)
			}
			if q := percentile(quiet, 99); q > most || lost > 0 {
				t.Errorf("%+v: the quiet tenant waits %v and is refused %d times", tt, q, lost)
			}
			if p.total != 0 || p.active != 0 {
				t.Errorf("%+v: %d events of %d tenants are left", tt, p.total, p.active)
			}
			t.Logf("%+v: %.0f events/s, p50 %v, p99 %v, %d refused; quiet p99 %v; limit %d", tt, float64(committed)/length.Seconds(),
				percentile(took, 50), p99, refused, percentile(quiet, 99), p.limit)
		})
	}
}

// A machine that becomes slower, and faster again, is given what it can commit in time.
func TestPaceFollowsTheMachine(t *testing.T) {
	lane.Volume(t)
	synctest.Test(t, func(t *testing.T) {
		p, m := newPace(), new(machine)
		for _, rate := range []int{40_000, 8_000, 40_000} {
			m.mu.Lock()
			m.rate = rate
			m.mu.Unlock()
			_, _, _ = callers(t, p, m, nhi.ID{1}, 400, 64, 10*time.Second)
			took, committed, _ := callers(t, p, m, nhi.ID{1}, 400, 64, 10*time.Second)
			if got := percentile(took, 99); got > 250*time.Millisecond {
				t.Errorf("at %d events/s: p99 %v", rate, got)
			}
			if got := float64(committed) / 10; got < 0.9*float64(rate) {
				t.Errorf("at %d events/s: got %.0f", rate, got)
			}
		}
	})
}

// A quorum that is farther away than the target is no reason to take less.
func TestDistanceIsNoQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, m := newPace(), &machine{rate: 30_000, far: 250 * time.Millisecond}
		_, _, refused := callers(t, p, m, nhi.ID{1}, 1, 1, 20*time.Second)
		took, committed, _ := callers(t, p, m, nhi.ID{1}, 400, 64, 20*time.Second)
		if got := float64(committed) / 20; got < 0.9*float64(m.rate) || refused > 0 {
			t.Errorf("got %.0f events/s, want about %d; %d refused while nothing else was under way", got, m.rate, refused)
		}
		if got := percentile(took, 99); got > 600*time.Millisecond {
			t.Errorf("p99: got %v, want no more than distance and target", got)
		}
	})
}

// What refuses a call for other reasons than being busy says nothing about how fast a node is; a leader that is busy keeps a
// follower's calls for as long as it has said, and no other tenant's.
func TestPaceOfAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPace()
		a, b := nhi.ID{1}, nhi.ID{2}
		call := func(tenant nhi.ID, err error) error {
			time.Sleep(time.Millisecond)
			done, terr := p.take(nil, tenant, 100)
			if terr == nil {
				done(err == nil, err)
			}
			return terr
		}
		for _, err := range []error{nil, errors.New("x"), ErrUnavailable, &RefusalsError{}} {
			if terr := call(a, err); terr != nil || p.limit != paceFirst {
				t.Fatalf("after %v: got %v, limit %d", err, terr, p.limit)
			}
		}
		if err := call(a, &BusyError{After: 300 * time.Millisecond}); err != nil {
			t.Fatal(err)
		}
		if p.limit != paceLeast {
			t.Errorf("limit: got %d, want %d", p.limit, paceLeast)
		}
		if _, err := p.reserve(a); !errors.Is(err, ErrPushback) {
			t.Errorf("while the leader is busy: got %v, want it pushed back", err)
		}
		if err := call(a, nil); !errors.Is(err, ErrPushback) {
			t.Errorf("while the leader is busy: got %v, want it pushed back", err)
		}
		if err := call(b, nil); err != nil {
			t.Errorf("another tenant: %v", err)
		}
		time.Sleep(300 * time.Millisecond)
		if err := call(a, nil); err != nil {
			t.Errorf("after the delay: %v", err)
		}
	})
}

// Whoever sends slowly keeps no place: what was set aside for it is there again, and it is looked at anew when its request is here.
func TestSlowRequestKeepsNoPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPace()
		id := nhi.ID{1}
		done, err := p.take(nil, id, paceFirst-10)
		if err != nil {
			t.Fatal(err)
		}
		p.tenants[id].size = 10
		slow, err := p.reserve(id)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.reserve(id); !errors.Is(err, ErrPushback) {
			t.Errorf("no place left: got %v", err)
		}
		time.Sleep(paceReading + time.Millisecond)
		synctest.Wait()
		if p.total != paceFirst-10 {
			t.Errorf("got %d events under way, want the place given back", p.total)
		}
		if _, err := p.take(slow, id, 11); !errors.Is(err, ErrPushback) {
			t.Errorf("larger than what is left: got %v", err)
		}
		end, err := p.take(slow, id, 10)
		if err != nil {
			t.Fatal(err)
		}
		end(true, nil)
		p.end(slow)
		done(true, nil)
		if p.total != 0 || p.active != 0 {
			t.Errorf("got %d events of %d tenants left", p.total, p.active)
		}
		for i := range 3 * paceTenants {
			if done, err := p.take(nil, nhi.ID{9, byte(i), byte(i >> 8)}, 1); err == nil {
				done(true, nil)
			}
		}
		if len(p.tenants) > paceTenants {
			t.Errorf("got %d tenants remembered, want at most %d", len(p.tenants), paceTenants)
		}
	})
}

// A time in which everything is slow, calls that come one after the other as well, says nothing about how far the quorum is: calls of
// an overload that follows wait no longer than otherwise. What is answered without a quorum says nothing either.
func TestSlowTimeIsNoDistance(t *testing.T) {
	for what, slow := range map[string]int{"an election": paceLone - 1, "a disk that stalls": 4 * paceLone} {
		synctest.Test(t, func(t *testing.T) {
			p, m := newPace(), &machine{rate: 30_000, far: 2 * time.Millisecond}
			_, _, _ = callers(t, p, m, nhi.ID{1}, 1, 1, time.Second)
			before := p.floor
			for range slow {
				done, err := p.take(nil, nhi.ID{1}, 1)
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				done(true, nil)
			}
			if slow < paceLone && p.floor != before || p.floor > paceFar {
				t.Errorf("after %s: the quorum is %v away, before it was %v", what, p.floor, before)
			}
			took, _, _ := callers(t, p, m, nhi.ID{1}, 320, 256, 20*time.Second)
			if got := percentile(took, 99); got > 250*time.Millisecond || p.floor > paceTarget/2 {
				t.Errorf("overload after %s: p99 %v, the quorum is %v away", what, got, p.floor)
			}
		})
	}
	synctest.Test(t, func(t *testing.T) {
		p, m := newPace(), &machine{rate: 30_000, far: 250 * time.Millisecond}
		_, _, _ = callers(t, p, m, nhi.ID{1}, 1, 1, 20*time.Second)
		done, err := p.take(nil, nhi.ID{1}, 1)
		if err != nil {
			t.Fatal(err)
		}
		done(false, nil)
		if p.floor < 250*time.Millisecond {
			t.Errorf("after an answer without a quorum: it is %v away, want 250ms", p.floor)
		}
	})
}

// A call that panics keeps no place.
func TestPanicKeepsNoPlace(t *testing.T) {
	e := &Edge{pace: newPace()}
	subs := []Submission{{Envelope: &nhi.Envelope{Payloads: [][]byte{{1}, {2}}}}}
	func() {
		defer func() {
			if recover() == nil {
				t.Error("the panic is lost")
			}
		}()
		_, _ = e.paced(t.Context(), nhi.ID{1}, subs, func() ([]Result, error) { panic("a bug") })
	}()
	if got, _, tenants, _ := e.Pace(); got != 0 || tenants != 0 {
		t.Errorf("got %d events of %d tenants under way, want none", got, tenants)
	}
}
