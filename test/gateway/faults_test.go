//go:build linux

package gateway

import (
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/hosts"
	"github.com/creto-systems/creto/test/lane"
)

const (
	diskBytes = 512 << 20
	// belowReserve is less free space than the smallest reserve of a node.
	belowReserve = 64 << 20
	// exitNoSpace is the exit code of a node whose disk is full.
	exitNoSpace = 70
	// resumeLimit bounds the time without writes after a leader fails, on an idle machine.
	resumeLimit = 10 * time.Second
)

// TestMixedFaults runs model calls, approvals and messages through every fault, in an order that
// CRETO_FAULT_SEED chooses.
func TestMixedFaults(t *testing.T) {
	lane.System(t)
	hosts.Isolate(t, func(t *testing.T) { startFaults(t, faultSeed(t, 1), "").run(commonFaults) })
}

// TestMixedFaultsResumeInTime is TestMixedFaults with a new seed and a limit on each outage.
func TestMixedFaultsResumeInTime(t *testing.T) {
	lane.Long(t)
	hosts.Isolate(t, func(t *testing.T) {
		for _, o := range startFaults(t, faultSeed(t, rand.Uint64()), "").run(commonFaults) {
			if o.took > resumeLimit {
				t.Errorf("%s: writes resumed after %v, want at most %v", o.cause, o.took, resumeLimit)
			}
		}
	})
}

// TestMixedFaultsWithSpares uses `admission: ahead`, and adds a lost spool, stops and a period's end.
func TestMixedFaultsWithSpares(t *testing.T) {
	lane.Long(t)
	hosts.Isolate(t, func(t *testing.T) {
		f := startFaults(t, faultSeed(t, rand.Uint64()), "ahead")
		f.last = f.endPeriodInPartition // moving the clock would end the load's approvals
		f.run(slices.Concat(commonFaults, spareFaults))
	})
}

// TestMixedFaultsWithSparesShort is the gate's part of TestMixedFaultsWithSpares. It leaves out the
// faults that take long or assert a delay.
func TestMixedFaultsWithSparesShort(t *testing.T) {
	lane.System(t)
	hosts.Isolate(t, func(t *testing.T) {
		startFaults(t, faultSeed(t, 1), "ahead").run([]fault{
			{"gateway kill", (*faults).killGateway},
			{"partition", (*faults).isolateLeader},
			{"provider errors", (*faults).failProvider},
		})
	})
}

type fault struct {
	name   string
	inject func(*faults)
}

var commonFaults = []fault{
	{"leader kill", (*faults).killLeader},
	{"gateway kill", (*faults).killGateway},
	{"partition", (*faults).isolateLeader},
	{"disks below the reserve", (*faults).fillEachDisk},
	{"disk without space", (*faults).exhaustDisk},
	{"provider errors", (*faults).failProvider},
	{"provider hang", (*faults).hangProvider},
	{"channel errors", (*faults).failSlack},
	{"channel rate limits", (*faults).limitChannels},
	{"channel hang", (*faults).hangChannels},
}

var spareFaults = []fault{
	{"lost spool", (*faults).loseSpool},
	{"revocation", (*faults).revokeToken},
	{"lowered budget", (*faults).lowerBudget},
	{"revocation in a partition", (*faults).revokeTokenInPartition},
}

func faultSeed(t *testing.T, seed uint64) uint64 {
	if text := os.Getenv("CRETO_FAULT_SEED"); text != "" {
		var err error
		seed, err = strconv.ParseUint(text, 10, 64)
		must(t, err)
	}
	t.Logf("CRETO_FAULT_SEED=%d", seed)
	return seed
}

// outage is the time without writes after a fault of a node.
type outage struct {
	cause string
	took  time.Duration
}

// faults injects faults into a running load. Each of its faults ends before its method returns.
type faults struct {
	*load
	random  *rand.Rand
	outages []outage
}

// startFaults starts a cluster, a gateway for each node, and the load.
func startFaults(t *testing.T, seed uint64, admission string) *faults {
	n := startTenantWith(t, cluster.Options{Proxies: true, DiskBytes: diskBytes, Edit: func(c *datadir.Config) {
		// On a tmpfs, the space that these files reserve is memory.
		c.RaftLog.FileBytes, c.Disk.BallastBytes = 2<<20, 2<<20
	}})
	f := &faults{load: n.newLoad(t, seed, ""), random: rand.New(rand.NewPCG(seed, 1<<32))}
	f.admission = admission
	for i := range n.cluster.Nodes {
		addrs, config := rotate(n.cluster.Addrs(), i), passThrough(f.provider, nil)
		config["cluster"] = f.clusterConfig(addrs)
		f.addWorker(f.newGateway(config), addrs)
	}
	f.start()
	return f
}

// run injects the faults in the seed's order, kills the leader while the budget runs out, and
// audits the load.
func (f *faults) run(list []fault) []outage {
	t, start := f.t, time.Now()
	list = slices.Clone(list)
	f.random.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	f.progress()
	for _, fault := range list {
		t.Logf("%4.1f s: %s", time.Since(start).Seconds(), fault.name)
		fault.inject(f)
		must(t, f.cluster.WaitReady(t.Context()))
		f.progress()
	}

	t.Logf("%4.1f s: leader kill while the budget runs out", time.Since(start).Seconds())
	f.exhaustBudget(func() {
		leader := f.leader()
		must(t, f.cluster.Kill(leader))
		f.await(f.workers, payment, sending, receiving)
		must(t, f.cluster.StartNode(leader))
	})
	must(t, f.cluster.WaitReady(t.Context()))

	t.Logf("%4.1f s: final check", time.Since(start).Seconds())
	if sum := f.check(); sum.unresolvedBilledCalls < 2 {
		t.Errorf("got %+v, want billed unresolved calls from the gateway kill and the provider's errors", sum)
	}
	return f.outages
}

