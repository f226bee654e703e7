package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/cluster"
)

// Calls per second. The rates are coprime, so reads arrive in every phase of a write.
const (
	followerWriteRate = 200
	followerReadRate  = 499
)

// readLatency is in milliseconds.
type readLatency struct{ p50, p99 float64 }

func (l readLatency) String() string { return fmt.Sprintf("p50 %.2f ms, p99 %.2f ms", l.p50, l.p99) }

// followerRatio compares linearizable reads on a follower with etcd's, with and without writes at the leader.
func (b *bench) followerRatio(ctx context.Context) error {
	for _, writeRate := range []int{followerWriteRate, 0} {
		ours, etcd, err := alternate(ctx, b, b.followerReads(writeRate), func(ctx context.Context) (readLatency, error) {
			r, err := b.peer(ctx, "etcd-follower", "-value", fmt.Sprint(loneBytes),
				"-write-rate", fmt.Sprint(writeRate), "-read-rate", fmt.Sprint(followerReadRate))
			return readLatency{r.P50, r.P99}, err
		})
		if err != nil {
			return err
		}
		name := fmt.Sprintf("follower quota query / etcd, %d writes/s", writeRate)
		p50, p99 := func(l readLatency) float64 { return l.p50 }, func(l readLatency) float64 { return l.p99 }
		b.add(ratioFigure(name+", p50", "ms", column(ours, p50), column(etcd, p50)))
		b.add(ratioFigure(name+", p99", "ms", column(ours, p99), column(etcd, p99)))
	}
	return nil
}

// A quotaReader queries a follower for the quota that the cluster's writes are charged to.
type quotaReader struct {
	*bench
	account          nhi.ID
	leader, follower *grpc.ClientConn
	writes           []request // signed, and not sent yet
}

// withQuotaReader runs fn on a new cluster, whose quota has been charged.
func (b *bench) withQuotaReader(ctx context.Context, writes int, fn func(context.Context, *quotaReader) error, edits ...func(*cluster.Options)) error {
	return b.withCluster(ctx, func() error {
		agents, err := b.agents(ctx, 1)
		if err != nil {
			return err
		}
		r := &quotaReader{bench: b, account: agents[0].Account()}
		if r.writes, err = b.sign(ctx, agents, writes+1, 0, 1); err != nil {
			return err
		}
		at, err := b.c.Leader(ctx)
		if err != nil {
			return err
		}
		if r.leader, err = b.dial(at); err != nil {
			return err
		}
		defer r.leader.Close()
		if r.follower, err = b.dial((at + 1) % len(b.c.Nodes)); err != nil {
			return err
		}
		defer r.follower.Close()
		ctx := b.authorized(ctx)
		if _, err := submitRaw(ctx, r.leader, r.writes[writes]); err != nil {
			return err
		}
		return fn(ctx, r)
	}, edits...)
}

// followerReads is a side for alternate that reads at a fixed rate.
func (b *bench) followerReads(writeRate int) func(context.Context) (readLatency, error) {
	return func(ctx context.Context) (l readLatency, err error) {
		writes := pacedCalls(time.Second, writeRate) + pacedCalls(b.seconds, writeRate)
		err = b.withQuotaReader(ctx, writes, func(ctx context.Context, r *quotaReader) error {
			if _, err := r.paced(ctx, time.Second, writeRate); err != nil {
				return err
			}
			used, err := b.cpuDuring(ctx, fmt.Sprint("follower", writeRate), func() (err error) {
				l, err = r.paced(ctx, b.seconds, writeRate)
				return err
			})
			if err == nil {
				fmt.Fprintf(b.out, "  nodes and client used %.2f cores\n", used.Seconds()/b.seconds.Seconds())
			}
			return err
		})
		return l, err
	}
}

func (r *quotaReader) paced(ctx context.Context, length time.Duration, writeRate int) (readLatency, error) {
	var g errgroup.Group
	if writeRate > 0 {
		writes := r.writes
		r.writes = writes[pacedCalls(length, writeRate):]
		g.Go(func() error {
			_, err := atRate(ctx, length, writeRate, func(ctx context.Context, n int) error {
				_, err := submitRaw(ctx, r.leader, writes[n])
				return err
			})
			return err
		})
	}
	reads, err := atRate(ctx, length, followerReadRate, func(ctx context.Context, _ int) error { return r.getQuota(ctx, r.follower, r.account) })
	m := reads.summary()
	return readLatency{m["p50_ms"], m["p99_ms"]}, errors.Join(err, g.Wait())
}

// queryRate is a side for alternate that reads in a closed loop, without writes.
func (b *bench) queryRate(name string, callers int, edits ...func(*cluster.Options)) func(context.Context) (throughput, error) {
	return func(ctx context.Context) (t throughput, err error) {
		err = b.withQuotaReader(ctx, 0, func(ctx context.Context, r *quotaReader) error {
			read := func(ctx context.Context, _, _ int) error { return r.getQuota(ctx, r.follower, r.account) }
			reads, err := generator{callers: callers, length: time.Second}.run(ctx, read)
			if err != nil {
				return err
			}
			used, err := b.cpuDuring(ctx, name, func() (err error) {
				reads, err = generator{callers: callers, length: b.seconds}.run(ctx, read)
				return err
			})
			t = newThroughput(len(reads), float64(len(reads))/b.seconds.Seconds(), used)
			return err
		}, edits...)
		return t, err
	}
}

func (b *bench) getQuota(ctx context.Context, conn *grpc.ClientConn, account nhi.ID) error {
	r, err := cretov1.NewMeterServiceClient(conn).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: b.t.ID[:], Account: account[:], Meter: "tok"})
	if err == nil && !r.GetRead().GetLinearizable() {
		return errors.New("a quota query was not linearizable")
	}
	return err
}
