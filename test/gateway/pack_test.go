package gateway

import (
	"bytes"
	"context"
	"crypto/rand"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

// pack builds an evidence pack and verifies it.
func (s *scenario) pack(name string) (summary evidence.AuditSummary, exceptions []string) {
	s.t.Helper()
	s.runJSON(s.t, &summary, "audit", "pack", "--out", name)
	s.run(s.t, "ledger", "trust", "--out", name+".trust")
	s.t.Log(s.run(s.t, "verify", name, "--trust", name+".trust"))
	for _, e := range summary.Pack.Exceptions {
		exceptions = append(exceptions, e.Name)
	}
	return summary, exceptions
}

func TestPackAfterFailoverAndRestore(t *testing.T) {
	lane.Long(t)
	s := startTenant(t).newScenario(t)
	p, a := s.newProvider(), s.newAgent(0)
	config := passThrough(p, nil)
	config["wait"] = "300ms" // so that the gateway withdraws reservations
	g := s.newGateway(config)

	var served, failed atomic.Int64
	var load sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer load.Wait()
	defer stop()
	for range 8 {
		load.Go(func() {
			for ctx.Err() == nil {
				if reply, err := g.try(t.Context(), a, request{}); err == nil && reply.StatusCode == http.StatusOK {
					served.Add(1)
				} else {
					failed.Add(1)
				}
			}
		})
	}
	await := func(what string, counter *atomic.Int64) {
		goal := counter.Load() + 24
		waitFor(t, what, func() bool { return counter.Load() >= goal })
	}
	await("calls", &served)
	for _, signal := range []func(int) error{s.cluster.Pause, s.cluster.Continue} {
		for i := range s.cluster.Nodes {
			must(t, signal(i))
		}
		if failed.Load() < 24 {
			await("refusals while the nodes are frozen", &failed)
		}
	}
	await("calls after the freeze", &served)
	must(t, g.cmd.Process.Signal(syscall.SIGSTOP))
	restart := s.killNodes(t, theLeader)
	must(t, g.cmd.Process.Signal(syscall.SIGCONT))
	await("calls under a new leader", &served)
	restart()
	g.kill()
	g.start()
	await("calls after the gateway's restart", &served)
	stop()
	load.Wait()
	s.calls()
	if _, exceptions := s.pack("failover"); slices.Contains(exceptions, "sequence-gaps") || slices.Contains(exceptions, "restores") {
		t.Fatalf("got exceptions %v after a failover:\n%s", exceptions, readFiles(t, s.path("failover/entries/sequence-gaps.csv")))
	}
	charged, _, _ := s.budget(s.team, "total")
	summary, _ := s.pack("costs")
	if cost := summary.Costs[0]; cost.Calls != cost.Recorded || strings.TrimRight(cost.Calls, "0") != strings.TrimRight(provider.Dollars(charged), "0") {
		t.Errorf("got costs %+v, want %s", cost, provider.Dollars(charged))
	}

	// The restore loses a call whose settlement is in the gateway's spool.
	config["wait"] = "1m"
	g.stop()
	g.configure(config)
	g.start()
	s.run(t, "cluster", "backup", "--out", "state.creto-backup", "--keyring", "state.creto-keyring")
	reply := g.startStream(a, request{}, "a")
	must(t, s.cluster.Stop())
	p.Release("a")
	reply.finishStream(t)
	waitFor(t, "the settlement to be spooled", func() bool { return bytes.Contains(readFiles(t, g.path("data")), []byte(lastCall(p).RequestID)) })
	g.kill()
	token, err := os.ReadFile(s.path("tenant/read-token"))
	must(t, err)
	key, err := nhi.GenerateKey(rand.Reader)
	must(t, err)
	old := &cluster.Tenant{ID: s.id, Token: strings.TrimSpace(string(token)), Authority: &cluster.Party{ID: nhi.ID{1}, Key: key}}
	s.cluster, _, err = s.cluster.Restore(t.Context(), cluster.Options{Bin: s.bin, Dir: t.TempDir(), Nodes: 3},
		s.path("state.creto-backup"), s.path("state.creto-keyring"), filepath.Join(s.cluster.Nodes[0].Dir, "keys", "kek"), old)
	must(t, err)
	t.Cleanup(s.cluster.Close)
	admin := s.cluster.Init.AdminSVID
	s.env = append(s.env, "HOME="+t.TempDir(), "CRETO_CA="+admin.Bundle, "CRETO_CERT="+admin.Cert, "CRETO_KEY="+admin.Key, "CRETO_ADDR="+strings.Join(s.cluster.Addrs(), ","))
	writeFile(t, s.path("gateway/ca.pem"), string(readFiles(t, admin.Bundle)))
	g.configure(config)
	g.start()
	waitFor(t, "the gateway to report the lost call", func() bool { return bytes.Contains(readFiles(t, g.path("log")), []byte("lost this call")) })
	g.stop()
	summary, exceptions := s.pack("restore")
	if len(summary.Restores) != 1 || !summary.Incomplete() || !slices.Contains(exceptions, "restores") || !slices.Contains(exceptions, "refused-settlements") {
		t.Errorf("got %+v and exceptions %v, want one restore and its lost call", summary.Restores, exceptions)
	}
	// A period is complete only if it starts after an epoch that follows the restore. The last pack sealed one.
	sealed, _ := s.pack("sealed")
	var later evidence.AuditSummary
	s.runJSON(t, &later, "audit", "pack", "--from", sealed.To, "--out", "later")
	s.run(t, "verify", "later", "--trust", "restore.trust")
	if _, err := os.Stat(s.path("later/outside")); err != nil || len(later.Restores) > 0 {
		t.Errorf("got %+v and %v, want a complete period with the proof of the earlier restore", later.Restores, err)
	}
}
