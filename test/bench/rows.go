package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
)

// part is a workload that -only can name.
type part struct {
	name, legend string
	run          func(context.Context) error
}

func partNames(parts []part) string {
	var names []string
	for _, p := range parts {
		names = append(names, p.name)
	}
	return strings.Join(names, ", ")
}

// rows are what `make bench` runs. Each starts and stops its own servers.
func (b *bench) rows() []part {
	return append([]part{
		{"inference", "CPU time and added latency of model calls, against LiteLLM's Rust gateway", b.inference},
		{"limit", "the least that a call with its own commit can cost", b.callLimit},
		{"supervised", "added latency of a supervised turn, ahead against commit", b.supervisedTurns},
		{"prompt", "gateway CPU time per call by prompt, against a bare reverse proxy", b.promptRatio},
		{"disk", "growth of a node's state store per model call", b.diskPerCall},
		{"turn", "node CPU time and disk per paced turn of Claude Code, against another binary", b.turnCost},
		{"rollup", "query times with ten times the events, against the smaller month", b.monthRatio},
		{"follower", "read latency, against etcd", b.followerRatio},
		{"http", "events per second, against etcd, Tessera and Valkey", b.httpRatio},
		{"batch", "events per second, against Tessera", b.batchRatio},
		{"lone", "events per second, against etcd", b.loneRatio},
		{"audited", "events per second that every node also audits", b.auditedRatio},
		{"hook", "client CPU time per allowed tool call, against another binary", b.hookRatio},
		{"policy", "decisions per second, against cedar-go", b.policyRatio},
	}, b.releaseRows()...)
}

// details are what `make bench-details` runs, in this order, on one shared cluster.
func (b *bench) details() []part {
	return []part{
		{"lone-detail", "rate, cost and latency of individually signed events", b.loneSigned},
		{"audit", "highest rate at which the signature audit keeps up", b.auditRate},
		{"batch-detail", "rate, cost and latency of batch-signed events", b.batchSigned},
		{"query", "quota queries without writes", b.quotaQuery},
		{"enforce", "in-process policy and quota decisions", b.enforced},
		{"kill", "time until writes resume after a leader crash", b.leaderKill},
		{"restart", "time until a killed follower has caught up", b.restart},
	}
}

// others run only by name. Each starts and stops its own servers.
func (b *bench) others() []part {
	return []part{
		{"sizing", "CPU, memory and disk at steady rates", b.sizing},
		{"invoices", "an invoice run, against one pass over the log", b.invoices},
		{"sandbox", "claims of warm sandboxes, against cold runs", b.sandboxes},
	}
}

// chooseParts returns the named parts, or all of them if their group is named.
func chooseParts(names []string, group string, parts []part) []part {
	return slices.DeleteFunc(parts, func(p part) bool {
		isRelease := strings.HasPrefix(p.name, "release-") && slices.Contains(names, "release")
		return !isRelease && !slices.Contains(names, group) && !slices.Contains(names, p.name)
	})
}

// runParts runs the named parts. One that fails stops only those that share its cluster.
func (b *bench) runParts(ctx context.Context, names []string) error {
	known := slices.Concat(b.rows(), b.details(), b.others(), []part{{name: "rows"}, {name: "details"}, {name: "release"}})
	for _, name := range names {
		if !slices.ContainsFunc(known, func(p part) bool { return p.name == name }) {
			return fmt.Errorf("-only: unknown workload %q; see -help", name)
		}
	}
	var errs []error
	for _, p := range slices.Concat(chooseParts(names, "rows", b.rows()), chooseParts(names, "others", b.others())) {
		if errs = append(errs, b.runPart(ctx, p)); ctx.Err() != nil {
			return errors.Join(append(errs, ctx.Err())...)
		}
	}
	if details := chooseParts(names, "details", b.details()); len(details) > 0 {
		errs = append(errs, b.withCluster(ctx, func() error {
			for _, p := range details {
				if err := b.runPart(ctx, p); err != nil {
					return err
				}
			}
			return nil
		}))
	}
	return errors.Join(errs...)
}

func (b *bench) runPart(ctx context.Context, p part) error {
	fmt.Fprintf(b.out, "\n%s: %s\n", p.name, p.legend)
	start := time.Now()
	if err := p.run(ctx); err != nil {
		return fmt.Errorf("%s: %w", p.name, err)
	}
	fmt.Fprintf(b.out, "  %s took %.0f s\n", p.name, time.Since(start).Seconds())
	return nil
}

// defaultRaft has the timers of a default configuration, so that the figures are what operators get.
var defaultRaft = datadir.RaftConfig{Heartbeat: time.Second, Election: time.Second, LeaderLease: 500 * time.Millisecond}

// withCluster runs fn with a new three-node cluster in b.c and a tenant in b.t. The cluster is gone
// when it returns, so it takes no CPU from what is measured next.
func (b *bench) withCluster(ctx context.Context, fn func() error, edits ...func(*cluster.Options)) (err error) {
	dir, err := os.MkdirTemp(b.dir, "cluster-")
	if err != nil {
		return err
	}
	if !b.keep {
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	o := cluster.Options{Bin: b.bin, Dir: dir, Raft: defaultRaft}
	for _, edit := range edits {
		edit(&o)
	}
	if b.c, err = cluster.Start(ctx, o); err != nil {
		return err
	}
	defer b.c.Close()
	if b.t, err = b.c.CreateTenant(ctx); err != nil {
		return err
	}
	return fn()
}

// otherBinary returns the binary of -base, or else builds the latest release in dir.
func (b *bench) otherBinary(dir string) (string, error) {
	if b.baseBin != "" {
		return b.baseBin, nil
	}
	return cluster.ReleaseBinary(dir, cluster.LatestRelease)
}

// alternate measures one side and then the other, b.rounds times.
func alternate[T any](ctx context.Context, b *bench, ours, base func(context.Context) (T, error)) (measured, against []T, err error) {
	for round := 1; round <= b.rounds; round++ {
		m, err := ours(ctx)
		if err != nil {
			return nil, nil, err
		}
		a, err := base(ctx)
		if err != nil {
			return nil, nil, err
		}
		fmt.Fprintf(b.out, "  round %d: %s against %s\n", round, describe(m), describe(a))
		measured, against = append(measured, m), append(against, a)
	}
	return measured, against, nil
}

// describe formats the result of one round.
func describe(result any) string {
	if n, ok := result.(float64); ok {
		return fmt.Sprintf("%.1f", n)
	}
	return fmt.Sprint(result)
}
