//go:build linux

package company

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/internal/seaweed"
	"github.com/creto-systems/creto/test/lane"
)

// promisedLoss is the most work that a restore may lose.
const promisedLoss = 2 * time.Minute

// TestDisasterUnderLoad keeps the backups of a cluster from setup in SeaweedFS. People call models,
// the leader changes, somebody is erased, and then every host is lost.
func TestDisasterUnderLoad(t *testing.T) {
	lane.Long(t)
	store := seaweed.Start(t)
	store.CreateBucket(t, "backups", 0)
	c := startCompany(t, size{people: len(cast), teams: 2}, func(c *company) {
		c.operator.edit(t, "backups: file://"+c.backups, "backups: "+store.URL("backups/creto")+"&region=us-east-1")
		c.operator.edit(t, "member_budget: 5USD/7d", "member_budget: 1000USD/7d")
		c.operator.env = append(c.operator.env, store.Env()...)
		for _, h := range c.hosts {
			h.env = append(h.env, store.Env()...)
		}
	})
	o, ada, leaver := c.operator, c.people["ada"], c.people["ivy"]
	ada.login(t)
	leaver.login(t)

	answered := map[string]time.Time{} // by the provider's request ID
	work := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); {
			for _, h := range c.runningHosts() {
				c.modelsAt(h, ada.token).claude(t, "Hello.").wantAnswer(t)
			}
			for id := range c.bills() {
				if answered[id].IsZero() {
					answered[id] = time.Now()
				}
			}
		}
	}
	work(70 * time.Second)
	beforeErasure := time.Now()
	wantText(t, o.authority.creto(t, "identity", "list"), address(leaver.name))
	c.directory.deactivate(t, leaver)
	o.authority.creto(t, "erase", "subject", leaver.id, "--as", "keys/authority/authority.key")
	for _, h := range c.hosts { // one of them leads
		h.stop(t)
		h.start(t)
		h.awaitListener(t)
		h.awaitGateway(t, c)
		work(5 * time.Second)
	}
	work(promisedLoss)
	wantText(t, o.clusterAdmin.try(t, "doctor").stdout, "a restore would lose the last ", "backups are continuous")
	wantText(t, o.creto(t, "setup", "creto.yaml", "--test-restore"), "Replayed ", "can be restored")
	work(5 * time.Second)
	for _, h := range c.hosts {
		h.kill()
	}
	disaster := time.Now()

	// wantRestored requires the calls that were answered before one time, and none from after another.
	wantRestored := func(through, notAfter time.Time) {
		t.Helper()
		var calls []ledgerCall
		o.authority.cretoJSON(t, &calls, "inference", "calls", "--all", "--limit", "0")
		restored := map[string]bool{}
		for _, call := range calls {
			restored[call.RequestID] = true
		}
		t.Logf("the restore has %d of %d calls", len(calls), len(answered))
		for id, at := range answered {
			if at.Before(through) && !restored[id] || at.After(notAfter) && restored[id] {
				t.Errorf("got restored %t for the call %s, which ended %v before the disaster", restored[id], id, disaster.Sub(at))
			}
		}
		if people := o.authority.creto(t, "identity", "list"); strings.Contains(people, address(leaver.name)) || !strings.Contains(people, address(ada.name)) {
			t.Errorf("want Ada's name, and not the erased one:\n%s", people)
		}
	}
	wantText(t, c.restoreOnNewHosts(t, store.Env(), "newest"), "Replayed ")
	wantRestored(disaster.Add(-promisedLoss), disaster)

	printed := c.restoreOnNewHosts(t, store.Env(), "newest", "--until", beforeErasure.UTC().Format(time.RFC3339))
	wantText(t, printed, "later erasures were repeated")
	wantRestored(beforeErasure.Add(-65*time.Second), beforeErasure.Add(5*time.Second))
}

// restoreOnNewHosts replaces the cluster with a restored one, and returns the output of the restore.
func (c *company) restoreOnNewHosts(t *testing.T, env []string, args ...string) string {
	t.Helper()
	o := c.operator
	var hosts []*host
	for _, old := range c.hosts {
		old.kill()
		h := c.nextHost()
		h.env, hosts = append(h.env, env...), append(hosts, h)
		o.edit(t, old.addr, h.addr)
	}
	printed := o.creto(t, append([]string{"setup", "creto.yaml", "--yes", "--restore"}, args...)...)
	o.cheapenRecoveryFile(t)
	c.startHosts(t, hosts...)
	o.creto(t, "setup", "creto.yaml", "--yes")
	o.cheapenRecoveryFile(t)
	o.exportKeys(t)
	return printed
}

