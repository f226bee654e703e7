package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/evidence/modelcall"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
)

const (
	inferenceRounds = 4
	openStreams     = 1000
	maxCPURatio     = 0.2
	maxGatewayMiB   = 100
)

// callLoads are measured in this order. The gateway's targets apply at 32 concurrent calls.
var callLoads = []callLoad{
	{name: "call, 1 at a time", concurrency: 1, chunks: 16},
	{name: "call, 32 at a time", concurrency: 32, chunks: 16},
	{name: "stream, 32 at a time", concurrency: 32, chunks: 100, stream: true, script: "delay=5ms"},
}

// comparison has three ways to call one provider.
type comparison struct {
	*bench
	upstream               *provider.Server
	ledger                 *devCluster
	direct, creto, litellm *endpoint
	idleCores              float64 // used by the ledger without calls
	billed                 int64   // by the provider for calls through Creto, in billionths of a dollar
}

// inference compares Creto's gateway with LiteLLM's proxy.
func (b *bench) inference(ctx context.Context, dir, litellmPackages string) (err error) {
	if litellmPackages == "" {
		return errors.New("-litellm is required; run `make bench-inference`")
	}
	// The servers' keys and agents are not reusable, so a kept directory gets a new child.
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if dir, err = os.MkdirTemp(dir, "inference-"); err != nil {
		return err
	}
	c := &comparison{bench: b}
	if c.upstream, err = provider.Start(provider.Options{}); err != nil {
		return err
	}
	defer c.upstream.Close()
	c.direct = newEndpoint(c.upstream.URL, "unused")
	proxy, err := c.startLiteLLM(ctx, dir, litellmPackages)
	if err != nil {
		return err
	}
	defer proxy.stop()
	if err := c.startLedger(ctx, dir); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.ledger.stop()) }()
	gateway, err := c.startGateway(ctx)
	if err != nil {
		return err
	}
	defer gateway.stop()

	if err := c.measureIdle(); err != nil {
		return err
	}
	for _, load := range callLoads {
		if err := c.compare(ctx, load); err != nil {
			return fmt.Errorf("%s: %w", load.name, err)
		}
	}
	b.add(expected(below(Figure{
		Name: "gateway peak memory", Value: memoryMiB(c.creto.pid, "VmHWM"), Unit: "MiB",
		More: map[string]float64{"litellm_MiB": memoryMiB(proxy.pid(), "VmHWM"), "ledger_MiB": memoryMiB(c.ledger.ready.PID, "VmHWM")},
	}, maxGatewayMiB)))
	if err := c.holdStreams(ctx); err != nil {
		return fmt.Errorf("open streams: %w", err)
	}
	return c.checkBill(ctx)
}

func (c *comparison) measureIdle() error {
	const window = 5 * time.Second
	time.Sleep(time.Second) // for the publication of the setup's events
	before, err := processCPU(c.ledger.ready.PID)
	if err != nil {
		return err
	}
	time.Sleep(window)
	after, err := processCPU(c.ledger.ready.PID)
	c.idleCores = (after - before).Seconds() / window.Seconds()
	return err
}

