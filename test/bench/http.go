package main

import (
	"context"
	"fmt"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/ports"
)

// httpRatio compares usage events over HTTPS with other systems' writes at the same concurrency. It
// also prints the rate of CloudEvents, which need a read barrier and an encrypted copy.
func (b *bench) httpRatio(ctx context.Context) error {
	size, callers := fmt.Sprint(len(fmt.Sprintf(usageRoute.body, 10_000, nhi.ID{}, maxAmount))), fmt.Sprint(httpCallers)
	err := b.comparePeers(ctx, "http", b.httpRate("http", usageRoute, b.seconds),
		peerSide{"etcd", clusterNodes, b.peerRate("etcd-put", "-callers", callers, "-value", size)},
		peerSide{"Tessera over HTTPS", 1, b.peerRate("tessera-http", "-callers", callers, "-batch", "1", "-small", size)},
		peerSide{"Valkey", clusterNodes, b.peerRate("valkey", "-callers", callers, "-valkey", b.valkey)})
	if err != nil {
		return err
	}
	cloudEvents, err := b.httpRate("cloudevents", cloudEventRoute, min(b.seconds, 5*time.Second))(ctx)
	if err != nil {
		return err
	}
	b.add(Figure{Name: "HTTP ingest of CloudEvents", Value: cloudEvents.rate, Unit: "events/s", Note: "one round"})
	return nil
}

// httpRate is a side for alternate that returns the events per second that a new cluster accepts
// through its leader's HTTPS API.
func (b *bench) httpRate(name string, route httpRoute, length time.Duration, edits ...func(*cluster.Options)) func(context.Context) (throughput, error) {
	return func(ctx context.Context) (t throughput, err error) {
		var pool ports.Pool
		defer pool.Close()
		addresses := make([]string, 3)
		for i := range addresses {
			if addresses[i], err = pool.Take(); err != nil {
				return t, err
			}
		}
		unused := addresses
		serveAPI := func(o *cluster.Options) {
			o.Edit = func(c *datadir.Config) { c.Listen.API, c.PlainAPI, unused = unused[0], false, unused[1:] }
		}
		err = b.withCluster(ctx, func() error {
			load, err := newHTTPLoad(ctx, b.t)
			if err != nil {
				return err
			}
			defer load.client.CloseIdleConnections()
			leader, err := b.c.Leader(ctx)
			if err != nil {
				return err
			}
			if _, err := load.run(ctx, addresses[leader], route, length/20); err != nil { // opens the connections
				return err
			}
			var rate float64
			warm := load.sent.Load()
			used, err := b.cpuDuring(ctx, name, func() (err error) {
				rate, err = load.run(ctx, addresses[leader], route, length)
				return err
			})
			if err != nil {
				return err
			}
			t = newThroughput(int(load.sent.Load()-warm), rate, used)
			return load.checkTotal(ctx)
		}, append(edits, serveAPI)...)
		return t, err
	}
}
