package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/test/cluster"
)

// part is a benchmark that -only can name.
type part struct {
	name string
	run  func(context.Context) error
}

func partNames(parts []part) string {
	var names []string
	for _, p := range parts {
		names = append(names, p.name)
	}
	return strings.Join(names, ", ")
}

// rows are what `make bench` judges. Each starts and stops its own servers.
func (b *bench) rows() []part {
	return []part{
		{"inference", b.inference},
		{"prompt", b.promptRatio},
		{"disk", b.diskPerCall},
		{"rollup", b.monthRatio},
		{"follower", b.followerRatio},
		{"http", b.httpRatio},
		{"batch", b.batchRatio},
		{"lone", b.loneRatio},
		{"release", b.releaseRatio},
		{"policy", b.policyRatio},
		{"fair", b.fairness},
		{"idle", b.idleGrowth},
	}
}

// rowLegends say what the rounds of each row compare.
var rowLegends = map[string]string{
	"inference": "CPU time and added latency of model calls, against LiteLLM and Portkey",
	"prompt":    "gateway CPU time per call by prompt, against a bare reverse proxy",
	"disk":      "growth of a node's state store per model call",
	"rollup":    "query times with ten times the events, against the smaller month",
	"follower":  "read latency, against etcd",
	"http":      "events per second, against etcd",
	"batch":     "events per second, against Tessera",
	"lone":      "events per second, against etcd",
	"release":   "events per second, against another binary",
	"policy":    "decisions per second, against cedar-go",
	"fair":      "the quiet tenant's p99 in ms under overload, against half load",
	"idle":      "Raft log growth; then the latency in ms of the first event, against the next",
}

// details are the parts that `make bench-details` runs, in this order, on one shared cluster.
func (b *bench) details() []part {
	return []part{
		{"limits", b.limits}, {"lone-detail", b.loneSigned}, {"audit", b.auditRate}, {"batch-detail", b.batchSigned},
		{"query", b.quotaQuery}, {"enforce", b.enforced}, {"find", b.findAndProve}, {"kill", b.leaderKill},
		{"restart", b.restart}, {"overload", b.overload}, {"quotas", b.manyQuotas},
	}
}

// chooseParts returns the named parts, or all of them if their group is named.
func chooseParts(names []string, group string, parts []part) []part {
	return slices.DeleteFunc(parts, func(p part) bool { return !slices.Contains(names, group) && !slices.Contains(names, p.name) })
}

// runParts runs the named rows and then the named details. A row that fails does not stop the others.
func (b *bench) runParts(ctx context.Context, names []string) error {
	known := slices.Concat(b.rows(), b.details(), []part{{name: "rows"}, {name: "details"}})
	for _, name := range names {
		if !slices.ContainsFunc(known, func(p part) bool { return p.name == name }) {
			return fmt.Errorf("-only: unknown row or part %q; see -help", name)
		}
	}
	var errs []error
	for _, row := range chooseParts(names, "rows", b.rows()) {
		fmt.Fprintf(b.out, "\n%s: %s\n", row.name, rowLegends[row.name])
		start := time.Now()
		if err := row.run(ctx); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", row.name, err))
		}
		if ctx.Err() != nil {
			return errors.Join(append(errs, ctx.Err())...)
		}
		fmt.Fprintf(b.out, "  %s took %.0f s\n", row.name, time.Since(start).Seconds())
	}
	if details := chooseParts(names, "details", b.details()); len(details) > 0 {
		errs = append(errs, b.withCluster(ctx, func() error {
			for _, p := range details {
				if err := p.run(ctx); err != nil {
					return fmt.Errorf("%s: %w", p.name, err)
				}
			}
			return nil
		}))
	}
	return errors.Join(errs...)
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
