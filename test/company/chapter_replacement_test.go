//go:build linux

package company

import (
	"os"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// hostIsReplaced: a host is gone for good. The operator writes another in its place in the set-up
// file, and copies one directory there.
func hostIsReplaced(t *testing.T, c *company) {
	o, dead, spare := c.operator, c.hosts[1], c.nextHost()
	dead.stop(t)
	hostWasKilled.Store(true) // the others cannot tell how a silent voter has ended
	expect.NoError(t, os.RemoveAll(dead.path("data")))
	if r := o.try(t, "setup", "creto.yaml"); r.code != 6 {
		t.Fatalf("want exit code 6 while a host is down:\n%s", r)
	}

	o.edit(t, dead.addr, spare.addr)
	printed := o.creto(t, "setup", "creto.yaml", "--yes")
	wantText(t, printed, "stays a voter until its replacement runs")
	spare.install(t, o.path(find(t, printed, `creto server --dir (\S+)`)))
	spare.start(t)
	c.setHosts(c.hosts[0], spare, c.hosts[2])

	// It serves calls before it has a vote.
	ada := c.people["ada"]
	ada.login(t)
	spare.awaitListener(t)
	spare.awaitGateway(t, c)
	c.modelsAt(spare, ada.token).claude(t, "Hello.").wantAnswer(t)

	wantText(t, o.creto(t, "setup", "creto.yaml", "--yes"),
		"promote node2 to a voter", "The node at "+dead.addr+" is removed", "Replace your stored copy", "Wrote the backup")
	o.cheapenRecoveryFile(t)
	o.exportKeys(t)
	var registered struct{ Members []object }
	o.clusterAdmin.cretoJSON(t, &registered, "cluster", "ca", "status")
	if len(registered.Members) != len(c.hosts) {
		t.Fatalf("got the nodes %v, want the removed one revoked", registered.Members)
	}
	c.evidence.start(t, c, c.evidence.auditor) // the trust file has the new node
}
