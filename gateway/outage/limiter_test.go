package outage

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// outageSim runs limiters in virtual time against one budget of 5,000. Calls that succeed are free.
type outageSim struct {
	t     *testing.T
	start time.Time
	// fails reports whether a request fails. The request 0 is a probe.
	fails    func(elapsed time.Duration, request uint64) bool
	hangs    bool // a request that fails gets no response
	replicas [2]simReplica

	turn   chan struct{}
	mu     sync.Mutex
	total  uint64
	holds  []simHold
	probes int
}

type simReplica struct {
	failures FailureLog
	services Services
}

type simHold struct {
	FailedCall
	model string
}

const simBudget = 5000

func simulate(t *testing.T, fails func(time.Duration, uint64) bool, run func(*outageSim)) {
	synctest.Test(t, func(t *testing.T) {
		run(&outageSim{t: t, start: time.Now(), fails: fails, turn: make(chan struct{}, 1)})
	})
}

// call reports whether a request succeeded.
func (s *outageSim) call(agent byte, replica, model int, request, cost uint64) bool {
	time.Sleep(time.Millisecond)
	r, next := &s.replicas[replica], &kind.CallReserveBody{Model: fmt.Sprint(model), MaxCost: cost}
	l := &Limiter{
		Env: s, Failures: &r.failures, Services: &r.services, Agent: nhi.ID{agent},
		Service: Service{Model: next.Model}, Body: fmt.Append(nil, request),
	}
	cautious, refused := l.AwaitService(s.t.Context(), next)
	if cautious {
		var done func()
		done, refused = l.LimitHolds(s.t.Context(), cost)
		defer done()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if refused != nil || cost > simBudget-s.total {
		return false
	}
	l.Sending(uint64(len(s.holds) + 1))
	if !s.fails(time.Since(s.start), request) {
		l.Succeeded()
		return true
	}
	s.total += cost
	s.holds = append(s.holds, simHold{FailedCall{ID: l.call, Agent: l.Agent, At: l.sent}, next.Model})
	if s.hangs {
		l.CallerLeft()
	} else {
		l.Failed(time.Now())
	}
	return false
}

func (*outageSim) IsLarge(cost uint64) bool { return cost > simBudget/roomyCalls }

func (s *outageSim) LedgerFailures(next *kind.CallReserveBody, here *Health) (failures []FailedCall, _ *wire.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.holds {
		if c.model == next.Model {
			c.Health = here
		}
		if !s.hangs { // otherwise the call is still running
			failures = append(failures, c.FailedCall)
		}
	}
	return failures, nil
}

func (s *outageSim) Headroom(context.Context) (uint64, *wire.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return simBudget/2 - min(s.total, simBudget/2), nil
}

func (s *outageSim) TakeTurn(context.Context, time.Time) (done func()) {
	s.turn <- struct{}{}
	return func() { <-s.turn }
}

func (*outageSim) Paused(wait time.Duration, why string) *wire.Error {
	return &wire.Error{Message: why, RetryAfter: wait}
}

func (s *outageSim) StartProbes(_ Service, h *Health) {
	ctx := s.t.Context()
	go h.KeepProbing(ctx, func() {
		sent := time.Now()
		s.mu.Lock()
		s.probes++
		s.mu.Unlock()
		switch _ = ctxtime.Sleep(ctx, 100*time.Millisecond); {
		case !s.fails(sent.Sub(s.start), 0):
			h.RecordAnswer(sent)
		case !s.hangs || ctxtime.Sleep(ctx, time.Minute) == nil:
			h.RecordFailedProbe(sent, "status 502")
		}
	})
}

func TestRetriesHoldLessThanHalf(t *testing.T) {
	down := func(time.Duration) bool { return true }
	flaps := func(d time.Duration) bool { return d%(11*time.Second) < 5*time.Second }
	for name, c := range map[string]struct {
		length                   time.Duration
		down                     func(time.Duration) bool
		agents, models, replicas int
		cost                     uint64
		hangs                    bool
	}{
		"large prompt":       {time.Minute, down, 1, 1, 1, 2000, false},
		"hours":              {3 * time.Hour, down, 1, 1, 1, 2000, false},
		"model switch":       {time.Minute, down, 1, 2, 1, 2000, false},
		"shared budget":      {time.Minute, down, 5, 1, 1, 1000, false},
		"replicas":           {time.Minute, down, 1, 1, 2, 2000, false},
		"hung":               {5 * time.Minute, down, 1, 1, 1, 2000, true},
		"flapping":           {10 * time.Minute, flaps, 1, 1, 1, 700, false},
		"flapping, switch":   {10 * time.Minute, flaps, 1, 2, 1, 700, false},
		"flapping, shared":   {10 * time.Minute, flaps, 5, 1, 1, 400, false},
		"flapping, replicas": {10 * time.Minute, flaps, 1, 1, 2, 700, false},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(d time.Duration, _ uint64) bool { return d < c.length && c.down(d) }, func(s *outageSim) {
				s.hangs = c.hangs
				var agents sync.WaitGroup
				for agent := range byte(c.agents) {
					agents.Go(func() {
						time.Sleep(time.Duration(agent) * time.Millisecond) // the first failure is known
						request := uint64(1)
						for i := 0; ; i++ {
							if s.call(agent, i%c.replicas, i%c.models, request, c.cost) {
								if request++; time.Since(s.start) > c.length {
									return
								}
							} else if time.Since(s.start) > c.length+30*time.Second {
								s.t.Errorf("agent %d is still refused 30 s after the outage", agent)
								return
							}
							time.Sleep(2 * time.Second)
						}
					})
				}
				agents.Wait()
				if s.total == 0 || s.total >= simBudget/2 {
					s.t.Errorf("got %d held, want less than half of %d", s.total, simBudget)
				}
			})
		})
	}
}

