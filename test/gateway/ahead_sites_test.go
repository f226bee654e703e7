//go:build linux

package gateway

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/hosts"
	"github.com/creto-systems/creto/test/lane"
)

// timeCall returns the duration of a call that must succeed. It is safe for concurrent use.
func (g *gateway) timeCall(a *agent) time.Duration {
	t, start := g.s.t, time.Now()
	if reply, err := g.try(t.Context(), a, request{api: messages, size: 1 << 10}); err != nil {
		t.Error(err)
	} else if reply.StatusCode != http.StatusOK {
		t.Errorf("got %s, want status 200", reply)
	}
	return time.Since(start)
}

// TestAheadAcrossSites prints the latency of calls in the leader's site and in another one, in both
// admission modes.
func TestAheadAcrossSites(t *testing.T) {
	lane.Long(t)
	hosts.RequireSites(t)
	hosts.Isolate(t, func(t *testing.T) {
		sites := hosts.NewSites(t, 3)
		o := cluster.Options{Nodes: len(siteOfNode)}
		for _, i := range siteOfNode {
			o.Hosts = append(o.Hosts, cluster.Host{Address: sites[i].Address, Enter: sites[i].Enter})
		}
		s := startTenantWith(t, o).newScenario(t)
		p := s.startProvider(provider.Options{Addr: hosts.TestAddress + ":0", Key: providerKey})
		leader, err := s.cluster.Leader(t.Context())
		must(t, err)

		type caller struct {
			gateway *gateway
			agent   *agent
			times   []time.Duration
		}
		modes, home := []string{"commit", "ahead"}, siteOfNode[leader]
		var callers []*caller // of each mode: in the leader's site, and in another
		for _, mode := range modes {
			for _, i := range []int{home, (home + 1) % len(sites)} {
				config := passThrough(p, nil)
				config["listen"], config["tls"], config["admission"] = sites[i].Address+":0", object{"disabled": true}, mode
				config["cluster"] = s.clusterConfig(rotate(s.cluster.Addrs(), slices.Index(siteOfNode, i))) // a local node first
				callers = append(callers, &caller{gateway: s.newGateway(config, sites[i].Enter...), agent: s.newAgent(100 * dollar)})
			}
		}
		for _, site := range sites {
			site.SetRoundTrip(siteRoundTrip)
		}
		if got := sites[0].RoundTrip(sites[1]); got < siteRoundTrip*9/10 {
			t.Fatalf("got a round trip of %v between sites, want %v", got, siteRoundTrip)
		}
		for range latencySamples {
			for _, c := range callers {
				c.times = append(c.times, c.gateway.timeCall(c.agent).Round(10*time.Microsecond))
			}
		}
		if now, err := s.cluster.Leader(t.Context()); err != nil || siteOfNode[now] != home {
			t.Fatalf("the leader left its site during the measurement (%v); repeat it on an idle machine", err)
		}
		for i, mode := range modes {
			local, remote := slices.Sorted(slices.Values(callers[2*i].times)), slices.Sorted(slices.Values(callers[2*i+1].times))
			const p50, p90 = latencySamples / 2, latencySamples * 9 / 10
			t.Logf("%s: median %v and p90 %v in the leader's site; median %v and p90 %v in another", mode, local[p50], local[p90], remote[p50], remote[p90])
			if crosses := remote[p50]-local[p50] >= siteRoundTrip/2; crosses != (mode == "commit") {
				t.Errorf("%s: another site adds %v to the median, with a round trip of %v", mode, remote[p50]-local[p50], siteRoundTrip)
			}
		}
	})
}

// TestAheadAcrossElection prints how many calls wait for a new leader, in both admission modes.
func TestAheadAcrossElection(t *testing.T) {
	lane.Long(t)
	const (
		agents  = 10
		spacing = 40 * time.Millisecond
		// The followers notice the kill after about a second, so a call that waits takes longer than this.
		slow = 400 * time.Millisecond
	)
	n := startTenant(t)
	for _, mode := range []string{"commit", "ahead"} {
		t.Run(mode, func(t *testing.T) {
			s := n.newScenario(t)
			config := passThrough(s.newProvider(), nil)
			config["admission"] = mode
			g := s.newGateway(config)
			for range agents {
				s.newAgent(100 * dollar)
			}
			spares := map[string]int{"ahead": agents}[mode]
			// A check can still return the first spares, because creating an agent outdates them.
			waitFor(t, "a spare for each agent", func() bool {
				for _, a := range s.agents {
					g.timeCall(a)
				}
				time.Sleep(3 * time.Second) // the agents run their tools
				return len(s.openCalls()) == spares
			})

			n.killNodes(t, theLeader)
			times := make([]time.Duration, agents)
			var calls sync.WaitGroup
			for i, a := range s.agents {
				calls.Go(func() { times[i] = g.timeCall(a).Round(100 * time.Microsecond) })
				time.Sleep(spacing)
			}
			calls.Wait()
			waited := len(slices.DeleteFunc(slices.Clone(times), func(d time.Duration) bool { return d < slow }))
			t.Logf("%d of %d calls waited: %v", waited, agents, times)
			equal(t, fmt.Sprint("calls that took at least ", slow), waited, agents-spares)
			g.stop()
			equal(t, "unresolved calls", s.audit().unresolvedCalls, 0)
		})
	}
}
