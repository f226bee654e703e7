package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"time"
)

// peerResult is what test/peers prints: a rate, and latencies in milliseconds.
type peerResult struct {
	Rate float64 `json:"value"`
	P50  float64 `json:"p50_ms"`
	CPU  float64 `json:"cpu_us"` // per operation, for all nodes and the callers
	P99  float64 `json:"p99_ms"`
}

// peer runs one load of test/peers for one round, in a process that has ended when it returns.
func (b *bench) peer(ctx context.Context, load string, flags ...string) (r peerResult, err error) {
	args := append([]string{"-json", "-only", load, "-time", b.seconds.String(), "-dir", b.dir}, flags...)
	cmd := exec.CommandContext(ctx, b.peers, args...)
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, 10*time.Second
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return r, fmt.Errorf("run %s (built by `make bin/peers`): %w", b.peers, err)
	}
	if err := json.Unmarshal(out, &r); err != nil {
		return r, fmt.Errorf("read the result of %s: %w", load, err)
	}
	return r, nil
}

// peerRate is a side for alternate that returns the rate of one load of test/peers.
func (b *bench) peerRate(load string, flags ...string) func(context.Context) (throughput, error) {
	return func(ctx context.Context) (throughput, error) {
		r, err := b.peer(ctx, load, flags...)
		return throughput{r.Rate, r.CPU}, err
	}
}

// A peerSide is another system that does a row's work.
type peerSide struct {
	name    string
	nodes   float64
	measure func(context.Context) (throughput, error)
}

// comparePeers measures Creto and then each peer, b.rounds times, and reports the ratios.
func (b *bench) comparePeers(ctx context.Context, name string, measure func(context.Context) (throughput, error), peers ...peerSide) error {
	sides := append([]peerSide{{"Creto", clusterNodes, measure}}, peers...)
	rounds := make([][]throughput, len(sides))
	for round := 1; round <= b.rounds; round++ {
		for i, s := range sides {
			t, err := s.measure(ctx)
			if err != nil {
				return err
			}
			fmt.Fprintf(b.out, "  round %d, %s: %s\n", round, s.name, t)
			rounds[i] = append(rounds[i], t)
		}
	}
	for i, p := range peers {
		b.add(rateFigure(name+" / "+p.name, rounds[0], rounds[i+1]))
		b.add(nodeCPUFigure(name+" / "+p.name, rounds[0], rounds[i+1], p.nodes))
	}
	return nil
}
