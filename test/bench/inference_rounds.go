package main

import (
	"context"
	"slices"
	"time"
)

// deferredWork is how long a gateway can take after its last call to settle it and to return all
// but one of the caller's spares.
const deferredWork = 4 * time.Second

// turn is one endpoint's part of a round.
type turn struct {
	times               latencies // sorted
	length              time.Duration
	proxyCPU, ledgerCPU float64 // in ms per call
	spares              spareCounts
}

func (t turn) calls() float64 { return float64(len(t.times)) }
func (t turn) cpu() float64   { return t.proxyCPU + t.ledgerCPU }

// callRounds has each endpoint's turn in each round.
type callRounds map[*endpoint][]turn

// added returns by how many ms a percentile of e exceeds that of direct calls, in each round.
func (rounds callRounds) added(e, direct *endpoint, p float64) []float64 {
	var added []float64
	for i, t := range rounds[e] {
		added = append(added, t.times.at(p)-rounds[direct][i].times.at(p))
	}
	return added
}

// usage is what an endpoint has used so far.
type usage struct {
	at            time.Time
	proxy, ledger time.Duration // of CPU
	spares        spareCounts
}

func (e *endpoint) usage(ctx context.Context) (u usage, err error) {
	if e.metricsURL != "" {
		if u.spares, err = readSpares(ctx, e.metricsURL); err != nil {
			return u, err
		}
	}
	u.at = time.Now()
	for _, pid := range e.pids {
		cpu, err := processCPU(pid)
		if err != nil {
			return u, err
		}
		u.proxy += cpu
	}
	if e.ledgerPID != 0 {
		u.ledger, err = processCPU(e.ledgerPID)
	}
	return u, err
}

// charge gives a turn all that its endpoint has used since before, except for what an idle endpoint
// would have used after the turn.
func (e *endpoint) charge(ctx context.Context, t *turn, before usage) error {
	now, err := e.usage(ctx)
	rest := (now.at.Sub(before.at) - t.length).Seconds()
	t.proxyCPU = 1000 * ((now.proxy - before.proxy).Seconds() - e.idleProxy*rest) / t.calls()
	t.ledgerCPU = 1000 * ((now.ledger - before.ledger).Seconds() - e.idleLedger*rest) / t.calls()
	t.spares = spareCounts{now.spares.used - before.spares.used, now.spares.unused - before.spares.unused}
	return err
}

// measureIdle records the cores that each endpoint uses without calls.
func measureIdle(ctx context.Context, endpoints []*endpoint) (err error) {
	time.Sleep(deferredWork)
	before := make([]usage, len(endpoints))
	for i, e := range endpoints {
		if before[i], err = e.usage(ctx); err != nil {
			return err
		}
	}
	time.Sleep(5 * time.Second)
	for i, e := range endpoints {
		now, err := e.usage(ctx)
		if err != nil {
			return err
		}
		window := now.at.Sub(before[i].at).Seconds()
		e.idleProxy, e.idleLedger = (now.proxy-before[i].proxy).Seconds()/window, (now.ledger-before[i].ledger).Seconds()/window
	}
	return nil
}

func (b *bench) turnLength() time.Duration { return b.seconds * 3 / 10 }

// takeTurn runs a load against one endpoint, and returns the usage from before it.
func (e *endpoint) takeTurn(ctx context.Context, load callLoad, d time.Duration) (t turn, before usage, err error) {
	if before, err = e.usage(ctx); err != nil {
		return t, before, err
	}
	for ; len(t.times) < max(load.minCalls, 1); d = time.Second {
		times, err := e.run(ctx, load, d, nil)
		if err != nil {
			return t, before, err
		}
		t.times = append(t.times, times...)
	}
	t.length = time.Since(before.at)
	slices.Sort(t.times)
	return t, before, nil
}

// takeTurns runs a load directly and against each endpoint, several times, so that all meet the same
// noise. A turn is charged until its endpoint's next one, so it includes deferred work.
func (c *comparison) takeTurns(ctx context.Context, load callLoad, endpoints ...*endpoint) (callRounds, error) {
	endpoints = append([]*endpoint{c.direct}, endpoints...)
	for _, e := range endpoints {
		if _, err := e.run(ctx, load, 0, nil); err != nil { // opens the connections
			return nil, err
		}
	}
	rounds, before := callRounds{}, map[*endpoint]usage{}
	for round := 0; round <= c.rounds; round++ {
		if round == c.rounds {
			time.Sleep(deferredWork)
		}
		for _, e := range endpoints {
			if round > 0 {
				if err := e.charge(ctx, &rounds[e][round-1], before[e]); err != nil {
					return nil, err
				}
			}
			if round == c.rounds {
				continue
			}
			length := c.turnLength()
			if e == c.direct && load.rate == 0 {
				length /= 3
			}
			load := load
			if c.commit != nil && e == c.commit.endpoint { // it would take minutes
				load.minCalls = 0
			}
			t, start, err := e.takeTurn(ctx, load, length)
			if err != nil {
				return nil, err
			}
			rounds[e], before[e] = append(rounds[e], t), start
		}
	}
	return rounds, nil
}

// spareShare reports how many calls of some turns used a spare.
func spareShare(load string, turns ...turn) Figure {
	var calls, used, unused float64
	for _, t := range turns {
		calls, used, unused = calls+t.calls(), used+t.spares.used, unused+t.spares.unused
	}
	return Figure{
		Name: load + ", ahead, calls with a spare", Value: 100 * used / calls, Unit: "%",
		More: map[string]float64{"calls": calls, "unused_spares": unused},
	}
}
