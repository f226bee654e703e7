package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	turnAgents = 90
	turnRate   = 9 // per second, of all agents
	// turnWarmUp covers each agent's first turn, and the second, which tells the gateway its pace.
	turnWarmUp = 2 * turnAgents / turnRate * time.Second
	// turnAdmission is the default of `creto setup`.
	turnAdmission = "ahead"
)

// turnCost compares what a paced turn of Claude Code costs a node with another binary. As in
// diskPerCall, each binary has a second cluster that stops after the warm-up.
func (b *bench) turnCost(ctx context.Context) error {
	other, err := b.otherBinary(b.dir)
	if err != nil {
		return err
	}
	ours, theirs := &pacedRun{name: "turn", bin: b.bin, rounds: b.rounds}, &pacedRun{name: "turn-base", bin: other, rounds: b.rounds}
	warmUps := map[*pacedRun]*pacedRun{ours: {bin: b.bin}, theirs: {bin: other}}
	// The two take turns within each interval, so that neither waits for the other's work.
	theirs.offset = time.Second / turnRate / 2
	var ready sync.WaitGroup
	ready.Add(2 * len(warmUps))
	runs, ctx := errgroup.WithContext(ctx)
	for r, warmUp := range warmUps {
		runs.Go(func() error { return r.run(ctx, b, &ready) })
		runs.Go(func() error { return warmUp.run(ctx, b, &ready) })
	}
	if err := runs.Wait(); err != nil {
		return err
	}
	turns := float64(b.rounds * pacedCalls(b.seconds, turnRate))
	add := func(name, unit string, total func(*pacedRun) float64) error {
		perTurn := func(r *pacedRun) float64 { return (total(r) - total(warmUps[r])) / turns }
		if min(perTurn(ours), perTurn(theirs)) <= 0 {
			return fmt.Errorf("%s: got %.1f, and %.1f with the other binary", name, perTurn(ours), perTurn(theirs))
		}
		b.add(Figure{Name: name, Value: perTurn(ours), Unit: unit, More: map[string]float64{"base": perTurn(theirs), "turns": turns}})
		return nil
	}
	b.add(ratioFigure("CPU per turn and node", "ms", ours.nodeCPU, theirs.nodeCPU))
	b.add(ratioFigure("gateway CPU per turn", "ms", ours.gatewayCPU, theirs.gatewayCPU))
	b.add(ratioFigure("model call with the provider's time, p50", "ms", ours.callMS, theirs.callMS))
	b.add(ratioFigure("hook before and after a tool call, p50", "ms", ours.hookMS, theirs.hookMS))
	b.add(ratioFigure("peak memory of all three nodes", "MiB", []float64{ours.ledgerMiB}, []float64{theirs.ledgerMiB}))
	return errors.Join(
		add("disk per turn and node", "bytes", func(r *pacedRun) float64 { return r.storeBytes }),
		add("signatures per turn", "signatures", func(r *pacedRun) float64 { return float64(r.signatures) }),
	)
}

// pacedRun is one cluster with its gateway and agents.
type pacedRun struct {
	name, bin string
	rounds    int           // after the warm-up
	offset    time.Duration // of the first turn

	nodeCPU, gatewayCPU []float64 // in ms per turn, for each round
	callMS, hookMS      []float64 // the median turnWaits of each round
	ledgerMiB           float64
	storeBytes          float64 // of the largest state store after a clean stop
	signatures          int     // in the tenant's log
}

// run starts its turns when all runs are ready, so that they meet the same noise.
func (r *pacedRun) run(ctx context.Context, b *bench, ready *sync.WaitGroup) error {
	arrive := sync.OnceFunc(ready.Done)
	defer arrive()
	side := &bench{out: b.out, dir: b.dir, bin: r.bin}
	dir, err := side.withGateway(ctx, turnAdmission, agentSet{count: turnAgents, flags: []string{"--supervised"}}, func(g *gateway) error {
		agents, err := startCoders(ctx, g)
		defer closeCoders(agents)
		if err != nil {
			return err
		}
		arrive()
		ready.Wait()
		time.Sleep(r.offset)
		turns, err := r.play(ctx, b, g, agents)
		if err != nil {
			return err
		}
		r.ledgerMiB = memoryMiB(g.ledgerPID, "VmHWM")
		return r.checkLog(ctx, g, turns)
	})
	if err != nil {
		return err
	}
	sizes, err := storeSizes(dir)
	if err == nil {
		r.storeBytes = slices.Max(sizes)
	}
	return err
}

