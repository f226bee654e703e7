package main

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// noisyBatch is the number of events in a request of the noisy tenant, at every load.
const noisyBatch = 256

// tenants is a noisy and a quiet tenant on one cluster.
type tenants struct {
	noisy, quiet             *bench
	noisyAgents, quietAgents []*creto.Agent
	process                  *quietProcess
	conns                    []*grpc.ClientConn // the noisy tenant's, four to each node
	unsent                   []request          // signed by the noisy tenant and not yet committed
}

// sharedLoad is what both tenants saw during one load.
type sharedLoad struct {
	quiet     quietResult
	offered   float64 // events per second that the noisy tenant sent and got an answer for
	committed float64 // events per second of the noisy tenant
}

// fairness compares a quiet tenant's p99 while a noisy tenant offers ten times the cluster's
// capacity with its p99 while that tenant offers half of the capacity.
func (b *bench) fairness(ctx context.Context) error {
	peak, err := b.ingestRate(b.batchLoad())(ctx)
	if err != nil {
		return err
	}
	capacity := peak.rate
	var offered, committed []float64 // under overload, as multiples of the capacity
	var retries int64
	p99 := func(times float64) func(context.Context) (float64, error) {
		return func(ctx context.Context) (float64, error) {
			l, err := b.shareCluster(ctx, times*capacity, capacity)
			if times == overloadTimes {
				offered, committed = append(offered, l.offered/capacity), append(committed, l.committed/capacity)
			}
			retries += l.quiet.Retries
			return l.quiet.Latencies.summary()["p99_ms"], err
		}
	}
	overloaded, half, err := alternate(ctx, b, p99(overloadTimes), p99(0.5))
	if err != nil {
		return err
	}
	f := ratioFigure("quiet tenant's p99, overload / half load", "ms", overloaded, half)
	f.More["retries"] = float64(retries)
	b.add(expected(atMost(f, 5)))
	// The ratio above means nothing if the generator fell behind or the noisy tenant was starved.
	b.add(expected(atLeast(Figure{Name: "noisy tenant, offered / capacity", Value: median(offered), Unit: "x"}, 0.9*overloadTimes)))
	b.add(Figure{Name: "noisy tenant, committed / capacity", Value: median(committed), Unit: "x", More: map[string]float64{"capacity_events/s": capacity}})
	return nil
}

// shareCluster runs both tenants on a new cluster. On a reused one, compactions and audits of the
// overload would slow the half load and flatter the ratio.
func (b *bench) shareCluster(ctx context.Context, rate, capacity float64) (l sharedLoad, err error) {
	err = b.withCluster(ctx, func() (err error) {
		quiet := *b
		quiet.out = io.Discard
		t := &tenants{noisy: b, quiet: &quiet}
		if t.noisyAgents, err = b.agents(ctx, 8); err != nil {
			return err
		}
		if quiet.t, err = b.c.CreateTenant(ctx); err != nil {
			return err
		}
		if t.quietAgents, err = quiet.agents(ctx, 1); err != nil {
			return err
		}
		if t.process, err = startQuiet(ctx); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, t.process.close()) }()
		for i := range 4 * len(b.c.Nodes) {
			conn, err := b.dial(i % len(b.c.Nodes))
			if err != nil {
				return err
			}
			defer conn.Close()
			t.conns = append(t.conns, conn)
		}
		if _, err := t.load(ctx, capacity/2, capacity, time.Second); err != nil { // opens the connections
			return err
		}
		l, err = t.load(ctx, rate, capacity, min(b.seconds, 8*time.Second))
		return err
	})
	return l, err
}

// load runs both tenants. The noisy one offers rate events per second.
func (t *tenants) load(ctx context.Context, rate, capacity float64, length time.Duration) (l sharedLoad, err error) {
	// Refused requests are sent again, so the load needs only what can commit or be in flight.
	if missing := int(min(rate, 1.5*capacity)*length.Seconds()+rate)/noisyBatch + 1 - len(t.unsent); missing > 0 {
		more, err := t.noisy.sign(ctx, t.noisyAgents, missing*noisyBatch, noisyBatch, 1)
		if err != nil {
			return l, err
		}
		t.unsent = append(t.unsent, more...)
	}
	singles, err := t.quiet.sign(ctx, t.quietAgents, int(quietRate*length.Seconds()), 0, 1)
	if err != nil {
		return l, err
	}
	job := quietJob{Token: t.quiet.t.Token}
	for _, r := range singles {
		job.Requests = append(job.Requests, r.raw)
	}
	for _, n := range t.noisy.c.Nodes {
		job.Addresses = append(job.Addresses, n.GRPC)
	}
	if err := t.noisy.c.Settle(ctx); err != nil {
		return l, err
	}
	defer yield()()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() (err error) {
		l.quiet, err = t.process.run(job)
		return err
	})
	g.Go(func() (err error) {
		l.offered, l.committed, err = t.offer(ctx, rate, length)
		return err
	})
	err = g.Wait()
	return l, err
}

// offer sends the noisy tenant's requests open-loop through all nodes and ignores retry delays.
// It returns the answered and the committed events per second.
func (t *tenants) offer(ctx context.Context, rate float64, length time.Duration) (offered, committed float64, err error) {
	pool := make(chan request, len(t.unsent))
	for _, r := range t.unsent {
		pool <- r
	}
	g, ctx := errgroup.WithContext(t.noisy.authorized(ctx))
	var answered, sequenced atomic.Int64
	interval := time.Duration(noisyBatch / rate * float64(time.Second))
	start := time.Now()
	for i := 0; time.Duration(i)*interval < length && ctx.Err() == nil; i++ {
		time.Sleep(time.Until(start.Add(time.Duration(i) * interval)))
		g.Go(func() error {
			var r request
			select {
			case r = <-pool:
			default:
				return nil // all requests are unanswered or committed, so less is offered
			}
			var resp cretov1.SubmitResponse
			err := t.conns[i%len(t.conns)].Invoke(ctx, cretov1.EventService_Submit_FullMethodName, r.raw, &resp, grpc.ForceCodec(rawCodec{}))
			answered.Add(int64(r.events))
			if c := status.Code(err); c == codes.ResourceExhausted || c == codes.Unavailable {
				pool <- r
				return nil
			}
			for _, x := range resp.GetResults() {
				if x.GetState() == cretov1.Result_STATE_SEQUENCED {
					sequenced.Add(1)
				}
			}
			return err
		})
	}
	err = g.Wait()
	took := max(time.Since(start), length).Seconds()
	close(pool)
	t.unsent = t.unsent[:0]
	for r := range pool {
		t.unsent = append(t.unsent, r)
	}
	return float64(answered.Load()) / took, float64(sequenced.Load()) / took, err
}
