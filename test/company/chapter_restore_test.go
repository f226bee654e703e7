//go:build linux

package company

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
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
			// The leader adds a log object every minute, from a temporary file.
			if strings.HasSuffix(path, ".creto-log") || strings.Contains(path, "/.upload-") {
				return nil
			}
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
// the last backup, with the file's values, and the archive has what the backup lacks.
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
	hosts := []*host{c.nextHost(), c.nextHost(), c.nextHost()}
	for i, h := range hosts {
		o.edit(t, c.hosts[i].addr, h.addr)
	}
	wantText(t, o.creto(t, "setup", "creto.yaml", "--restore", "newest", "--yes"), "Restored ", "Moved the old cluster's files", "Recorded again. Usage events: 3")
	o.cheapenRecoveryFile(t)
	c.startHosts(t, hosts...)
	wantText(t, o.creto(t, "setup", "creto.yaml", "--yes"),
		"research:cost_usd/month: 1000.00 USD", "set the supervision of research: enforce", "Wrote the backup",
		"a tenant admin has confirmed "+c.console("/restore"))
	o.cheapenRecoveryFile(t)
	o.exportKeys(t)
	c.evidence.start(t, c, c.evidence.auditor)

	for id := range c.bills() {
		if _, kept := inBackup[id]; !kept {
			c.lostCalls = append(c.lostCalls, id)
		}
	}

	// Agents stay stopped until the review, and the leaver also after it.
	for _, h := range hosts {
		h.awaitGateway(t, c)
	}
	if r := c.modelsAt(hosts[0], ada.token).claude(t, "Hello."); r.status == http.StatusOK {
		t.Fatalf("want the agents stopped, got %s", r)
	}
	if contractor := o.authority.creto(t, "identity", "show", "contractor"); strings.Contains(contractor, "tenant-admin") {
		t.Fatalf("want the role removed before the review:\n%s", contractor)
	}
	wantText(t, o.authority.try(t, "doctor", "--tenant-only").stdout, "a restore has stopped all agents")
	wantText(t, o.authority.try(t, "kill-switch", "clear", "--all").stderr, "Restore page")
	review := c.reviewRestore(t, nil)
	wantText(t, review, "Suspended "+address(leaver.name), "In force", "Usage events: 3", "contractor")
	if strings.Contains(review, "read token") {
		t.Fatalf("want none of setup's own tokens in:\n%s", review)
	}
	c.modelsAt(hosts[0], leaver.token).claude(t, "Hello.").want(t, http.StatusUnauthorized)
	statement := o.authority.try(t, "usage", "statement", time.Now().UTC().Format("2006-01")).stdout
	if strings.Contains(statement, ",,"+provider.Claude+",") || !strings.Contains(statement, provider.Claude) {
		t.Fatalf("want a provider for each model call in:\n%s", statement)
	}
	c.modelsAt(hosts[1], ada.token).claude(t, "Hello.").wantAnswer(t)
	eve, mia := c.people["eve"], c.people["mia"]
	eve.login(t)
	mia.signIn(t)
	mia.decide(t, eve.runClaude(t).wantWaits(t, forcePush), "deny")
}