func TestBadRequestStopsOnlyItself(t *testing.T) {
	const bad = 1
	simulate(t, func(_ time.Duration, request uint64) bool { return request == bad }, func(s *outageSim) {
		for time.Since(s.start) < 30*time.Minute {
			s.call(1, 0, 0, bad, 600)
			if !s.call(2, 0, 0, 2, 2000) {
				s.t.Fatalf("another agent is refused after %s", time.Since(s.start))
			}
			time.Sleep(2 * time.Second)
		}
		if s.total >= simBudget/2 || s.probes > 30 {
			s.t.Errorf("got %d held and %d probes, want less than half of %d and at most 30", s.total, s.probes, simBudget)
		}
		if !s.call(1, 0, 0, 3, 2000) {
			s.t.Error("the agent's other request is refused")
		}
	})
}

func TestProbesNeedAWaitingCaller(t *testing.T) {
	simulate(t, func(time.Duration, uint64) bool { return true }, func(s *outageSim) {
		s.call(1, 0, 0, 1, 100)
		s.call(1, 0, 0, 1, 100)
		time.Sleep(time.Hour)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.probes == 0 || s.probes > 16 {
			s.t.Errorf("got %d probes in an hour without callers, want 1 to 16", s.probes)
		}
	})
}

func TestFallbackStartsAfterOneProbe(t *testing.T) {
	simulate(t, func(_ time.Duration, request uint64) bool { return request == 1 }, func(s *outageSim) {
		if s.call(1, 0, 0, 1, 2000) || !s.call(1, 0, 1, 2, 2000) || time.Since(s.start) > time.Second {
			s.t.Errorf("got %d held after %s, want the fallback to answer at once", s.total, time.Since(s.start))
		}
	})
}

func TestSlowCallIsNoFailure(t *testing.T) {
	l := &Limiter{Failures: new(FailureLog), health: new(Health)}
	l.Sending(1)
	if l.CallerLeft(); len(l.Failures.of(l.Agent)) != 1 {
		t.Fatal("a silent call whose caller has left is not a failure")
	}
	l.Succeeded()
	if l.CallerLeft(); len(l.Failures.of(l.Agent)) != 0 {
		t.Error("a call that has succeeded is a failure")
	}
}
