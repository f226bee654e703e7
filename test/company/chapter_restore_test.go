//go:build linux

package company

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
)

// restoreIsTested: the operator tests the newest backup while everybody works. That changes no file
// and no bucket. A monitoring certificate then runs doctor, and can do nothing else.
func restoreIsTested(t *testing.T, c *company) {
	o, scratch := c.operator, t.TempDir()
	before := hashFiles(t, o.home, c.backups, c.archive)
	wantText(t, o.with("TMPDIR="+scratch).creto(t, "setup", "creto.yaml", "--test-restore"), "can be restored. It is from 20")
	if diff := cmp.Diff(before, hashFiles(t, o.home, c.backups, c.archive, scratch)); diff != "" {
		t.Fatalf("files (-before +after):\n%s", diff)
	}

	o.creto(t, "setup", "creto.yaml", "--monitor", "monitoring")
	monitor := o.with("CRETO_CONFIG=monitoring/config.yaml")
	expect.Eventually(t, "doctor's report to the monitor", func() error {
		problems, err := doctor(t, monitor)
		if err != nil {
			return err
		}
		return matchProblems(problems, nil)
	})
	for _, args := range [][]string{
		{"cluster", "backup", "--out", filepath.Join(scratch, "b.creto-backup")}, {"event", "list", "--tenant", c.tenant}, {"admin", "list"},
	} {
		if r := monitor.try(t, args...); r.code == 0 {
			t.Fatalf("want the monitor refused:\n%s", r)
		}
	}
}

func hashFiles(t *testing.T, dirs ...string) map[string]string {
	t.Helper()
	sums := map[string]string{}
	for _, dir := range dirs {
		expect.NoError(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
			if err == nil && !e.IsDir() {
				sums[path] = fmt.Sprintf("%.8x", sha256.Sum256([]byte(readFile(t, path))))
			}
			return err
		}))
	}
	return sums
}

// everyHostIsLost: the backup store fails, and the company carries on: the operator tightens the
// set-up file, Ada works, and somebody leaves. Then the data center burns. The company comes back from
// the last backup, with the file's values, and the checklist has what the backup lacks.
func everyHostIsLost(t *testing.T, c *company) {
	o, ada, leaver := c.operator, c.people["ada"], c.people["research-1"]
	ada.login(t)
	leaver.login(t)
	const loose = "{name: research, group: research, budget: 5000USD/month, member_budget: 5USD/7d, supervision: record}"
	const tight = "{name: research, group: research, budget: 1000USD/month, member_budget: 5USD/7d, supervision: enforce}"
	admin := address(c.admin.name)
	o.edit(t, strings.Replace(loose, "record", "enforce", 1), loose)
	o.edit(t, "["+admin+"]", "["+admin+", contractor]")
	wantText(t, o.creto(t, "setup", "creto.yaml", "--yes"), "invite contractor", "Wrote the backup")
	inBackup := c.bills()

	expect.NoError(t, os.Rename(c.backups, c.backups+".offline"))
	expect.NoError(t, os.WriteFile(c.backups, nil, 0o600))
	o.edit(t, loose, tight)
	o.edit(t, ", contractor]", "]")
	if r := o.try(t, "setup", "creto.yaml", "--yes"); r.code == 0 || !strings.Contains(r.stderr, "no backup has them yet") {
		t.Fatalf("want the failed backup reported:\n%s", r)
	}
	c.admin.awaitMail(t, "Alert: backup")
	for range 3 {
		c.modelsAt(c.hosts[0], ada.token).claude(t, "Hello.").wantAnswer(t)
	}
	c.directory.deactivate(t, leaver)
	checkBills(t, c, fault{})
	o.authority.creto(t, "ledger", "archive") // or else within an hour
	for _, h := range c.hosts {
		h.kill()
	}
	expect.NoError(t, os.Remove(c.backups))
	expect.NoError(t, os.Rename(c.backups+".offline", c.backups))

	// The operator's stored recovery file is from the first day, before a host was replaced.
	o.write(t, "creto.recovery", o.storedRecovery)
	expect.NoError(t, os.RemoveAll(o.path("cluster")))
	hosts := []*host{c.nextHost(), c.nextHost(), c.nextHost()}
	for i, h := range hosts {
		o.edit(t, c.hosts[i].addr, h.addr)
	}
	wantText(t, o.creto(t, "setup", "creto.yaml", "--restore", "newest", "--yes"), "Restored ")
	o.cheapenRecoveryFile(t)
	c.startHosts(t, hosts...)
	wantText(t, o.creto(t, "setup", "creto.yaml", "--yes"),
		"research:cost_usd/month: 1000.00 USD", "set the supervision of research: enforce", "remove the tenant-admin role of contractor", "Wrote the backup")
	o.cheapenRecoveryFile(t)
	o.exportKeys(t)
	c.evidence.start(t, c, c.evidence.auditor)

	// The operator's CLI has seen the lost history. It refuses the new one until its hint is followed.
	refused := o.authority.try(t, "inference", "calls")
	for _, path := range strings.Fields(find(t, refused.stderr, `rm -f (.+)`)) {
		expect.NoError(t, os.RemoveAll(path))
	}

	var lostCost int64
	for id, call := range c.bills() {
		if _, kept := inBackup[id]; !kept {
			c.lostCalls, lostCost = append(c.lostCalls, id), lostCost+call.Cost
		}
	}
	checklist := readFile(t, o.path("cluster/checklist.txt"))
	wantText(t, checklist, "SCIM deactivated "+address(leaver.name))
	if strings.Contains(checklist, "read token") {
		t.Fatalf("want none of setup's own tokens in:\n%s", checklist)
	}
	if got := billionths(t, find(t, checklist, `account ada-agent \(\w+\): ([\d.]+) USD, model calls: 3`)); got != lostCost {
		t.Fatalf("want %s USD of lost spend in:\n%s", provider.Dollars(lostCost), checklist)
	}

	// Agents stay stopped until the lost changes are repeated.
	for _, h := range hosts {
		h.awaitGateway(t, c)
	}
	if r := c.modelsAt(hosts[0], leaver.token).claude(t, "Hello."); r.status == http.StatusOK {
		t.Fatalf("want the agents stopped, got %s", r)
	}
	c.directory.deactivate(t, leaver)
	c.admin.signIn(t)
	c.admin.browser.Confirm(t, c.console("/controls/kill-switch"), url.Values{"all": {""}, "clear": {""}})
	c.modelsAt(hosts[0], leaver.token).claude(t, "Hello.").want(t, http.StatusUnauthorized)
	c.modelsAt(hosts[1], ada.token).claude(t, "Hello.").wantAnswer(t)
	eve, mia := c.people["eve"], c.people["mia"]
	eve.login(t)
	mia.signIn(t)
	mia.decide(t, eve.runClaude(t).wantWaits(t, forcePush), "deny")
}