// survive waits for progress during a fault that began at start, and records the outage. It counts
// only writes that begin from now on, because a node can take a moment to notice its fault.
func (f *faults) survive(cause string, start time.Time) {
	f.t.Helper()
	now := time.Now()
	f.progress()
	o := outage{cause, f.firstWrite(now).Sub(start).Round(time.Millisecond)}
	f.outages = append(f.outages, o)
	f.t.Logf("        %s: writes resumed after %v", o.cause, o.took)
}

func (f *faults) killLeader() {
	leader := f.leader()
	must(f.t, f.cluster.Kill(leader))
	f.survive("killed leader", time.Now())
	must(f.t, f.cluster.StartNode(leader))
}

func (f *faults) isolateLeader() {
	leader := f.leader()
	f.cluster.Isolate(leader, true)
	f.survive("isolated leader", time.Now())
	f.cluster.Isolate(leader, false)
}

// fillEachDisk takes every node below its reserve while it leads. The first stays full while the
// second hands over, so that only one node can take over.
func (f *faults) fillEachDisk() {
	var full []int
	for range f.cluster.Nodes {
		leader := f.leader(full...)
		if len(full) == len(f.cluster.Nodes)-1 {
			for _, i := range full {
				must(f.t, f.cluster.Free(i))
			}
			full = nil
		}
		must(f.t, f.cluster.Fill(leader, belowReserve))
		full = append(full, leader)
		filled := time.Now()
		f.leader(full...)
		f.survive("leader below its reserve", filled)
	}
	must(f.t, f.cluster.Free(full[0]))
}

// exhaustDisk leaves the leader no space at all, which ends its process.
func (f *faults) exhaustDisk() {
	leader := f.leader()
	must(f.t, f.cluster.Fill(leader, 0))
	filled := time.Now()
	waitFor(f.t, "the node without space to exit", func() bool { return !f.cluster.Running(leader) })
	code, _ := f.cluster.Exit(leader)
	equal(f.t, "exit code without space", code, exitNoSpace)
	f.survive("leader without space", filled)
	must(f.t, f.cluster.Free(leader))
	must(f.t, f.cluster.StartNode(leader))
}

// pauseCalls makes the provider hang in a call of every worker, and returns the end of that.
func (f *faults) pauseCalls(name string) (release func()) {
	f.provider.SetScript(provider.Script{Pause: name})
	waitFor(f.t, "a running call of every worker", func() bool { return paused(f.provider) == len(f.workers) })
	return func() {
		f.provider.SetScript(provider.Script{})
		f.provider.Release(name)
	}
}

// killGateway kills a gateway during a call that the provider bills.
func (f *faults) killGateway() { f.crashGateway("kill", func(*gateway) {}) }

// loseSpool also deletes the gateway's data, so only their leases can end its calls and spares.
func (f *faults) loseSpool() {
	f.crashGateway("spool", func(g *gateway) { must(f.t, os.RemoveAll(g.path("data"))) })
}

// crashGateway needs a new name for each pause, because a released one stays released.
func (f *faults) crashGateway(pause string, whileDown func(*gateway)) {
	victim := f.workers[f.random.IntN(len(f.workers))]
	release := f.pauseCalls(pause)
	victim.gateway.kill()
	release()
	f.progress(slices.DeleteFunc(slices.Clone(f.workers), func(w *worker) bool { return w == victim })...)
	whileDown(victim.gateway)
	victim.gateway.start()
}

func (f *faults) hangProvider() {
	release := f.pauseCalls("hang")
	f.await(f.workers, payment, sending, receiving)
	release()
}

func (f *faults) failProvider() {
	for _, script := range []provider.Script{{Status: http.StatusTooManyRequests}, {Status: http.StatusInternalServerError}, {Fail: "drop"}} {
		f.provider.SetScript(script)
		countCalls := func() int { return len(slices.DeleteFunc(f.provider.Bill().Calls, isProbe)) }
		requests, calls := f.provider.Bill().Requests, countCalls()
		// One call of each worker may have read the previous script. After a few failures, only probes arrive.
		waitFor(f.t, "a failed call", func() bool { return f.provider.Bill().Requests > requests+len(f.workers) && countCalls() > calls })
		f.provider.SetScript(provider.Script{})
		f.await(f.workers, modelCall)
	}
}

// failSlack makes payments depend on the chain's second channel.
func (f *faults) failSlack() {
	f.receivers.fail(http.StatusInternalServerError, slackPath)
	f.progress()
	f.receivers.heal()
	f.locked(func() {
		if !slices.ContainsFunc(f.actions, func(a *action) bool { return a.channel == webhookPath }) {
			f.t.Error("no payment was announced by the webhook while Slack failed")
		}
	})
}

// limitChannels answers 429 for more rounds than a failing channel would get.
func (f *faults) limitChannels() {
	f.receivers.fail(http.StatusTooManyRequests, slackPath, webhookPath)
	waitFor(f.t, "rate-limited notifications", func() bool {
		return f.receivers.failedRequests(slackPath)+f.receivers.failedRequests(webhookPath) >= 6
	})
	f.await(f.workers, modelCall, sending, receiving)
	f.receivers.heal()
}

func (f *faults) hangChannels() {
	f.receivers.fail(hang, slackPath, webhookPath)
	waitFor(f.t, "a hanging notification", func() bool {
		return f.receivers.failedRequests(slackPath)+f.receivers.failedRequests(webhookPath) > 0
	})
	f.await(f.workers, modelCall, sending, receiving)
	f.receivers.heal()
}
