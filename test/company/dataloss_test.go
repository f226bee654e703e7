//go:build linux

package company

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// TestDataLoss has its own company, because its stories leave lasting damage.
func TestDataLoss(t *testing.T) {
	lane.E2E(t)
	c := startCompany(t, size{people: len(cast), teams: 2})
	c.admin.loginAs(t, "tenant-admin")
	t.Run("the archive is emptied", func(t *testing.T) { archiveIsEmptied(t, c) })
	t.Run("the hosts return to a snapshot", func(t *testing.T) { hostsReturnToSnapshot(t, c) })
}

// TestFileLosesAKeyAndMail: edits of the file take a key-encryption key from the nodes, and then their alerts.
func TestFileLosesAKeyAndMail(t *testing.T) {
	lane.E2E(t)
	c := startWithOneHost(t)
	o, h := c.operator, c.hosts[0]
	h.creto(t, "kek", "create", "data/keys/own")
	const missing = "lacks the key-encryption key"
	o.edit(t, "\nnode:\n", "\nnode:\n  keks: [{file: keys/own}]\n")
	o.creto(t, "setup", "creto.yaml", "--yes")
	settings, err := exec.CommandContext(t.Context(), "tar", "-c", "-C", o.path("cluster/update/node1"), ".").Output()
	expect.NoError(t, err)
	before := readFile(t, h.path("data/node.yaml"))
	update := h.with("PATH=").command(t.Context(), "cluster", "update-node", "--dir", "data") // it finds no systemctl
	update.Stdin = bytes.NewReader(settings)
	refusal, _ := update.CombinedOutput()
	wantText(t, string(refusal), "which the ledger needs")
	wantText(t, readFile(t, h.path("data/node.yaml")), before)

	c.installUpdate(t) // by hand, or in Kubernetes
	o.wantFailure(t, 1, "setup creto.yaml --yes", missing, "do not destroy that key")
	o.clusterAdmin.wantFailure(t, 1, "doctor --strict", missing)
	o.edit(t, "[{file: keys/own}]", "[{file: keys/own}, {file: keys/kek}]")
	o.wantFailure(t, 1, "setup creto.yaml --yes", "update-node")
	c.installUpdate(t)
	if printed := o.creto(t, "setup", "creto.yaml", "--yes"); strings.Contains(printed, missing) {
		t.Errorf("want no missing key:\n%s", printed)
	}

	o.edit(t, "\nmail:", "\n# mail:")
	printed, _ := c.updateOnlyHost(t)
	wantText(t, printed, "will no longer tell the admins of failures")
	wantText(t, o.clusterAdmin.try(t, "doctor").stdout, "no node mails its failures")
}

// wantFailure runs a command that must fail with some texts, and returns its output.
func (s *shell) wantFailure(t *testing.T, code int, command string, parts ...string) string {
	t.Helper()
	r := s.try(t, strings.Fields(command)...)
	if r.code != code {
		t.Fatalf("want exit code %d:\n%s", code, r)
	}
	wantText(t, r.stdout+r.stderr, parts...)
	return r.stdout + r.stderr
}

// archiveIsEmptied: no replica exists, so the admin accepts the loss with a login and a passkey.
func archiveIsEmptied(t *testing.T, c *company) {
	o, admin := c.operator, c.admin
	for i := range 2 {
		admin.change(t, fmt.Sprint("quota set research calls ", i+1))
		admin.creto(t, "ledger", "archive")
	}
	admin.wantFailure(t, 3, "ledger archive --accept-loss", "no missing object")
	expect.NoError(t, os.RemoveAll(filepath.Join(c.archive, c.tenant)))
	admin.wantFailure(t, 6, "ledger archive", "it is missing", "--accept-loss")

	admin.change(t, "ledger archive --accept-loss", "ccept the loss of the archive's missing objects")
	admin.creto(t, "ledger", "archive")
	checkDoctor(t, c, fault{doctor: []string{"^archive: objects lost from .*, as an admin has accepted"}})
	o.wantFailure(t, 14, "verify --trust cluster/trust.txt "+c.archive, "it is lost; an admin accepted that in event")
}

// hostsReturnToSnapshot: the cluster forgets a kill switch. Every machine that saw it says so, and
// the restore that the message names locks nobody out.
func hostsReturnToSnapshot(t *testing.T, c *company) {
	o, ada := c.operator, c.people["ada"]
	ada.login(t)
	runProgram := func() result { return ada.try(t, "run", "--", "/bin/true") }
	restartAll := func(whileStopped func(*host)) {
		for _, h := range c.hosts {
			h.kill()
			whileStopped(h)
		}
		for _, h := range c.hosts {
			h.start(t)
		}
		for _, h := range c.hosts {
			h.awaitListener(t)
			h.awaitGateway(t, c)
		}
	}
	restartAll(func(h *host) { expect.NoError(t, exec.Command("cp", "-a", h.path("data"), h.path("snapshot")).Run()) })

	// The export waits for a published head, so each machine then saves one from after the snapshot.
	c.admin.change(t, "kill-switch set --all")
	c.admin.change(t, "kill-switch clear --all")
	o.clusterAdmin.creto(t, "ledger", "export", "--system", "--payloads", "--out", "system.creto-complete")
	o.edit(t, "budget: 5000USD/month, member_budget: 5USD/7d", "budget: 5001USD/month, member_budget: 5USD/7d")
	wantText(t, o.creto(t, "setup", "creto.yaml", "--yes"), "Wrote the backup")
	if r := runProgram(); strings.Contains(r.stderr, "restore") {
		t.Fatalf("want no rollback yet:\n%s", r)
	}
	started := runProgram().code

	restartAll(func(h *host) {
		expect.NoError(t, os.RemoveAll(h.path("data")))
		expect.NoError(t, os.Rename(h.path("snapshot"), h.path("data")))
	})
	const runbook = "docs/runbooks/restore.md"
	o.wantFailure(t, 12, "setup creto.yaml --yes", "since it was last seen", runbook)
	o.clusterAdmin.wantFailure(t, 1, "doctor", "since it was last seen", runbook)
	o.authority.wantFailure(t, 1, "doctor --tenant-only", "since it was last seen", runbook)
	ada.wantFailure(t, 12, "run -- /bin/true", "since it was last seen", runbook)

	for _, h := range c.hosts {
		h.kill()
		expect.NoError(t, os.RemoveAll(h.path("data")))
	}
	expect.NoError(t, os.RemoveAll(o.path("cluster")))
	o.creto(t, "setup", "creto.yaml", "--restore", "newest", "--yes")
	o.cheapenRecoveryFile(t)
	c.startHosts(t, c.hosts...)
	o.creto(t, "setup", "creto.yaml", "--yes")
	o.exportKeys(t)
	// If setup came before the first published head, the first run only saves one.
	expect.Until(t, "doctor compares heads", func() bool {
		return strings.Contains(o.clusterAdmin.try(t, "doctor").stdout, "contradicts no head")
	})
	wantText(t, o.creto(t, "verify", "system.creto-complete", "--trust", "cluster/trust.txt"), "keys from after this file's end")
	if r := runProgram(); r.code != started || !strings.Contains(r.stderr, "restored from a backup") {
		t.Fatalf("want exit code %d and a note:\n%s", started, r)
	}
}
