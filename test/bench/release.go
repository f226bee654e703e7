package main

import (
	"context"
	"fmt"
	"time"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
)

// A side measures one round on a new cluster. name keeps its profiles apart.
type side func(name string, edit func(*cluster.Options)) func(context.Context) (throughput, error)

// releaseRows compare the ledger's own jobs with another binary, by default the latest release.
func (b *bench) releaseRows() []part {
	ingest := func(load ingestLoad) side {
		return func(name string, edit func(*cluster.Options)) func(context.Context) (throughput, error) {
			load.name = name
			return b.ingestRate(load, edit)
		}
	}
	queries := func(callers int) side {
		return func(name string, edit func(*cluster.Options)) func(context.Context) (throughput, error) {
			return b.queryRate(name, callers, edit)
		}
	}
	http := func(name string, edit func(*cluster.Options)) func(context.Context) (throughput, error) {
		return b.httpRate(name, usageRoute, b.seconds, edit)
	}
	row := func(name, work string, measure func() side) part {
		return part{"release-" + name, work + ", against another binary", func(ctx context.Context) error { return b.releaseRatio(ctx, name, measure()) }}
	}
	return []part{
		row("batch", "batch-signed events", func() side { return ingest(b.batchLoad()) }),
		row("lone", "individually signed events", func() side { return ingest(b.loneLoad()) }),
		row("http", "events over HTTP", func() side { return http }),
		row("query", "a follower's quota queries by one caller", func() side { return queries(1) }),
		row("queries", "a follower's quota queries by 64 callers", func() side { return queries(64) }),
		{"release-call", "model calls, against another binary", b.releaseCalls},
	}
}

func (b *bench) releaseRatio(ctx context.Context, name string, measure side) error {
	base, err := b.otherBinary(b.dir)
	if err != nil {
		return err
	}
	// Each binary creates its own cluster, and so runs at its own feature level.
	run := func(bin string) func(*cluster.Options) { return func(o *cluster.Options) { o.Release = bin } }
	ours, theirs, err := alternate(ctx, b, measure(name+"-new", run(b.bin)), measure(name+"-base", run(base)))
	if err != nil {
		return err
	}
	name = fmt.Sprint(name, " / release")
	b.add(rateFigure(name, ours, theirs))
	b.add(nodeCPUFigure(name, ours, theirs, clusterNodes))
	return nil
}

// releaseCalls compares one caller's small model calls in both admission modes.
func (b *bench) releaseCalls(ctx context.Context) error {
	base, err := b.otherBinary(b.dir)
	if err != nil {
		return err
	}
	other := &bench{out: b.out, dir: b.dir, bin: base}
	for _, admission := range []string{"commit", "ahead"} {
		_, err := b.withGateway(ctx, admission, budgetedAgents, func(ours *gateway) error {
			_, err := other.withGateway(ctx, admission, budgetedAgents, func(theirs *gateway) error {
				return b.compareGateways(ctx, "call with "+admission+" / release", ours.endpoint, theirs.endpoint)
			})
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) compareGateways(ctx context.Context, name string, ours, theirs *endpoint) error {
	upstream, err := provider.Start(provider.Options{})
	if err != nil {
		return err
	}
	defer upstream.Close()
	c := &comparison{bench: b, direct: newEndpoint("direct", upstream.URL, "unused")}
	sides := []*endpoint{ours, theirs}
	for _, e := range sides {
		if _, err := e.run(ctx, singleCalls, time.Second, nil); err != nil {
			return err
		}
	}
	if err := measureIdle(ctx, sides); err != nil {
		return err
	}
	rounds, err := c.takeTurns(ctx, singleCalls, sides...)
	if err != nil {
		return err
	}
	b.add(ratioFigure(name+", CPU", "ms", column(rounds[ours], turn.cpu), column(rounds[theirs], turn.cpu)))
	b.add(ratioFigure(name+", added p50", "ms", rounds.added(ours, c.direct, 0.5), rounds.added(theirs, c.direct, 0.5)))
	return nil
}
