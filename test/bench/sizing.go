package main

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
)

const sizingMonth = 30 * 24 * time.Hour

// footprint is what one steady load cost the busiest node.
type footprint struct {
	events     int
	cores      float64
	memoryMiB  float64
	stateBytes int64 // after a clean stop, including the cluster's setup
}

// sizing sends the average rate of 1, 100 and 1,000 million events a month, and extrapolates the
// growth of a node's state to a month. A cluster without events gives the size of the setup.
func (b *bench) sizing(ctx context.Context) error {
	idle, err := b.footprintAt(ctx, 0, 0)
	if err != nil {
		return err
	}
	b.add(Figure{Name: "sizing, idle", Value: idle.cores, Unit: "cores", More: map[string]float64{"memory_MiB": idle.memoryMiB}})
	for _, load := range []struct {
		millions float64
		batch    int
	}{{1, 0}, {100, 0}, {1000, 0}, {100, 256}, {1000, 256}} {
		perMonth := load.millions * 1e6
		f, err := b.footprintAt(ctx, perMonth/sizingMonth.Seconds(), load.batch)
		if err != nil {
			return err
		}
		perEvent := float64(f.stateBytes-idle.stateBytes) / float64(f.events)
		b.add(Figure{
			Name:  fmt.Sprintf("sizing, %g million, %d per signature", load.millions, max(load.batch, 1)),
			Value: perEvent * perMonth / 1e9, Unit: "GB/month", Note: fmt.Sprintf("extrapolated from %d events", f.events),
			More: map[string]float64{"bytes/event": perEvent, "cores": f.cores, "memory_MiB": f.memoryMiB},
		})
	}
	return nil
}

// footprintAt sends evenly spaced requests to a new cluster, at rate events per second. Each request
// has one batch, or one individually signed event if batch is 0.
func (b *bench) footprintAt(ctx context.Context, rate float64, batch int) (f footprint, err error) {
	err = b.withCluster(ctx, func() error {
		agents, err := b.agents(ctx, 8)
		if err != nil {
			return err
		}
		leader, err := b.c.Leader(ctx)
		if err != nil {
			return err
		}
		var requests []request
		if rate > 0 {
			if requests, err = b.sign(ctx, agents, max(1, int(rate*b.seconds.Seconds())), batch, 1); err != nil {
				return err
			}
		}
		before, err := b.cpu()
		if err != nil {
			return err
		}
		start := time.Now()
		l, err := b.drive(ctx, leader, requests, b.flight, rate, 2*b.seconds)
		if err != nil {
			return err
		}
		time.Sleep(max(time.Until(start.Add(b.seconds)), 2*time.Second)) // until the last event is sealed
		after, err := b.cpu()
		if err != nil {
			return err
		}
		f.events = l.events
		for i := range b.c.Nodes {
			f.cores = max(f.cores, (after[i]-before[i]).Seconds()/time.Since(start).Seconds())
			f.memoryMiB = max(f.memoryMiB, memoryMiB(b.c.PID(i), "VmHWM"))
		}
		if err := b.c.Stop(); err != nil { // flushes the memtables
			return err
		}
		f.stateBytes, err = fileBytes(filepath.Join(b.c.Nodes[leader].Dir, datadir.StateDir), ".sst", ".blob")
		return err
	}, productionTime)
	return f, err
}

// productionTime makes a cluster certify its time as a deployed one does.
func productionTime(o *cluster.Options) {
	o.Init = func(c *datadir.InitConfig) { c.Test = false }                      // a test ledger certifies every second
	o.Edit = func(c *datadir.Config) { c.Time.MaxError = 10 * time.Millisecond } // the nodes share a clock
}

// fileBytes returns the total size of the files below dir that have one of the extensions.
func fileBytes(dir string, extensions ...string) (size int64, err error) {
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !slices.Contains(extensions, filepath.Ext(path)) {
			return err
		}
		info, err := d.Info()
		if err == nil {
			size += info.Size()
		}
		return err
	})
	return size, err
}
