package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// loneSigned: events with a signature each.
func (b *bench) loneSigned(ctx context.Context) error {
	return b.throughput(ctx, "lone-signed", b.loneLoad())
}

// batchSigned: 256 events to a signature.
func (b *bench) batchSigned(ctx context.Context) error {
	return b.throughput(ctx, "batch-signed (256)", b.batchLoad())
}

// throughput measures what the cluster takes at most, then the latency at half of that, and what is written.
func (b *bench) throughput(ctx context.Context, name string, load ingestLoad) error {
	batch, per, flight := load.batch, load.per, load.flight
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
	before, err := b.written()
	if err != nil {
		return err
	}
	stop, err := b.lag(ctx, leader)
	if err != nil {
		return err
	}
	cpu, err := b.cpu()
	if err != nil {
		return err
	}
	fmt.Fprintf(b.out, "  loading node %d, which leads, for %v\n", leader, b.seconds)
	used, total := busy()
	l, err := b.drive(ctx, leader, requests, flight, 0, b.seconds)
	lag := stop()
	if err != nil {
		return err
	}
	used2, total2 := busy()
	spent, err := b.cpu()
	if err != nil {
		return err
	}
	more := l.calls.summary()
	more["seconds"], more["events"], more["pushed_back"] = l.took.Seconds(), float64(l.events), float64(l.retries)
	note := fmt.Sprintf("%d lone events to a request, %d requests under way", per, flight)
	if batch > 0 {
		note = fmt.Sprintf("one batch to a request, %d requests under way", flight)
	}
	b.add(Figure{Name: name + ", committed", Value: float64(l.events) / l.took.Seconds(), Unit: "events/s", More: more, Note: note})
	m := lag.summary()
	b.add(Figure{Name: name + ", published after", Value: m["p99_ms"], Unit: "ms p99", More: m})
	// What else runs on the machine takes its share: processor time says what the figure would be without.
	ours, work := time.Duration(0), make(map[string]float64)
	for i := range spent {
		d := spent[i] - cpu[i]
		ours += d
		role := "client"
		if i == leader {
			role = "leader"
		} else if i < len(b.c.Nodes) {
			role = fmt.Sprintf("follower%d", i)
		}
		work[role+"_µs"] = float64(d.Microseconds()) / float64(l.events)
	}
	work["others_cores"] = float64(b.report.Machine.Cores)*(used2-used)/(total2-total) - ours.Seconds()/l.took.Seconds()
	work["alone_events/s"] = float64(b.report.Machine.Cores) * float64(l.events) / ours.Seconds()
	b.add(Figure{Name: name + ", processor time", Value: float64(ours.Microseconds()) / float64(l.events), Unit: "µs/event", More: work, Note: "all nodes and the client"})
	if err := b.c.Settle(ctx); err != nil {
		return err
	}
	after, err := b.written()
	if err != nil {
		return err
	}
	most, size := 0.0, float64(l.bytes)/float64(l.events)
	for i := range after {
		most = max(most, float64(after[i]-before[i])/float64(l.events))
	}
	b.add(Figure{Name: name + ", written per node", Value: most, Unit: "B/event", More: map[string]float64{"signed_bytes": size}, Note: "raft log, state store and local store, as /proc counts them"})

	// Latency at half of that, where the queue is not always full, and where the other nodes do not still verify what they were given at
	// full speed.
	if err := b.audited(ctx, leader, 1); err != nil {
		return err
	}
	pace := float64(l.events) / l.took.Seconds() / 2
	paced, err := b.sign(ctx, agents, int(pace*min(10, b.seconds.Seconds())), batch, per)
	if err != nil {
		return err
	}
	p, err := b.drive(ctx, leader, paced, 4*flight, pace, 5*time.Minute)
	if err != nil {
		return err
	}
	m = p.calls.summary()
	b.add(Figure{Name: name + ", latency at half that rate", Value: m["p99_ms"], Unit: "ms p99", More: m, Note: fmt.Sprintf("%.0f/s", float64(p.events)/p.took.Seconds())})
	return nil
}

// quotaQuery measures linearizable reads of a quota on a cluster without writes: their latency at
// 1,000 per second on the leader and on a follower, and the leader's highest rate.
func (b *bench) quotaQuery(ctx context.Context) error {
	account, err := b.t.Account(ctx, "tok", 1000)
	if err != nil {
		return err
	}
	leader, err := b.c.Leader(ctx)
	if err != nil {
		return err
	}
	query := func(node, connections int, g generator) (latencies, error) {
		conns, closeAll, err := b.dialMany(node, connections)
		if err != nil {
			return nil, err
		}
		defer closeAll()
		return g.run(b.authorized(ctx), func(ctx context.Context, caller, _ int) error {
			return b.getQuota(ctx, conns[caller%len(conns)], account)
		})
	}
	const callers, rate = 64, 1000
	length := min(10*time.Second, b.seconds)
	for i, role := range []string{"leader", "follower"} {
		took, err := query((leader+i)%len(b.c.Nodes), 1, generator{callers: callers, length: time.Minute, calls: pacedCalls(length, rate), rate: rate})
		if err != nil {
			return err
		}
		m := took.summary()
		b.add(Figure{Name: "linearizable quota query, " + role, Value: m["p99_ms"], Unit: "ms p99", More: m, Note: fmt.Sprintf("%d/s for %v", rate, length)})
	}
	start := time.Now()
	took, err := query(leader, 4, generator{callers: callers, length: length})
	if err != nil {
		return err
	}
	b.add(Figure{Name: "linearizable quota query, highest rate", Value: float64(len(took)) / time.Since(start).Seconds(), Unit: "reads/s", More: took.summary()})
	return nil
}