// startWithOneHost starts a company with one host, and logs Ada in.
func startWithOneHost(t *testing.T) *company {
	c := startCompany(t, size{people: len(cast), teams: 2}, func(c *company) {
		c.operator.edit(t, fmt.Sprintf(", %q, %q", c.hosts[1].addr, c.hosts[2].addr), "")
		c.setHosts(c.hosts[0])
	})
	c.people["ada"].login(t)
	return c
}

// restartOnlyHost changes the host's files while its node is stopped.
func (c *company) restartOnlyHost(t *testing.T, whileStopped func(*host)) {
	t.Helper()
	h := c.hosts[0]
	h.stop(t)
	whileStopped(h)
	h.start(t)
	h.awaitListener(t)
	h.awaitGateway(t, c)
}

// updateOnlyHost runs setup, gives the host its new settings, and returns the output of both runs.
func (c *company) updateOnlyHost(t *testing.T) (before, after string) {
	t.Helper()
	o := c.operator
	before = o.wantFailure(t, 0, "setup creto.yaml --yes", "update-node")
	c.installUpdate(t)
	return before, o.wantFailure(t, 0, "setup creto.yaml --yes")
}

// installUpdate restarts the only host with the settings that setup has written.
func (c *company) installUpdate(t *testing.T) {
	t.Helper()
	c.restartOnlyHost(t, func(h *host) {
		expect.NoError(t, exec.CommandContext(t.Context(), "cp", "-r", c.operator.path("cluster/update/node1")+"/.", h.path("data")).Run())
	})
}

// rollBackOnlyHost returns the host to a snapshot from before a kill switch, which the backups have.
// authority sets that switch. It returns the digests of the backups at the rollback.
func (c *company) rollBackOnlyHost(t *testing.T, authority *shell) map[string]string {
	t.Helper()
	c.restartOnlyHost(t, func(h *host) {
		expect.NoError(t, exec.CommandContext(t.Context(), "cp", "-a", h.path("data"), h.path("snapshot")).Run())
	})
	c.modelsAt(c.hosts[0], c.people["ada"].token).claude(t, "Hello.").wantAnswer(t)
	authority.creto(t, "kill-switch", "set", "--all", "--as", "keys/authority/authority.key")
	stopped := time.Now()
	c.restartOnlyHost(t, func(*host) {}) // a new leader uploads at once
	c.awaitBackupOf(t, stopped)

	c.restartOnlyHost(t, func(h *host) {
		expect.NoError(t, os.RemoveAll(h.path("data")))
		expect.NoError(t, os.Rename(h.path("snapshot"), h.path("data")))
	})
	backups := hashFiles(t, c.backups)
	c.admin.awaitMail(t, "the ledger was rolled back")
	return backups
}

// TestHostReturnsToASnapshot rolls the only host back to before a kill switch.
func TestHostReturnsToASnapshot(t *testing.T) {
	lane.E2E(t)
	c := startWithOneHost(t)
	o, h, ada := c.operator, c.hosts[0], c.people["ada"]
	session := ada.runClaude(t)
	before := c.rollBackOnlyHost(t, o.authority)
	problems, err := doctor(t, o.clusterAdmin.with("CRETO_HEADS=off"))
	expect.NoError(t, err)
	wantText(t, strings.Join(problems, "\n"), "the ledger was rolled back", "agents are refused")
	expect.Eventually(t, "a refused call", func() error { // the gateway may have reserved some
		if r := c.modelsAt(h, ada.token).postOnce(t, "/messages", request(provider.Claude, "Hello.", nil)); r.status != http.StatusForbidden || !strings.Contains(r.body, "ledger-rolled-back") {
			return errors.New(r.String())
		}
		return nil
	})
	wantText(t, session.hook(t, "PreToolUse", object{"id": "toolu_1", "name": "Bash", "input": object{"command": forcePush}}), "rolled back")
	c.admin.signIn(t)
	if r := o.with("CRETO_HEADS=off").try(t, "setup", "creto.yaml", "--yes"); r.code == 0 || !strings.Contains(r.stderr, "restore.md#after-a-rollback") {
		t.Errorf("want the rollback reported:\n%s", r)
	}
	if after := hashFiles(t, c.backups); len(after) != len(before) {
		t.Errorf("got the backups %v, want %v", after, before)
	}

	// Without setup, the same backups restore with a URL.
	o.write(t, "kek", readFile(t, h.path("data/keys/kek")))
	wantText(t, o.creto(t, "restore", "prepare", "file://"+c.backups, "--trust", "cluster/trust.txt", "--kek", "kek", "--dir", "manual", "--node", "127.0.0.1"),
		"and replayed ")

	c.restoreOnNewHosts(t, nil, "newest")
	wantText(t, c.reviewRestore(t, nil), "had stopped all agents")
	c.admin.browser.Confirm(t, c.console("/controls/kill-switch"), url.Values{"all": {""}, "clear": {""}})
	c.modelsAt(c.hosts[0], ada.token).claude(t, "Hello.").wantAnswer(t)
}