// play runs the warm-up and the rounds without a pause, and returns the number of turns.
func (r *pacedRun) play(ctx context.Context, b *bench, g *gateway, agents []*coder) (int, error) {
	warmUp, perRound := pacedCalls(turnWarmUp, turnRate), pacedCalls(b.seconds, turnRate)
	turns := warmUp + r.rounds*perRound
	waits := make([]turnWaits, turns)
	marks := make([]usage, r.rounds+1)
	// One more interval ends the last round. The half keeps the count from rounding down.
	length := time.Duration(2*turns+3) * time.Second / (2 * turnRate)
	_, err := atRate(ctx, length, turnRate, func(ctx context.Context, n int) (err error) {
		if n >= warmUp && (n-warmUp)%perRound == 0 {
			marks[(n-warmUp)/perRound], err = g.usage(ctx)
		}
		if err != nil || n == turns {
			return err
		}
		var profile errgroup.Group
		if n == warmUp && b.profiles != "" {
			profile.Go(func() error { return r.profile(ctx, b, g) })
		}
		waits[n], err = agents[n%len(agents)].turn(ctx)
		return errors.Join(err, profile.Wait())
	})
	for i, end := range marks[1:] {
		r.nodeCPU = append(r.nodeCPU, 1000*(end.ledger-marks[i].ledger).Seconds()/clusterNodes/float64(perRound))
		r.gatewayCPU = append(r.gatewayCPU, 1000*(end.proxy-marks[i].proxy).Seconds()/float64(perRound))
		round := waits[warmUp+i*perRound:][:perRound]
		r.callMS = append(r.callMS, median(column(round, func(w turnWaits) float64 { return 1000 * w.call.Seconds() })))
		r.hookMS = append(r.hookMS, median(column(round, func(w turnWaits) float64 { return 1000 * w.hook.Seconds() })))
	}
	return turns, err
}

// profile writes the nodes' CPU profile of all rounds to NAME-nodes.pprof.
func (r *pacedRun) profile(ctx context.Context, b *bench, g *gateway) error {
	if err := os.MkdirAll(b.profiles, 0o755); err != nil {
		return err
	}
	url := fmt.Sprintf("%s/debug/cpu?duration=%v", g.ledger.ready.Metrics[0], time.Duration(r.rounds)*b.seconds)
	return download(ctx, url, filepath.Join(b.profiles, r.name+"-nodes.pprof"))
}

// checkLog fails unless the log has a request and a report for each turn. It also counts the signatures.
func (r *pacedRun) checkLog(ctx context.Context, g *gateway, turns int) error {
	client, err := g.dial(ctx, g.ledger.ready.ReadToken)
	if err != nil {
		return err
	}
	defer client.Close()
	accepted, signatures := map[string]int{}, map[nhi.Digest]bool{}
	for req := (&cretov1.ListEventsRequest{Tenant: g.tenant[:], PageSize: 250}); ; {
		page, err := cretov1.NewEventServiceClient(client).ListEvents(ctx, req)
		if err != nil {
			return err
		}
		for _, e := range page.GetEvents() {
			leaf, err := verify.DecodeLeaf(e.GetLeaf())
			if err != nil {
				return err
			}
			if signatures[leaf.Signature] = true; leaf.Outcome.Code.Accepted() {
				accepted[leaf.Kind]++
			}
		}
		if req.Cursor = page.GetNextCursor(); req.Cursor == "" {
			break
		}
	}
	r.signatures = len(signatures)
	if accepted[kind.Request] != turns || accepted[kind.Report] != turns {
		return fmt.Errorf("the log has %d requests and %d reports for %d tool calls", accepted[kind.Request], accepted[kind.Report], turns)
	}
	return nil
}
