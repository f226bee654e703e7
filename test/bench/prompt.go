package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// promptCost is the CPU time per call that a proxy needs for 400 KiB beyond that for 1 KiB, in ms.
type promptCost struct{ growing, cold float64 }

// promptRatio compares the CPU time that a large prompt adds in the gateways and in a bare proxy.
func (b *bench) promptRatio(ctx context.Context) error {
	return b.withGateways(ctx, budgetedAgents, func(c *comparison) error {
		bare, err := c.startBareProxy(ctx)
		if err != nil {
			return err
		}
		costs, sessions := map[*endpoint][]promptCost{}, map[*endpoint]*codingSession{}
		for round := range b.rounds {
			for _, e := range []*endpoint{c.commit.endpoint, c.ahead.endpoint, bare} {
				if round == 0 {
					sessions[e] = newCodingSession(promptBytes)
				}
				cost, err := c.promptCost(ctx, e, sessions[e])
				if err != nil {
					return err
				}
				costs[e] = append(costs[e], cost)
			}
		}
		if slices.ContainsFunc(costs[bare], func(p promptCost) bool { return min(p.growing, p.cold) <= 0 }) {
			return errors.New("the rounds are too short to measure the proxy's CPU time; increase -time")
		}
		for _, g := range c.gateways() {
			add := func(prompt string, cost func(promptCost) float64) {
				name := fmt.Sprintf("%s, %s, extra CPU / bare proxy", prompt, g.name)
				b.add(ratioFigure(name, "ms", column(costs[g.endpoint], cost), column(costs[bare], cost)))
			}
			add("400 KiB", func(p promptCost) float64 { return p.growing })
			add("cold 400 KiB", func(p promptCost) float64 { return p.cold })
		}
		return nil
	})
}

// promptCost sends each kind of prompt for one turn.
func (c *comparison) promptCost(ctx context.Context, e *endpoint, session *codingSession) (promptCost, error) {
	var cpu [3]float64
	for i, next := range []func() []byte{nil, session.extend, session.cold} {
		load := singleCalls
		if load.chat = true; next != nil {
			load.next = func(context.Context, *endpoint, []byte) ([]byte, error) { return next(), nil }
		}
		if _, err := e.run(ctx, load, 0, nil); err != nil { // opens the connections
			return promptCost{}, err
		}
		t, before, err := e.takeTurn(ctx, load, c.turnLength())
		if err != nil {
			return promptCost{}, err
		}
		if err := e.charge(ctx, &t, before); err != nil {
			return promptCost{}, err
		}
		cpu[i] = t.proxyCPU
	}
	return promptCost{growing: cpu[1] - cpu[0], cold: cpu[2] - cpu[0]}, nil
}
