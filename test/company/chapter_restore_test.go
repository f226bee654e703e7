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

	// The operator's CLI has seen the lost history, and accepts the signed restore.
	o.authority.creto(t, "inference", "calls")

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

// TestLostBilling: a customer's usage, a customer's model calls, refunds under a quota and an invoice
// come after the last backup. After the restore, the admin's login brings the bills and the quota back.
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
	scan(`"accepted"`, "5", "6", "7", "8")
	for _, id := range []string{first, reserve("second"), reserve("third")} {
		settle(id, http.StatusOK)
	}
	wantRefundsLeft("97")
	unsettled := reserve("fourth")
	for range 3 {
		c.modelsAt(c.hosts[0], ada.token).claude(t, "Hello.").wantAnswer(t)
	}
	checkBills(t, c.company, fault{})
	tokens, models := modelTokens(), find(t, draft("Hooli", "models"), `(?m)^total +(\S+)$`)
	wantText(t, issue("first.json"), "INV-000001")
	o.authority.creto(t, "ledger", "archive")

	wantText(t, c.restore(t, backup), "void the numbers of the lost invoices and credit notes: 1", "creto usage restore")
	checklist := readFile(t, o.path("cluster/checklist.txt"))
	find(t, checklist, `customer Initech \(\w+\): 4 pages, events: 4`)
	find(t, checklist, `customer Hooli \(\w+\): \d+ llm_tokens_output, events: 3`)
	find(t, checklist, `customer Hooli \(\w+\): 3 refunds, events: 3`)
	if strings.Contains(checklist, "NOT in the file") {
		t.Errorf("want all usage in the file:\n%s", checklist)
	}
	wantText(t, checklist, "settled reservations whose price is not in these sums: 3")
	wantRefundsLeft("95")
	find(t, checklist, `invoice INV-000001 of \S+: 32.00 USD, issued, for customer Initech`)
	find(t, draft("Initech", "scans"), `(?s)\ntotal +16\.00\n.*is unknown`)

	name := find(t, checklist, `creto usage restore (\S+)`)
	c.admin.write(t, name, readFile(t, o.path("cluster/"+name)))
	scan(`"accepted"`, "5") // while the restore's kill switch is still set
	refunder.post(t, "/reservations", object{"idempotency_key": "second", "meter": "refunds", "amount": "5"}).want(t, http.StatusForbidden, "the same idempotency key")
	refunder.post(t, "/reservations", object{"idempotency_key": "first", "meter": "refunds", "amount": "5"}).want(t, http.StatusOK, `"open"`)
	find(t, c.admin.change(t, "usage restore "+name, "Record the lost usage again", "pages"), `(?s)recorded +9\n.*duplicates +1`)
	find(t, c.admin.creto(t, "usage", "restore", name), `(?s)recorded +0\n.*duplicates +10`)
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

	c.admin.change(t, "invoice void INV-000002 --lost", "Void the lost number INV-000002")
	wantText(t, issue("second.json"), "INV-000003")
	find(t, c.admin.creto(t, "invoice", "list"), `(?s)INV-000003.*INV-000002[^\n]*void.*INV-000001[^\n]*void|INV-000001[^\n]*void.*INV-000002[^\n]*void.*INV-000003`)
	wantText(t, c.admin.read(t, c.console("/invoices")), "INV-000001", "INV-000002")
	customer := c.newShell("initech")
	c.admin.creto(t, "invoice", "download", "second.json", "--out", customer.home)
	customer.write(t, "trust.txt", readFile(t, o.path("cluster/trust.txt")))
	find(t, customer.creto(t, "invoice", "verify", "INV-000003.json", "--trust", "trust.txt"), `(?s)\ntotal +32\.00\n.*\nverdict +pass\n`)
	wantText(t, readFile(t, customer.path("INV-000003.json")), "is unknown after a failure of the ledger")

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
	wantText(t, checklist, "creto quota renumber")
	c.admin.change(t, "quota renumber", "IDs that are not log indexes")
	c.admin.change(t, "kill-switch clear --all --reason restored")
	again := reserve("fourth")
	refunder.post(t, "/reservations/"+again+"/settle", object{"amount": "1", "granted_at_ns": "1"}).want(t, http.StatusNotFound, "yours was lost in a restore")
	settle(unsettled, http.StatusNotFound, "lost in a restore", "the same idempotency key")
	settle(again, http.StatusOK)
	wantRefundsLeft("96")
	o.exportKeys(t)
	o.authority.creto(t, "ledger", "archive")
	c.restore(t, backup) // as if it were botched
	wantText(t, c.restore(t, backup), "-2.json`")
	o.exportKeys(t)
	wantText(t, o.authority.try(t, "inference", "calls").stderr, "history and log key have changed")
	checklist = readFile(t, o.path("cluster/checklist.txt"))
	wantText(t, checklist, "invoice INV-000003")
	for _, file := range []string{name, find(t, checklist, `creto usage restore (\S+-2\.json)`)} {
		c.admin.write(t, file, readFile(t, o.path("cluster/"+file)))
		c.admin.change(t, "usage restore "+file, "Record the lost usage again")
	}
	wantRefundsLeft("96")
	settle(again, http.StatusNotFound, "lost in a restore")
	find(t, draft("Initech", "scans"), `\ntotal +36\.00\n`)
	wantText(t, issue("third.json"), "INV-000004")
}
