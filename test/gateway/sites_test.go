//go:build linux

package gateway

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/hosts"
	"github.com/creto-systems/creto/test/lane"
)

const (
	siteRoundTrip = 30 * time.Millisecond
	// A measurement ends when each figure has latencySamples operations, or after measureLimit.
	latencySamples = 100
	measureLimit   = 45 * time.Second
)

// siteOfNode spreads five nodes over three sites.
var siteOfNode = []int{0, 0, 1, 1, 2}

// multiSite is a load with one worker and one gateway in each site.
type multiSite struct {
	*load
	sites []*hosts.Site
}

// TestSiteLoss measures the latency of five nodes in three sites, and then cuts off two sites in
// turn. It prints the figures of docs/operations/multi-site.md.
func TestSiteLoss(t *testing.T) {
	lane.Long(t)
	hosts.RequireSites(t)
	hosts.Isolate(t, func(t *testing.T) {
		m := startSites(t)
		m.start()
		m.progress()
		m.measure(0)
		m.measure(siteRoundTrip)

		first := siteOfNode[m.leader()]
		m.cutOff(first)
		second := siteOfNode[m.leader()]
		if second == first {
			second = (first + 1) % len(m.sites)
		}
		m.cutOff(second)

		m.exhaustBudget(nil)
		equal(t, "unresolved calls", m.check().unresolvedCalls, 0)
	})
}

func startSites(t *testing.T) *multiSite {
	m := &multiSite{sites: hosts.NewSites(t, 3)}
	o := cluster.Options{Nodes: len(siteOfNode)}
	for _, i := range siteOfNode {
		o.Hosts = append(o.Hosts, cluster.Host{Address: m.sites[i].Address, Enter: m.sites[i].Enter})
	}
	m.load = startTenantWith(t, o).newLoad(t, 1, hosts.TestAddress+":0")
	for i, site := range m.sites {
		// Channels use plain HTTP only on loopback, so each site serves the receivers at the same port.
		listener := site.Listen(strings.TrimPrefix(m.receivers.url, "http://"))
		go func() { _ = http.Serve(listener, m.receivers) }() // returns when the test closes the listener

		var local, remote []string
		for j, node := range m.cluster.Nodes {
			if siteOfNode[j] == i {
				local = append(local, node.GRPC)
			} else {
				remote = append(remote, node.GRPC)
			}
		}
		config := passThrough(m.provider, nil)
		config["listen"], config["metrics_listen"], config["tls"] = site.Address+":0", site.Address+":0", object{"disabled": true}
		config["cluster"], config["wait"] = m.clusterConfig(slices.Concat(local, remote)), "5s"
		// The test reaches every site without delay, so its clients must use only their own site's nodes.
		m.addWorker(m.newGateway(config, site.Enter...), local)
	}
	return m
}

// measure sets the delay between the sites and prints latencies under it.
func (m *multiSite) measure(roundTrip time.Duration) {
	t := m.t
	for _, site := range m.sites {
		site.SetRoundTrip(roundTrip)
	}
	var measured []time.Duration
	for i, site := range m.sites {
		measured = append(measured, site.RoundTrip(m.sites[(i+1)%len(m.sites)]).Round(100*time.Microsecond))
	}
	t.Logf("round trip between sites: %v configured, %v measured", roundTrip, measured)
	if slices.Min(measured) < roundTrip*9/10 {
		t.Fatal("the links do not delay packets")
	}

	var start time.Time
	leader := -1
	latencies := func(k work, withLeader bool) (list []time.Duration) {
		for i, w := range m.workers {
			if (i == siteOfNode[leader]) == withLeader {
				for _, s := range w.since(k, start) {
					list = append(list, s.end.Sub(s.start).Round(time.Millisecond))
				}
			}
		}
		slices.Sort(list)
		return list
	}
	enough := func() bool {
		return min(len(latencies(modelCall, true)), len(latencies(payment, true)), len(latencies(payment, false))) >= latencySamples
	}
	for begin := time.Now(); leader < 0 || !enough() && time.Since(begin) < measureLimit; m.progress() {
		// An election mixes the two groups, so it discards the samples so far.
		if now := m.leader(); now != leader {
			leader, start = now, time.Now()
		}
	}
	for _, k := range []work{modelCall, payment} {
		for _, withLeader := range []bool{true, false} {
			list, where := latencies(k, withLeader), map[bool]string{true: "the leader's site", false: "another site"}[withLeader]
			t.Logf("  %s in %s: median %v, p99 %v (%d samples)", k, where, list[len(list)/2], list[(len(list)*99+99)/100-1], len(list))
		}
	}
}

// cutOff isolates a site until the others have made progress and its gateway has refused calls.
func (m *multiSite) cutOff(site int) {
	t, isolated := m.t, m.workers[site]
	others := slices.Delete(slices.Clone(m.workers), site, site+1)
	hadLeader := siteOfNode[m.leader()] == site

	m.sites[site].Cut()
	cut := time.Now()
	// The call that is running now may have its reservation already.
	running, refused := int(isolated.lastCall.Load()), isolated.refused("ledger_unavailable")
	m.progress(others...)
	took := m.firstWrite(cut).Sub(cut).Round(time.Millisecond)
	t.Logf("site %d cut off (it had the leader: %t): writes resumed after %v, all work after %v",
		site, hadLeader, took, time.Since(cut).Round(time.Millisecond))
	if took > resumeLimit {
		t.Errorf("writes resumed after %v, want at most %v", took, resumeLimit)
	}

	waitFor(t, "the isolated gateway to refuse calls", func() bool { return isolated.refused("ledger_unavailable") >= refused+2 })
	m.progress(others...)
	unreserved := map[string]bool{}
	for n := running + 1; n <= int(isolated.lastCall.Load()); n++ {
		unreserved[tag(isolated.agent, m.outputLimit(n))] = true
	}
	for _, c := range m.provider.Bill().Calls {
		if unreserved[c.Tag] {
			t.Errorf("the isolated gateway sent call %s to the provider", c.Tag)
		}
	}
	for _, k := range []work{modelCall, payment, refund, sending, receiving} {
		equal(t, fmt.Sprintf("%ss in the isolated site", k), len(isolated.since(k, cut)), 0)
	}

	m.sites[site].Heal()
	healed := time.Now()
	m.progress()
	t.Logf("site %d healed after %v: its work resumed after %v", site, healed.Sub(cut).Round(time.Millisecond), time.Since(healed).Round(time.Millisecond))
	must(t, m.cluster.WaitReady(t.Context()))
}
