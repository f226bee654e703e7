package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/test/cluster"
)

// Epochs that an audit may lie behind what is published when a load ends, and still have kept up with it: it looks once a second, at most four epochs are sealed in one,
// and it needs some time for them.
const auditSlack = 8

// auditRate finds the highest of a row of rates of lone events at which the other nodes verify again what the leader has let in as fast
// as it comes: each rate for some seconds, from an audit that has caught up.
func (b *bench) auditRate(ctx context.Context) error {
	agents, err := b.agents(ctx, 8)
	if err != nil {
		return err
	}
	leader, err := b.c.Leader(ctx)
	if err != nil {
		return err
	}
	length := min(8*time.Second, b.seconds)
	best, more := 0.0, make(map[string]float64)
	for rate := 500.0; rate <= 16000; rate *= 1.4 {
		requests, err := b.sign(ctx, agents, int(rate*length.Seconds()), 0, b.lone)
		if err != nil {
			return err
		}
		if err := b.audited(ctx, leader, 1); err != nil {
			return err
		}
		l, err := b.drive(ctx, leader, requests, 4*b.flight, rate, 5*time.Minute)
		if err != nil {
			return err
		}
		lag, err := b.auditLag(ctx, leader)
		if err != nil {
			return err
		}
		got := float64(l.events) / l.took.Seconds()
		more[fmt.Sprintf("lag_at_%.0f/s", got)] = lag
		if lag > auditSlack || got < 0.9*rate {
			break
		}
		best = got
	}
	b.add(Figure{Name: "lone-signed, audit by all keeps up", Value: best, Unit: "events/s", More: more,
		Note: fmt.Sprintf("highest of rates 1.4 apart, %v each; lags are epochs at the end", length)})
	return nil
}

// allNodes stands for no leader, so that every node's audit counts.
const allNodes = -1

// auditLag is the greatest lag of the nodes that do not lead, in epochs.
func (b *bench) auditLag(ctx context.Context, leader int) (float64, error) {
	most := 0.0
	for i, n := range b.c.Nodes {
		if i == leader {
			continue
		}
		text, err := cluster.Get(ctx, "http://"+n.Metrics+"/metrics", "")
		if err != nil {
			return 0, err
		}
		found := false
		for line := range strings.SplitSeq(string(text), "\n") {
			value, ok := strings.CutPrefix(line, "creto_audit_lag ")
			if !ok {
				continue
			}
			v, err := strconv.ParseFloat(value, 64)
			if err != nil {
				return 0, fmt.Errorf("metric creto_audit_lag: line %q", line)
			}
			most, found = max(most, v), true
		}
		if !found {
			return 0, fmt.Errorf("node %d does not say how far its audit has come", i)
		}
	}
	return most, nil
}

// audited waits until the audits are at most some epochs behind.
func (b *bench) audited(ctx context.Context, leader int, epochs float64) error {
	for end := time.Now().Add(10 * time.Minute); time.Now().Before(end); {
		lag, err := b.auditLag(ctx, leader)
		if err != nil {
			return err
		}
		if lag <= epochs {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
	return fmt.Errorf("the audits have not caught up within ten minutes")
}
