package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/server/datadir"
)

const (
	diskAgents   = 100
	diskCallRate = 10 // per second, of all agents
	// diskWarmUp covers each agent's first call, and the second, which tells the gateway its pace.
	diskWarmUp = 2 * diskAgents / diskCallRate * time.Second
)

// diskPerCall reports how much a steady rate of calls adds to each node's state store. For each mode,
// a second cluster stops after the warm-up. It gives the size of the setup, the first calls and the
// return of the last spares.
func (b *bench) diskPerCall(ctx context.Context) error {
	length := time.Duration(b.rounds) * b.seconds
	modes := []string{"commit", "ahead"}
	var base, loaded [2]steadyRun
	runs, ctx := errgroup.WithContext(ctx)
	for i, mode := range modes {
		runs.Go(func() error { return base[i].run(ctx, b, mode, 0) })
		runs.Go(func() error { return loaded[i].run(ctx, b, mode, length) })
	}
	if err := runs.Wait(); err != nil {
		return err
	}
	for i, r := range loaded {
		perCall := column(r.sizes, func(size float64) float64 { return (size - median(base[i].sizes)) / r.calls() })
		if slices.Min(perCall) <= 0 {
			return fmt.Errorf("a state store did not grow: %.0f bytes after the warm-up, %.0f at the end", base[i].sizes, r.sizes)
		}
		name := fmt.Sprintf("%d calls/s, %s, ", diskCallRate, modes[i])
		b.add(Figure{
			Name: name + "disk per call and node", Value: slices.Max(perCall), Unit: "bytes",
			More: map[string]float64{"min": slices.Min(perCall), "calls": r.calls()},
		})
		b.add(Figure{
			Name: name + "CPU of all three nodes", Value: r.ledgerCPU * diskCallRate / 1000, Unit: "cores",
			More: map[string]float64{"gateway_cores": r.proxyCPU * diskCallRate / 1000, "ledger_MiB": r.ledgerMiB},
		})
	}
	b.add(spareShare(fmt.Sprint(diskCallRate, " calls/s"), loaded[1].turn))
	return nil
}

// steadyRun is the result of evenly spaced calls by each agent in turn.
type steadyRun struct {
	turn                // after the warm-up
	sizes     []float64 // of each node's state store after a clean stop, which flushes the memtables
	ledgerMiB float64
}

// run sends calls to a new gateway for the warm-up, and then for length.
func (r *steadyRun) run(ctx context.Context, b *bench, admission string, length time.Duration) error {
	dir, err := b.withGateway(ctx, admission, agentSet{count: diskAgents}, func(g *gateway) error {
		warmUp := pacedCalls(diskWarmUp, diskCallRate)
		measured := make(chan usage, 1)
		times, err := atRate(ctx, diskWarmUp+length, diskCallRate, func(ctx context.Context, n int) error {
			if n == warmUp {
				before, err := g.usage(ctx)
				if measured <- before; err != nil {
					return err
				}
			}
			load := singleCalls
			load.script = fmt.Sprint("tag=", n) // equal request digests would compress
			_, err := g.call(ctx, g.keys[n%len(g.keys)], load, load.body(), func() {})
			return err
		})
		if err != nil || len(times) == warmUp {
			return err
		}
		r.times, r.ledgerMiB = times[warmUp:], memoryMiB(g.ledgerPID, "VmHWM")
		return g.charge(ctx, &r.turn, <-measured)
	})
	if err != nil {
		return err
	}
	r.sizes, err = storeSizes(dir)
	return err
}

// storeSizes returns the size of each node's state store in the directory of a stopped cluster.
func storeSizes(dir string) (sizes []float64, err error) {
	stores, err := filepath.Glob(filepath.Join(dir, "data", "node*", datadir.StateDir))
	if err != nil {
		return nil, err
	}
	if len(stores) != clusterNodes {
		return nil, fmt.Errorf("found %d state stores in %s, want %d", len(stores), dir, clusterNodes)
	}
	for _, store := range stores {
		size, err := fileBytes(store, ".sst", ".blob")
		if err != nil {
			return nil, err
		}
		sizes = append(sizes, float64(size))
	}
	return sizes, nil
}