// TestLostBilling: a customer's usage, a customer's model calls, refunds under a quota and an invoice
// come after the last backup. The restore brings the bills and the quota back, and an agent that was
// narrowed does not get its earlier scope again.
func TestLostBilling(t *testing.T) {
	lane.E2E(t)
	c := startWithDeputy(t)
	o, ada := c.operator, c.people["ada"]
	c.deputy.approvePrices(t)
	c.deputy.loginAs(t, "tenant-admin")
	const book = "id: scans\nkind: sales\ncurrency: USD\neffective: 2026-01-01\ncharges:\n  - {id: pages, meter: pages, tiers: [{price: 4}]}\n"
	c.admin.write(t, "scans.yaml", book)
	c.deputy.write(t, "scans.yaml", book)
	for _, command := range []string{
		"meter define pages --unit page --kind scan --property pages", "price publish scans.yaml",
		"customer create --name Initech --currency USD --external-id cus_7", "customer create " + ada.team + " --name Hooli --currency USD",
		"identity create --type service --name scanner --out scanner.key --plain", "token create --agent scanner --out scanner-token",
		"quota set " + ada.team + " refunds 100", "identity create --type service --name refunder --out refunder.key --plain",
		"token create --agent refunder --account " + ada.team + " --kind quota.reserve,quota.close --out refunder-token",
		"agent create till --scope usage,purchase",
	} {
		c.admin.change(t, command)
	}
	c.deputy.change(t, "price approve scans.yaml")
	scanner := modelClient{transport: c.transport, url: c.url + "/v1", key: strings.TrimSpace(readFile(t, c.admin.path("scanner-token")))}
	scan := func(answer string, ids ...string) {
		t.Helper()
		for _, id := range ids {
			event := object{"specversion": "1.0", "source": "scanner", "id": id, "type": "scan", "subject": "cus_7", "data": object{"pages": 1}}
			scanner.post(t, "/events", event).want(t, http.StatusOK, answer)
		}
	}
	refunder := modelClient{transport: c.transport, url: c.url + "/v1/tenants/-", key: strings.TrimSpace(readFile(t, c.admin.path("refunder-token")))}
	reserve := func(key string) (id string) {
		r := refunder.post(t, "/reservations", object{"idempotency_key": key, "meter": "refunds", "amount": "5"})
		r.want(t, http.StatusOK)
		return find(t, r.body, `"reservation_id": *"(\d+)"`)
	}
	settle := func(id string, status int, texts ...string) {
		t.Helper()
		refunder.post(t, "/reservations/"+id+"/settle", object{"amount": "1"}).want(t, status, texts...)
	}
	wantRefundsLeft := func(want string) {
		t.Helper()
		if got := find(t, c.admin.creto(t, "quota", "get", ada.team, "--meter", "refunds", "-o", "json"), `"remaining": *"?(\d+)`); got != want {
			t.Errorf("got %s refunds left, want %s", got, want)
		}
	}
	from := time.Now().UTC().Format(time.RFC3339Nano)
	draft := func(customer, book string, more ...string) string {
		return c.admin.creto(t, append([]string{"invoice", "make", "--customer", customer, "--book", book, "--from", from, "--one-period", "--tax", "none"}, more...)...)
	}
	issue := func(file string) string {
		draft("Initech", "scans", "--to", time.Now().UTC().Format(time.RFC3339Nano), "--out", file)
		return c.admin.change(t, "invoice issue "+file)
	}
	modelTokens := func() string { return c.admin.creto(t, "meter", "query", "llm_tokens_output", "--from", "24h", "-q") }

	scan(`"accepted"`, "1", "2", "3", "4")
	first := reserve("first")
	backup := c.keepBackup(t, o.creto(t, "setup", "creto.yaml", "--yes", "--invite", address("deputy")))
	c.admin.change(t, "agent renew till --scope usage")
	scan(`"accepted"`, "5", "6", "7", "8")
	for _, id := range []string{first, reserve("second"), reserve("third")} {
		settle(id, http.StatusOK)
	}
	wantRefundsLeft("97")
	unsettled := reserve("fourth")
	for range 3 {
		c.modelsAt(c.hosts[0], ada.token).claude(t, "Hello.").wantAnswer(t)
	}
	newcomer := c.people["ben"]
	newcomer.login(t)
	c.modelsAt(c.hosts[0], newcomer.token).claude(t, "Hello.").wantAnswer(t)
	checkBills(t, c.company, fault{})
	tokens, models := modelTokens(), find(t, draft("Hooli", "models"), `(?m)^total +(\S+)$`)
	wantText(t, issue("first.json"), "INV-000001")

	wantText(t, c.restore(t, backup), "a tenant admin has confirmed")
	wantRefundsLeft("97")
	wantText(t, c.reviewRestore(t, nil), "Invoices: INV-000001")
	find(t, c.admin.try(t, "usage", "statement", time.Now().UTC().Format("2006-01")).stdout, `(?m)^(.*),`+address(newcomer.name)+`,.*,`+provider.Claude+`,`)
	wantText(t, c.admin.try(t, "agent", "renew", "till").stderr, "may have had narrower terms", "--scope")
	c.admin.change(t, "agent renew till --scope usage")
	retry := refunder.post(t, "/reservations", object{"idempotency_key": "second", "meter": "refunds", "amount": "5"})
	if retry.want(t, http.StatusForbidden, "before a restore"); strings.Contains(retry.body, "new idempotency key") {
		t.Errorf("the refusal of a settled job suggests a new key: %s", retry.body)
	}
	refunder.post(t, "/reservations", object{"idempotency_key": "second", "meter": "refunds", "amount": "6"}).want(t, http.StatusConflict, "before a restore")
	wantRefundsLeft("97")
	scan(`"duplicate"`, "5", "6", "7", "8")
	if got := modelTokens(); got != tokens {
		t.Errorf("got %s output tokens, want the %s from before the restore", got, tokens)
	}
	if got := find(t, draft("Hooli", "models"), `(?m)^total +(\S+)$`); got != models {
		t.Errorf("got %s USD for the model calls, want the %s from before the restore", got, models)
	}

	customer := c.newShell("initech")
	customer.write(t, "trust.txt", readFile(t, o.path("cluster/trust.txt")))
	find(t, c.admin.creto(t, "invoice", "list"), `INV-000001[^\n]*32\.00[^\n]*issued|INV-000001[^\n]*issued[^\n]*32\.00`)

	// The proof of an event that was recorded again says who vouches for it.
	latest := 0
	for index := range strings.FieldsSeq(c.admin.creto(t, "event", "list", "--kind", "usage.external", "-q")) {
		n, _ := strconv.Atoi(index)
		latest = max(latest, n)
	}
	c.admin.creto(t, "ledger", "proof", strconv.Itoa(latest), "--out", customer.path("event.creto-proof"))
	wantText(t, customer.creto(t, "verify", "event.creto-proof", "--trust", "trust.txt"), "that a restore had lost it")

	// A later restore of that backup loses the work of both clusters.
	scan(`"accepted"`, "9")
	again := reserve("fourth")
	settle(unsettled, http.StatusNotFound, "lost in a restore", "the same idempotency key")
	settle(again, http.StatusOK)
	wantRefundsLeft("96")
	second := find(t, issue("second.json"), `(INV-\w+-000001)`)
	c.restore(t, backup) // as if it were botched
	c.restore(t, backup)
	wantText(t, c.reviewRestore(t, nil), second)
	wantRefundsLeft("96")
	settle(again, http.StatusNotFound, "lost in a restore")
	invoices := c.admin.creto(t, "invoice", "list")
	if find(t, invoices, second+`[^\n]* 4\.00`); strings.Count(invoices, "INV-") != 2 {
		t.Errorf("want each invoice once:\n%s", invoices)
	}
}
