package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/test/fakes/provider"
)

const openStreams = 1000

var singleCalls = callLoad{key: "small", name: "1 KiB", concurrency: 1, chunks: 16}

// callLoads returns the loads of the inference row, in the order of measurement.
func callLoads() []callLoad {
	small := singleCalls
	small.minCalls = 10_000 // so that a p99 rests on 100 calls
	return []callLoad{
		small,
		{key: "large", name: "200 KiB, 50 calls/s", concurrency: 1, rate: 50, chunks: 16, next: conversations(turnBytes)},
		{key: "callers", name: "32 callers", concurrency: 32, chunks: 16},
		{key: "streams", name: "32 streams", concurrency: 32, chunks: 100, stream: true, script: "delay=5ms"},
	}
}

// chooseLoads returns the loads that names select. Their keys in names become the row's name.
func chooseLoads(names []string) []callLoad {
	all := slices.Contains(names, "rows") || slices.Contains(names, "inference")
	loads := slices.DeleteFunc(callLoads(), func(l callLoad) bool { return !all && !slices.Contains(names, l.key) })
	for i, name := range names {
		if slices.ContainsFunc(loads, func(l callLoad) bool { return l.key == name }) {
			names[i] = "inference"
		}
	}
	return loads
}

// comparison has several ways to call a provider.
type comparison struct {
	*bench
	direct        *endpoint
	commit, ahead *gateway
	servers       []*server // of other proxies
}

func (c *comparison) gateways() []*gateway { return []*gateway{c.commit, c.ahead} }

// withGateways runs fn with a new gateway in each admission mode. Each has its own cluster, so that
// the nodes' deferred work counts for the gateway that caused it.
func (b *bench) withGateways(ctx context.Context, agents agentSet, fn func(*comparison) error) error {
	_, err := b.withGateway(ctx, "commit", agents, func(commit *gateway) error {
		_, err := b.withGateway(ctx, "ahead", agents, func(ahead *gateway) error {
			upstream, err := provider.Start(provider.Options{})
			if err != nil {
				return err
			}
			defer upstream.Close()
			c := &comparison{bench: b, direct: newEndpoint("direct", upstream.URL, "unused"), commit: commit, ahead: ahead}
			defer func() {
				for _, s := range c.servers {
					s.stop()
				}
			}()
			return fn(c)
		})
		return err
	})
	return err
}

// inference compares both admission modes with LiteLLM's Rust gateway.
func (b *bench) inference(ctx context.Context) error {
	return b.withGateways(ctx, budgetedAgents, func(c *comparison) error {
		litellm, err := c.startLiteLLM(ctx)
		if err != nil {
			return err
		}
		sides := []*endpoint{litellm, c.commit.endpoint, c.ahead.endpoint}
		for _, e := range sides {
			if _, err := e.run(ctx, singleCalls, time.Second, nil); err != nil {
				return err
			}
		}
		if err := measureIdle(ctx, sides); err != nil {
			return err
		}
		for _, load := range b.callLoads {
			if err := c.compare(ctx, load, litellm); err != nil {
				return fmt.Errorf("%s: %w", load.name, err)
			}
		}
		for _, e := range sides {
			b.add(e.peakMemory())
		}
		if !slices.ContainsFunc(b.callLoads, func(l callLoad) bool { return l.stream }) {
			return nil
		}
		return errors.Join(c.holdStreams(ctx, c.commit), c.holdStreams(ctx, c.ahead))
	})
}

// compare reports both modes' CPU time and added latency under a load, as ratios to LiteLLM's.
func (c *comparison) compare(ctx context.Context, load callLoad, litellm *endpoint) error {
	rounds, err := c.takeTurns(ctx, load, litellm, c.commit.endpoint, c.ahead.endpoint)
	if err != nil {
		return err
	}
	for _, g := range c.gateways() {
		name, turns := load.name+", "+g.name, rounds[g.endpoint]
		cpu := ratioFigure(name+", CPU / LiteLLM", "ms", column(turns, turn.cpu), column(rounds[litellm], turn.cpu))
		cpu.More["gateway_ms"] = median(column(turns, func(t turn) float64 { return t.proxyCPU }))
		cpu.More["ledger_ms"] = median(column(turns, func(t turn) float64 { return t.ledgerCPU }))
		cpu.More["calls/s"] = median(column(turns, func(t turn) float64 { return t.calls() / t.length.Seconds() }))
		cpu.More["idle_cores"] = g.idleProxy + g.idleLedger
		c.add(cpu)
		for _, p := range []float64{0.5, 0.99} {
			c.add(ratioFigure(fmt.Sprintf("%s, added p%.0f / LiteLLM", name, 100*p), "ms", rounds.added(g.endpoint, c.direct, p), rounds.added(litellm, c.direct, p)))
		}
	}
	c.add(spareShare(load.name, rounds[c.ahead.endpoint]...))
	for _, g := range c.gateways() {
		if err := c.profileCalls(ctx, g, load); err != nil {
			return err
		}
	}
	if load.concurrency > 1 {
		return nil
	}
	return c.comparePinned(ctx, load, litellm)
}

// holdStreams reports a gateway's memory while many streams wait for the provider.
func (c *comparison) holdStreams(ctx context.Context, g *gateway) error {
	load := callLoad{concurrency: openStreams, chunks: 100, stream: true, script: "pause=hold"}
	var resident float64
	_, err := g.run(ctx, load, 0, func() {
		resident = residentMiB(g.pids[0])
		g.upstream.Release("hold")
	})
	if err != nil {
		return err
	}
	c.add(Figure{
		Name: fmt.Sprintf("%s, memory with %d open streams", g.name, openStreams), Value: resident, Unit: "MiB",
		More: map[string]float64{"peak_MiB": memoryMiB(g.pids[0], "VmHWM")},
	})
	return nil
}

// callLimit reports the least that a call can cost if it waits for a replicated reservation: a bare
// reverse proxy plus one commit of the bare Raft cluster.
func (b *bench) callLimit(ctx context.Context) error {
	upstream, err := provider.Start(provider.Options{})
	if err != nil {
		return err
	}
	defer upstream.Close()
	c := &comparison{bench: b, direct: newEndpoint("direct", upstream.URL, "unused")}
	bare, err := c.startBareProxy(ctx)
	if err != nil {
		return err
	}
	defer c.servers[0].stop()
	rounds, err := c.takeTurns(ctx, singleCalls, bare)
	if err != nil {
		return err
	}
	commit, err := b.peer(ctx, "raft", "-batch", "1", "-flight", "1", "-time", b.turnLength().String())
	if err != nil {
		return err
	}
	add := func(name string, proxy []float64, commit float64) {
		b.add(Figure{
			Name: "bare proxy and commit, " + name, Value: median(proxy) + commit, Unit: "ms",
			More: map[string]float64{"proxy_ms": median(proxy), "commit_ms": commit},
		})
	}
	add("CPU", column(rounds[bare], turn.cpu), commit.CPU/1000)
	add("added p50", rounds.added(bare, c.direct, 0.5), commit.P50)
	return nil
}
