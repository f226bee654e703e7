package main

import (
	"context"
	"fmt"
	"time"

	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
)

// clusterNodes is the size of every measured cluster, except Tessera's.
const clusterNodes = 3

// loneBytes is the size of an individually signed event.
const loneBytes = 3578

// throughput is the result of one round of ingest.
type throughput struct {
	rate float64 // events per second
	cpu  float64 // µs per event, for all nodes and the client
}

func newThroughput(events int, rate float64, cpu time.Duration) throughput {
	return throughput{rate, float64(cpu.Microseconds()) / float64(events)}
}

func (t throughput) String() string {
	return fmt.Sprintf("%.0f/s (%.1f µs of CPU each)", t.rate, t.cpu)
}

func rateFigure(name string, ours, base []throughput) Figure {
	rate := func(t throughput) float64 { return t.rate }
	return ratioFigure(name, "events/s", column(ours, rate), column(base, rate))
}

// nodeCPUFigure compares CPU time per event and node. It includes the client on both sides, because
// a peer shares a process with its client.
func nodeCPUFigure(name string, ours, base []throughput, baseNodes float64) Figure {
	return ratioFigure(name+", CPU per event and node", "µs",
		column(ours, func(t throughput) float64 { return t.cpu / clusterNodes }),
		column(base, func(t throughput) float64 { return t.cpu / baseNodes }))
}

// ingestLoad is a closed-loop load of signed usage events.
type ingestLoad struct {
	name   string
	batch  int // events that share a signature; 0: each event has its own
	per    int // envelopes in a request
	flight int // concurrent requests
	warm   int // events sent before the measurement
	// audited makes a round last until every node has audited its events.
	audited bool
}

func (b *bench) loneLoad() ingestLoad {
	return ingestLoad{name: "lone", per: b.lone, flight: b.flight, warm: 4000}
}

// batchLoad has fewer concurrent requests: a leader accepts only a fifth of a second of work in advance.
func (b *bench) batchLoad() ingestLoad {
	return ingestLoad{name: "batch", batch: 256, per: 1, flight: max(1, b.flight/4), warm: 25_000}
}

// batchRatio compares batch-signed ingest on three nodes with Tessera on one, and prints bare Raft's rate.
func (b *bench) batchRatio(ctx context.Context) error {
	load := b.batchLoad()
	err := b.comparePeers(ctx, "batch", b.ingestRate(load),
		peerSide{"Tessera over HTTPS", 1, b.peerRate("tessera-http", "-callers", fmt.Sprint(load.flight), "-batch", fmt.Sprint(load.batch))},
		peerSide{"Tessera as a library", 1, b.peerRate("tessera")})
	if err != nil {
		return err
	}
	bare, err := b.peer(ctx, "raft", "-time", min(b.seconds, 5*time.Second).String())
	if err != nil {
		return err
	}
	b.add(Figure{Name: "limit: bare Raft cluster", Value: bare.Rate, Unit: "entries/s", Note: "no signatures, metering or state store"})
	return nil
}

// loneRatio compares individually signed ingest with etcd puts of the same size and concurrency.
func (b *bench) loneRatio(ctx context.Context) error {
	load := b.loneLoad()
	puts := b.peerRate("etcd-put", "-callers", fmt.Sprint(load.per*load.flight), "-value", fmt.Sprint(loneBytes))
	return b.comparePeers(ctx, "lone", b.ingestRate(load), peerSide{"etcd", clusterNodes, puts})
}

// auditedRatio compares a load whose signatures every node audits with the same load as nodes take it by
// default, where the audit rests.
func (b *bench) auditedRatio(ctx context.Context) error {
	for _, load := range []ingestLoad{b.batchLoad(), b.loneLoad()} {
		audited := load
		audited.name, audited.audited = load.name+"-audited", true
		with, without, err := alternate(ctx, b, b.ingestRate(audited, limitAuditLag), b.ingestRate(load))
		if err != nil {
			return err
		}
		b.add(rateFigure(load.name+", audited / not audited", with, without))
		b.add(nodeCPUFigure(load.name+", audited", with, without, clusterNodes))
	}
	return nil
}

// limitAuditLag makes all nodes audit without a rest. The limit is too long to pause a round.
func limitAuditLag(o *cluster.Options) {
	o.Edit = func(c *datadir.Config) { c.Limits.AuditLag = time.Hour }
}

// ingestRate is a side for alternate that returns the events per second that a new cluster commits.
func (b *bench) ingestRate(load ingestLoad, edits ...func(*cluster.Options)) func(context.Context) (throughput, error) {
	return func(ctx context.Context) (t throughput, err error) {
		err = b.withCluster(ctx, func() error {
			agents, err := b.agents(ctx, 8)
			if err != nil {
				return err
			}
			leader, err := b.c.Leader(ctx)
			if err != nil {
				return err
			}
			requests, err := b.warmUp(ctx, leader, agents, load)
			if err != nil {
				return err
			}
			if load.audited {
				if err := b.audited(ctx, allNodes, 0); err != nil {
					return err
				}
			}
			var l loaded
			used, err := b.cpuDuring(ctx, load.name, func() (err error) {
				start := time.Now()
				if l, err = b.drive(ctx, leader, requests, load.flight, 0, b.seconds); err == nil && load.audited {
					err = b.audited(ctx, allNodes, 0)
					l.took = time.Since(start)
				}
				return err
			})
			if err != nil {
				return err
			}
			t = newThroughput(l.events, float64(l.events)/l.took.Seconds(), used)
			return nil
		}, edits...)
		return t, err
	}
}

// warmUp sends a short load, and signs enough requests for one round at the rate that it saw.
func (b *bench) warmUp(ctx context.Context, leader int, agents []*creto.Agent, load ingestLoad) ([]request, error) {
	warm, err := b.sign(ctx, agents, load.warm, load.batch, load.per)
	if err != nil {
		return nil, err
	}
	w, err := b.drive(ctx, leader, warm, load.flight, 0, time.Minute)
	if err != nil {
		return nil, err
	}
	rate := float64(w.events) / w.took.Seconds()
	return b.sign(ctx, agents, int(rate*1.3*b.seconds.Seconds()), load.batch, load.per)
}
