//go:build linux

package gateway

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/registry"
)

// How long after a stop's commit a gateway may still use a spare.
const (
	stopDelay       = time.Second
	cutOffStopDelay = 5 * time.Second
)

// sessions are an agent's conversations on one gateway. Each has a spare, so that calls keep finding
// one for as long as the gateway allows it.
type sessions struct {
	*scenario
	gateway *gateway
	agent   *agent
	node    int // the only one that the gateway knows
}

const (
	sessionCount = 28
	sessionGap   = 250 * time.Millisecond
)

func sessionRequest(i int) request {
	return request{header: map[string]string{"Creto-Session": fmt.Sprint("session", i)}}
}

// newSessions starts a gateway on a follower. Commands try node 0 first, so it uses another.
func (f *faults) newSessions(budget string) *sessions {
	s := &sessions{scenario: f.newScenario(f.t), node: 2}
	if s.admission = "ahead"; f.leader() == s.node {
		s.node = 1
	}
	config := passThrough(s.newProvider(), nil)
	config["cluster"], config["wait"] = s.clusterConfig(s.cluster.Addrs()[s.node:s.node+1]), "5s"
	s.gateway, s.agent = s.newGateway(config), s.newAgent(0, "--budget", budget)
	return s
}

func (s *sessions) awaitSpares() {
	waitFor(s.t, "a spare for every session", func() bool {
		for i := range sessionCount {
			s.gateway.send(s.agent, sessionRequest(i))
		}
		waitFor(s.t, "the settlements", func() bool { return s.gateway.hasMetric("pending_settlements 0") })
		return len(s.spares(s.agent)) >= sessionCount
	})
}

// callDuring makes one call in each session, sessionGap apart. It injects a fault after the first.
func (s *sessions) callDuring(fault func()) {
	s.gateway.succeed(s.agent, sessionRequest(0))
	var calls sync.WaitGroup
	defer calls.Wait()
	for i := 1; i < sessionCount; i++ {
		calls.Go(func() {
			time.Sleep(time.Duration(i) * sessionGap)
			if _, err := s.gateway.try(s.t.Context(), s.agent, sessionRequest(i)); err != nil {
				s.t.Error(err)
			}
		})
	}
	fault()
}

// lastSent audits the calls, and returns when the last spare from before a time was used.
func (s *sessions) lastSent(reservedBefore time.Time) time.Time {
	s.returnSpares()
	equal(s.t, "unresolved calls", s.audit().unresolvedCalls, 0)
	var last int64
	for _, c := range s.calls() {
		if c.settled != nil && c.reservedAt < reservedBefore.UnixNano() {
			last = max(last, c.settled.Sent)
		}
	}
	if s.gateway.stop(); last == 0 {
		s.t.Error("no call used a spare")
	}
	return time.Unix(0, last)
}

// lastCommit returns the time of the newest event of a kind.
func (s *sessions) lastCommit(name string) (at time.Time) {
	must(s.t, s.client.EachAccepted(s.t.Context(), s.id, name, 0, 0, func(leaf *verify.Leaf, _ []byte) error {
		at = time.Unix(0, leaf.Time)
		return nil
	}))
	return at
}

// flaggedSettlements counts those that arrived after the agent's token was revoked.
func (s *sessions) flaggedSettlements() (n int) {
	must(s.t, s.client.EachAccepted(s.t.Context(), s.id, kind.CallSettle, 0, 0, func(leaf *verify.Leaf, _ []byte) error {
		if leaf.Agent == s.agent.id && leaf.Outcome.Code == verify.OutcomeAcceptedFlagged {
			n++
		}
		return nil
	}))
	return n
}

func (s *sessions) checkStop(name string, stopped time.Time, limit time.Duration) {
	late := s.lastSent(time.Now()).Sub(stopped).Round(time.Millisecond)
	if s.t.Logf("        %s: the last spare was used %v after it", name, late); late > limit {
		s.t.Errorf("%s: a spare was used after %v, want at most %v", name, late, limit)
	}
}

func (f *faults) revokeToken() {
	s := f.newSessions("100USD/total")
	s.awaitSpares()
	s.callDuring(func() { s.revokeToken(s.agent) })
	s.checkStop("revocation", s.lastCommit(registry.KindTokenRevoke), stopDelay)
	f.flagged += s.flaggedSettlements()
}

func (f *faults) lowerBudget() {
	s := f.newSessions("100USD/total")
	s.awaitSpares()
	s.callDuring(func() { s.setBudget(s.agent.account, 1) })
	lowered := s.lastCommit(kind.Set)
	s.setBudget(s.agent.account, dollar) // the audit compares it with the bill
	s.checkStop("lowered budget", lowered, stopDelay)
}

func (f *faults) revokeTokenInPartition() {
	s := f.newSessions("100USD/total")
	s.awaitSpares()
	s.callDuring(func() {
		f.cluster.Isolate(s.node, true)
		s.revokeToken(s.agent)
	})
	f.cluster.Isolate(s.node, false)
	must(f.t, f.cluster.WaitReady(f.t.Context()))
	s.checkStop("revocation in a partition", s.lastCommit(registry.KindTokenRevoke), cutOffStopDelay)
	f.flagged += s.flaggedSettlements()
}

// endPeriodInPartition cuts a gateway off, so that only its own clock can tell it that a day has ended.
func (f *faults) endPeriodInPartition() {
	s := f.newSessions("100USD/day")
	end, ahead := s.advanceToEnd(24*time.Hour, 15*time.Second)
	s.awaitSpares()
	time.Sleep(time.Until(end.Add(-ahead - 2*time.Second)))
	s.callDuring(func() { f.cluster.Isolate(s.node, true) })
	f.cluster.Isolate(s.node, false)
	must(f.t, f.cluster.WaitReady(f.t.Context()))
	late := s.lastSent(end).Add(ahead).Sub(end).Round(time.Millisecond)
	if f.t.Logf("        the day's last spare was used %v after its end", late); late > 0 {
		f.t.Errorf("a spare was used %v after the end of its period", late)
	}
}

// checkSpares checks that each request at the provider has a reservation of its own, and that each
// spare was used within its lifetime.
func (l *load) checkSpares() {
	calls, used := l.calls(), 0
	if requests := len(slices.DeleteFunc(l.provider.Bill().Calls, isProbe)); requests > len(calls) {
		l.t.Errorf("the provider got %d requests for %d reservations", requests, len(calls))
	}
	for _, c := range calls {
		if c.settled == nil || c.reserved.Spare == 0 {
			continue
		}
		used++
		if age := time.Duration(c.settled.Sent - c.reservedAt); age < 0 || age > kind.SpareLifetime {
			l.t.Errorf("call %d was sent %v after its reservation", c.id, age)
		}
	}
	if l.t.Logf("%d of %d calls used a spare", used, len(calls)); (used > 0) != (l.admission == "ahead") {
		l.t.Errorf("got %d calls with a spare in admission mode %q", used, l.admission)
	}
}