// TestRolledBackStateIsKept restores a manual backup of the rolled-back host, with a later change.
func TestRolledBackStateIsKept(t *testing.T) {
	lane.E2E(t)
	c := startWithOneHost(t)
	o := c.operator
	c.rollBackOnlyHost(t, o.authority)
	c.admin.signIn(t)
	agent := find(t, readFile(t, c.people["ada"].loginFile(t)), `"agent": *"(\w{26})"`)
	c.admin.browser.Confirm(t, c.console("/controls/kill-switch"), url.Values{"agent": {agent}})
	expect.Until(t, "an audit", func() bool { return o.clusterAdmin.try(t, "ledger", "audit", "--out", "audit.creto-proof").code == 0 })
	o.write(t, "old-trust.txt", readFile(t, o.path("cluster/trust.txt")))
	o.clusterAdmin.creto(t, "cluster", "backup", "--out", "kept.creto-backup", "--keyring", "kept.creto-keyring")

	c.restoreOnNewHosts(t, nil, "kept.creto-backup")
	const undone = "Set the kill switch of all agents"
	wantText(t, c.reviewRestore(t, nil, undone), undone, "another history")
	c.admin.browser.Confirm(t, c.console("/controls/kill-switch"), url.Values{"agent": {agent}, "clear": {""}})
	c.wantRecoveredFromRollback(t)

	// Nothing dates an old node's signature, so only the old trust file accepts its audit.
	o.wantFailure(t, 13, "verify audit.creto-proof --trust cluster/trust.txt", "use a trust file from the node's time")
	o.creto(t, "verify", "audit.creto-proof", "--trust", "old-trust.txt")
}

// TestClusterOutlivesItsCopy keeps a cluster whose copy has written to its backups.
func TestClusterOutlivesItsCopy(t *testing.T) {
	lane.E2E(t)
	c := startWithOneHost(t)
	o := c.operator
	c.rollBackOnlyHost(t, o.authority.with("CRETO_HEADS=off")) // the operator's CLI has not seen the copy
	expect.NoError(t, os.Mkdir(c.backups+"/second", 0o700))
	o.edit(t, "backups: file://"+c.backups, "backups: file://"+c.backups+"/second")
	before, after := c.updateOnlyHost(t)
	wantText(t, before, "delete them by the erasure deadline")
	wantText(t, after, "Wrote the backup")
	c.wantRecoveredFromRollback(t)
}

// wantRecoveredFromRollback requires that agents work, and that the cluster's backups restore.
func (c *company) wantRecoveredFromRollback(t *testing.T) {
	t.Helper()
	c.hosts[0].awaitGateway(t, c)
	c.modelsAt(c.hosts[0], c.people["ada"].token).claude(t, "Hello.").wantAnswer(t)
	wantText(t, c.operator.creto(t, "setup", "creto.yaml", "--test-restore"), "can be restored")
	expect.Eventually(t, "doctor's report", func() error {
		if r := c.operator.clusterAdmin.try(t, "doctor"); r.code != 0 || !strings.Contains(r.stdout, "backups are continuous") {
			return errors.New(r.String())
		}
		return nil
	})
}

// awaitBackupOf waits for a log object that was written after a time.
func (c *company) awaitBackupOf(t *testing.T, at time.Time) {
	t.Helper()
	expect.Until(t, "a log object", func() bool {
		paths, _ := filepath.Glob(filepath.Join(c.backups, "*", "keyrings", "log", "*.creto-log"))
		for _, path := range paths {
			if end, err := time.Parse("20060102T150405Z", strings.Split(filepath.Base(path), "-")[3]); err == nil && end.After(at) {
				return true
			}
		}
		return false
	})
}
