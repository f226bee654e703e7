//go:build unix

package setup

import (
	"context"
	"net/http"
	"os"
	"regexp"
	"testing"

	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/test/lane"
)

// startPrinted starts the node whose directory a run has named.
func (s *site) startPrinted(printed string, host int) (stop func()) {
	s.t.Helper()
	return s.start(regexp.MustCompile(`creto server --dir \S*/(node\d+)`).FindStringSubmatch(printed)[1], host)
}

// The only node is replaced while it runs, so the leader is not in the file and must hand over.
func TestReplaceRunningHost(t *testing.T) {
	lane.Long(t)
	s := newSite(t)
	s.edit(`listen: {admin: "off"}`, `listen: {admin: "off", api: "127.0.0.1:0"}`) // both would take the URL's port
	s.run(succeeds)
	s.start("node1", 0)
	s.run(succeeds)

	for host := 1; host <= 2; host++ {
		s.edit(s.host(host-1), s.host(host))
		printed := s.run("add node", "stays a voter until its replacement runs", succeeds)
		s.run("does not answer", "error: a host is down")
		s.startPrinted(printed, host)
		s.run("promote node", "The node at "+s.host(host-1)+" is removed", succeeds)
		s.run("the cluster matches", succeeds)
	}
}

func TestReplaceWipedHost(t *testing.T) {
	lane.E2E(t)
	s := newSite(t)
	s.edit(s.host(0), s.host(0)+", "+s.host(1)+", "+s.host(2))
	s.run(succeeds)
	var stop func()
	for i := range 3 {
		stop = s.start(hosts.NodeName(i), i)
	}
	s.run(succeeds)
	replace := func(setup *Setup, ctx context.Context) error {
		setup.Replace = s.host(2)
		return setup.Run(ctx)
	}
	s.do(replace, "error: the node at .* runs")
	stop()
	s.run("--replace HOST", "error: a host is down: "+s.host(2))
	stop = s.startPrinted(s.do(replace, "remove the node at "+s.host(2), "add node3", succeeds), 2)
	s.run("promote node3", succeeds)

	// A node without the gateway's key is reported, and its update has the key.
	stop()
	s.must(os.Rename(s.path("cluster/node3"), s.path("cluster/elsewhere")))
	s.must(os.Remove(s.path("cluster/elsewhere/keys/gateway.key")))
	s.start("elsewhere", 2)
	s.run("serves no calls: .*gateway.key", "error: a host is down: "+s.host(2))
	if !hosts.Exists(s.path("cluster/update/node3/keys/gateway.key")) {
		t.Error("the update lacks the gateway's key")
	}

	// Another description cannot take the hosts.
	s.must(os.RemoveAll(s.path("creto.recovery")))
	s.must(os.RemoveAll(s.path("creto.state")))
	s.must(os.Rename(s.path("cluster"), s.path("running")))
	s.run(`error: .*hosts\[\d\].*already runs a cluster`)
}

// The backup is from before an edit of the file, and the state file is lost.
func TestFileWinsAfterRestore(t *testing.T) {
	lane.Long(t)
	s := newSite(t)
	s.edit("admins: [ada]", "admins: [ada, bob]")
	s.edit("50USD/month}", "50USD/month, supervision: record}")
	install := func() (stop func()) {
		s.must(os.RemoveAll(s.path("host")))
		s.must(os.Rename(s.path("cluster/node1"), s.path("host")))
		return s.start("../host", 0)
	}
	s.run(succeeds)
	stop := install()
	s.run("waiting for an admin", succeeds)
	s.do(func(setup *Setup, _ context.Context) error { return setup.Export(s.path("keys")) }, succeeds)
	s.cli("keys/admin", "cluster", "backup", "--out", "b.creto-backup", "--keyring", "b.creto-keyring")
	s.edit("[ada, bob]", "[ada]")
	s.edit("50USD/month, supervision: record", "20USD/month, supervision: enforce")
	s.run("remove the tenant-admin role of bob", succeeds)

	recovery := s.read("creto.recovery")
	s.do(func(setup *Setup, ctx context.Context) error { return setup.TestRestore(ctx, Newest) }, "error: .*has no `backups`")
	s.do(func(setup *Setup, ctx context.Context) error { return setup.TestRestore(ctx, s.path("b.creto-backup")) }, "can be restored", succeeds)
	unmounted := "archive: file://" + s.path("unmounted") + "\nadmins:"
	s.edit("admins:", unmounted)
	s.do(func(setup *Setup, ctx context.Context) error { return setup.TestRestore(ctx, s.path("b.creto-backup")) }, "can be restored", "error: the archive was not checked")
	s.edit(unmounted, "admins:")
	if s.read("creto.recovery") != recovery {
		t.Fatal("the test has changed the recovery file")
	}

	// The second restore has a recovery file that knows only the nodes of the first.
	restore := func(setup *Setup, ctx context.Context) error { return setup.Restore(ctx, s.path("b.creto-backup")) }
	for _, want := range []string{"the old cluster still runs", "are not those in"} {
		s.must(os.RemoveAll(s.path("cluster")))
		s.must(os.Remove(s.path("creto.state")))
		s.do(restore, want, succeeds)
		stop()
		stop = install()
		s.run("was restored", "engineering.*20", "supervision of engineering: enforce", "role of bob", succeeds)
		s.run("the cluster matches", succeeds)
		s.await("the gateway", func() bool { return s.call(s.port, "unknown") == http.StatusUnauthorized })
	}
}
