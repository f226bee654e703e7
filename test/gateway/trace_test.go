package gateway

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/creto-systems/creto/meter/trace"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/shared"
)

const (
	traceAgents = 50
	// traceLimit is above every output in the trace.
	traceLimit = 2048
)

// loadTrace returns the recorded trace or, without it, a short trace of a similar shape.
func loadTrace(t *testing.T) (rows []trace.Request) {
	t.Run("recorded trace", func(t *testing.T) {
		f, err := os.Open(shared.Path(t, "data", "azure-llm-code.csv"))
		must(t, err)
		defer f.Close()
		rows, _, err = trace.Read(f.Name(), f, trace.Options{})
		must(t, err)
	})
	if rows != nil {
		return rows
	}
	random := rand.New(rand.NewPCG(14, 14))
	for range 3000 {
		rows = append(rows, trace.Request{Input: 3 + uint64(min(random.ExpFloat64()*2000, 7400)), Output: 6 + uint64(min(random.ExpFloat64()*25, 1900))})
	}
	return rows
}

// traceAgent sends rows of the trace. Each attempt has its own output limit, which identifies the
// attempt in the ledger even if a gateway dies before it learns the provider's request ID.
type traceAgent struct {
	*agent
	attempts atomic.Int64
}

// request returns an attempt of a row. Rows take turns among the APIs, and half of them stream.
func (a *traceAgent) request(i int, row trace.Request) request {
	limit := traceLimit + int(a.attempts.Add(1))
	return request{
		api: textAPIs[i%3], stream: i%2 == 0, limit: limit, size: 4 * int(row.Input),
		script: fmt.Sprintf("input=%d output=%d chunks=4 tag=%s", row.Input, row.Output, tag(a.agent, limit)),
	}
}

// replay counts what the clients saw.
type replay struct {
	gateways                   []*gateway
	answered, refused, retries atomic.Int64
}

// send sends a row until it is answered or refused. Like an official client behind a load balancer,
// it retries connection errors, 429 and 5xx.
func (r *replay) send(ctx context.Context, a *traceAgent, i int, row trace.Request) error {
	for attempt, deadline := 0, time.Now().Add(patience); ; attempt++ {
		reply, err := r.gateways[(i/2+attempt)%len(r.gateways)].try(ctx, a.agent, a.request(i, row))
		switch {
		case err == nil && reply.StatusCode == http.StatusOK && reply.complete() && reply.words() >= 4:
			r.answered.Add(1)
			return nil
		case err == nil && reply.errorCode() == "budget_exceeded":
			r.refused.Add(1)
			return nil
		case err == nil && reply.StatusCode != http.StatusTooManyRequests && reply.StatusCode < 500, ctx.Err() != nil, time.Now().After(deadline):
			return fmt.Errorf("row %d: got %v (%v)", i, reply, err)
		}
		r.retries.Add(1)
		time.Sleep(20 * time.Millisecond)
	}
}

// TestTraceReplay has 50 agents replay a trace, as fast as they can, through two gateways. Their
// shared budget covers three quarters of it. Each gateway is killed once, and the leader twice.
func TestTraceReplay(t *testing.T) {
	lane.Long(t)
	rows := loadTrace(t)
	var demand int64
	for _, row := range rows {
		demand += provider.Cost(provider.Large, provider.Tokens{Input: int64(row.Input), Output: int64(row.Output)})
	}
	budget := demand * 3 / 4

	s := startTenant(t).newScenario(t)
	s.setBudget(s.team, budget)
	p := s.startProvider(provider.Options{Key: providerKey})
	r := &replay{gateways: []*gateway{s.newGateway(passThrough(p, nil)), s.newGateway(passThrough(p, nil))}}
	agents := make([]*traceAgent, traceAgents)
	for i := range agents {
		agents[i] = &traceAgent{agent: s.newAgent(0)}
	}

	// The queue keeps the agents busy while this goroutine kills and restarts a process.
	queue := make(chan int, 4*traceAgents)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	closeQueue := sync.OnceFunc(func() { close(queue) })
	defer closeQueue()
	for _, a := range agents {
		running.Go(func() {
			for i := range queue {
				if err := r.send(ctx, a, i, rows[i]); err != nil && ctx.Err() == nil {
					t.Error(err)
					cancel()
				}
			}
		})
	}
	start, faults := time.Now(), 0
	for i, row := range rows {
		if faults == 4 || i < len(rows)*(faults+1)/8 {
			queue <- i
			continue
		}
		// This row's stream is open during the fault, whatever the other agents are doing.
		g, a, pause := r.gateways[faults/2], agents[faults], fmt.Sprint(faults)
		reply := g.startStream(a.agent, a.request(i, row), pause)
		if faults%2 == 0 {
			g.kill()
			g.start()
			queue <- i
		} else {
			restart := s.killNodes(t, theLeader)
			p.Release(pause)
			reply.finishStream(t)
			r.answered.Add(1)
			restart()
		}
		faults++
	}
	closeQueue()
	running.Wait()
	elapsed := time.Since(start)

	sum := s.audit()
	t.Logf("%d rows worth %s USD in %v: %d answered, %d refused, %d retries", len(rows), provider.Dollars(demand), elapsed.Round(time.Second), r.answered.Load(), r.refused.Load(), r.retries.Load())
	t.Logf("budget %s USD; bill %s USD for %d calls", provider.Dollars(budget), provider.Dollars(sum.bill), sum.billedCalls)
	t.Logf("settled %s USD for %d calls; %d unresolved calls hold %s USD, and %d of them were billed %s USD",
		provider.Dollars(sum.settled), sum.settledCalls, sum.unresolvedCalls, provider.Dollars(sum.held), sum.unresolvedBilledCalls, provider.Dollars(sum.unresolvedBill))
	equal(t, "rows answered or refused", int(r.answered.Load()+r.refused.Load()), len(rows))
	equal(t, "the provider's bill", p.Bill().Total, sum.settled+sum.unresolvedBill)
	if sum.bill > budget || r.refused.Load() == 0 || sum.unresolvedBilledCalls < 2 {
		t.Error("want a bill within the budget, refused rows, and a billed unresolved call for each gateway kill")
	}
	// Rows are refused only when the budget is spent. No reservation in the trace reaches 0.20 USD.
	if left := budget - sum.settled - sum.held; left > dollar/5 {
		t.Errorf("got %s USD left in the budget although rows were refused", provider.Dollars(left))
	}
	var unresolved []string
	for _, c := range s.openCalls() {
		unresolved = append(unresolved, fmt.Sprint(c.GetId()))
	}
	if listed := s.listUnresolved(); !slices.Equal(listed, unresolved) {
		t.Errorf("got unresolved calls %v from the CLI, want %v", listed, unresolved)
	}
	for _, g := range r.gateways {
		g.checkNoSecrets()
	}
	s.stopAndCheck(t)
}