// compare runs a load against each endpoint in turn, several times, so that all meet the same noise.
func (c *comparison) compare(ctx context.Context, load callLoad) error {
	endpoints := []*endpoint{c.direct, c.creto, c.litellm}
	for _, e := range endpoints { // opens connections, and lets LiteLLM finish its lazy imports
		if _, err := c.send(ctx, e, load, 0); err != nil {
			return err
		}
	}
	// CPU time covers the other endpoints' turns too, so it includes deferred and idle work.
	pids := []int{c.creto.pid, c.ledger.ready.PID, c.litellm.pid, os.Getpid()}
	before, err := cpuSeconds(pids)
	if err != nil {
		return err
	}
	busyBefore, _ := busy()
	start := time.Now()
	times := map[*endpoint]latencies{}
	for range inferenceRounds {
		for _, e := range endpoints {
			turn := c.seconds / 20
			if e == c.direct {
				turn /= 3
			}
			l, err := c.send(ctx, e, load, turn)
			if err != nil {
				return err
			}
			times[e] = append(times[e], l...)
		}
	}
	cpu, err := cpuSeconds(pids)
	if err != nil {
		return err
	}
	busyAfter, _ := busy()
	others := (busyAfter - busyBefore) / 100
	for i := range cpu {
		cpu[i] -= before[i]
		others -= cpu[i]
	}

	ours, theirs := float64(len(times[c.creto])), float64(len(times[c.litellm]))
	gateway, ledger, litellm := 1000*cpu[0]/ours, 1000*cpu[1]/ours, 1000*cpu[2]/theirs
	figures := []Figure{below(Figure{
		Name: load.name + ", CPU", Value: (gateway + ledger) / litellm, Unit: "× LiteLLM",
		More: map[string]float64{
			"gateway_ms": gateway, "ledger_ms": ledger, "litellm_ms": litellm, "creto_calls": ours, "litellm_calls": theirs,
			"ledger_idle_cores": c.idleCores, "others_cores": max(0, others) / time.Since(start).Seconds(),
		},
	}, maxCPURatio)}
	for _, l := range times {
		slices.Sort(l)
	}
	for _, p := range []float64{0.5, 0.99} {
		direct := times[c.direct].at(p)
		f := below(Figure{
			Name: fmt.Sprintf("%s, added p%.0f", load.name, 100*p), Value: times[c.creto].at(p) - direct, Unit: "ms",
			More: map[string]float64{"direct_ms": direct, "litellm_added_ms": times[c.litellm].at(p) - direct},
		}, times[c.litellm].at(p)-direct)
		f.Target = "< LiteLLM"
		figures = append(figures, f)
	}
	for _, f := range figures {
		f.Expected = load.concurrency > 1
		c.add(f)
	}
	return nil
}

// send runs a load against one endpoint and tracks the provider's bill for Creto's calls.
func (c *comparison) send(ctx context.Context, e *endpoint, load callLoad, d time.Duration) (latencies, error) {
	if e == c.creto {
		before := c.upstream.Bill().Total
		defer func() { c.billed += c.upstream.Bill().Total - before }()
	}
	return e.run(ctx, load, d, nil)
}

// holdStreams reports the gateway's memory while many streams wait for the provider.
func (c *comparison) holdStreams(ctx context.Context) error {
	load := callLoad{concurrency: openStreams, chunks: 100, stream: true, script: "pause=hold"}
	before := c.upstream.Bill().Total
	var resident float64
	_, err := c.creto.run(ctx, load, 0, func() {
		resident = residentMiB(c.creto.pid)
		c.upstream.Release("hold")
	})
	if err != nil {
		return err
	}
	c.billed += c.upstream.Bill().Total - before
	c.add(Figure{
		Name: fmt.Sprintf("gateway memory, %d open streams", openStreams), Value: resident, Unit: "MiB",
		More: map[string]float64{"peak_MiB": memoryMiB(c.creto.pid, "VmHWM")},
	})
	return nil
}

// checkBill fails unless Creto settled every call at the provider's price.
func (c *comparison) checkBill(ctx context.Context) error {
	ready := c.ledger.ready
	var tenant nhi.ID
	if err := tenant.UnmarshalText([]byte(ready.Tenant)); err != nil {
		return err
	}
	client, err := creto.Dial(ctx, creto.Options{Addrs: ready.GRPC, CA: ready.CA, Token: ready.ReadToken})
	if err != nil {
		return err
	}
	defer client.Close()
	err = cluster.Eventually(ctx, time.Minute, "the settlements", func(ctx context.Context) error {
		for call, err := range modelcall.ListOpen(ctx, client, tenant, modelcall.Filter{}) {
			return errors.Join(err, fmt.Errorf("call %d is open", call.GetId()))
		}
		return nil
	})
	if err != nil {
		return err
	}
	out, _, err := c.ledger.run(ctx, "usage", "cost", "-o", "json")
	if err != nil {
		return err
	}
	var cost struct{ Amount string }
	if err := json.Unmarshal(out, &cost); err != nil {
		return err
	}
	if want := money.Amount(uint64(c.billed)).String(); cost.Amount != want {
		return fmt.Errorf("the ledger charged %s USD, but the provider billed %s", cost.Amount, want)
	}
	fmt.Fprintf(c.out, "  the ledger and the provider both billed %s USD\n", cost.Amount)
	return nil
}

func cpuSeconds(pids []int) ([]float64, error) {
	var seconds []float64
	for _, pid := range pids {
		cpu, err := processCPU(pid)
		if err != nil {
			return nil, err
		}
		seconds = append(seconds, cpu.Seconds())
	}
	return seconds, nil
}
