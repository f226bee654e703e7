package main

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/test/cluster"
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