// leaderKill: how long after kill -9 of the leader writes are acknowledged again, several times.
func (b *bench) leaderKill(ctx context.Context) error {
	account, err := b.t.Account(ctx, "tok", 0)
	if err != nil {
		return err
	}
	var took latencies
	const rounds = 5
	for range rounds {
		// A healthy cluster: the node that was killed before has everything again, and could lead.
		if err := b.c.Settle(ctx); err != nil {
			return err
		}
		leader, err := b.c.Leader(ctx)
		if err != nil {
			return err
		}
		p, err := b.t.Worker(ctx, nil)
		if err != nil {
			return err
		}
		// Clients of all three nodes, as they would be: one writer for each, none of which knows who leads.
		var writers errgroup.Group
		first := make(chan time.Duration, len(b.c.Nodes))
		start := time.Now()
		if err := b.c.Kill(leader); err != nil {
			return err
		}
		wctx, cancel := context.WithTimeout(ctx, time.Minute)
		for i := range b.c.Nodes {
			if i == leader {
				continue
			}
			conn, err := b.dial(i)
			if err != nil {
				cancel()
				return err
			}
			defer conn.Close()
			a, err := b.t.Act(p, account)
			if err != nil {
				cancel()
				return err
			}
			writers.Go(func() error {
				for wctx.Err() == nil {
					s, err := a.Sign(kind.Usage, randomUsage())
					if err != nil {
						return err
					}
					tctx, stop := context.WithTimeout(b.authorized(wctx), 500*time.Millisecond)
					_, err = cretov1.NewEventServiceClient(conn).Submit(tctx, &cretov1.SubmitRequest{Tenant: b.t.ID[:], Envelopes: []*cretov1.Envelope{s.Message()}})
					stop()
					if err == nil {
						first <- time.Since(start)
						return nil
					}
					select {
					case <-wctx.Done():
					case <-time.After(10 * time.Millisecond):
					}
				}
				return wctx.Err()
			})
		}
		err = writers.Wait()
		cancel()
		if err != nil {
			return err
		}
		took = append(took, <-first)
		if err := b.c.StartNode(leader); err != nil {
			return err
		}
		if err := b.c.WaitNode(ctx, leader); err != nil {
			return err
		}
	}
	m := took.summary()
	b.add(Figure{Name: "leader killed, writes resume", Value: m["max_ms"] / 1000, Unit: "s max", More: m, Note: fmt.Sprintf("%d rounds", rounds)})
	return nil
}

// restart: from the start of a killed node's process to ready, with everything in its log.
func (b *bench) restart(ctx context.Context) error {
	leader, err := b.c.Leader(ctx)
	if err != nil {
		return err
	}
	follower := (leader + 1) % len(b.c.Nodes)
	if err := b.c.Settle(ctx); err != nil {
		return err
	}
	st, err := b.c.Status(ctx, leader)
	if err != nil {
		return err
	}
	if err := b.c.Kill(follower); err != nil {
		return err
	}
	start := time.Now()
	if err := b.c.StartNode(follower); err != nil {
		return err
	}
	if err := b.c.WaitNode(ctx, follower); err != nil {
		return err
	}
	// Ready is not enough: it must also have what it had, which it reads again from its Raft log.
	if err := b.c.Settle(ctx); err != nil {
		return err
	}
	took := time.Since(start)
	rss := residentMiB(b.c.PID(follower))
	b.add(Figure{
		Name: "restart after kill -9, caught up", Value: took.Seconds(), Unit: "s", More: map[string]float64{"resident_MiB": rss},
		Note: fmt.Sprintf("%d log entries in %s", st.GetLastIndex(), filepath.Base(b.c.Nodes[follower].Dir)),
	})
	return nil
}

// residentMiB is the memory that a process holds now.
func residentMiB(pid int) float64 { return memoryMiB(pid, "VmRSS") }

// residentPeakMiB is the most that this process has held.
func residentPeakMiB() float64 { return memoryMiB(os.Getpid(), "VmHWM") }

func memoryMiB(pid int, what string) float64 {
	v, _, _ := strings.Cut(field("/proc/"+strconv.Itoa(pid)+"/status", what), " ")
	kib, err := strconv.ParseFloat(v, 64)
	if err != nil {
		return 0
	}
	return kib / 1024
}
