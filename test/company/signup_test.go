//go:build linux

package company

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

var signUpsFlag = flag.Int("sign-ups", 200, "how many customers TestSignUps signs up")

const (
	signUpSentence = "can sign up customers, change their subscriptions and give them credit"
	signUpKey      = "customers: {sign_up: true}"
	meteringKey    = "customers: {}"
)

// signUps is a company whose storefront, a workload, signs up the customers of a scanning service.
type signUps struct {
	*commandsOfTwo
	python, node string // the directories with Lago's clients
	safe         string // has the recovery file
	backup       string // from before the first customer
	clerk        *person
	orders       []order
	today        time.Time
}

// TestSignUps has Lago's own clients sign up customers. The recovery file is needed only for the restore.
func TestSignUps(t *testing.T) {
	lane.System(t)
	s := &signUps{python: os.Getenv("CRETO_PYTHON_CLIENTS"), node: os.Getenv("CRETO_NODE_MODULES"), safe: t.TempDir()}
	for _, dir := range []string{filepath.Join(s.python, "lago_python_client"), filepath.Join(s.node, "node_modules")} {
		if _, err := os.Stat(dir); err != nil {
			lane.Missing(t, "CRETO_PYTHON_CLIENTS and CRETO_NODE_MODULES name no directories with Lago's clients")
		}
	}
	s.commandsOfTwo = startWithDeputy(t)
	s.publishOffer(t)

	done := steps{}
	const allowed, signedUp, closed = "two admins allow it", "customers sign up while the leader dies", "two months are closed"
	done.run(t, allowed, s.allow)
	done.run(t, signedUp, s.signUp, allowed)
	done.run(t, closed, s.closeTwoMonths, signedUp)
	done.run(t, "this month has the changes", s.checkThisMonth, closed)
	done.run(t, "a restore keeps everything", s.restoreBackup, closed)
	done.run(t, "every route", s.useEveryRoute, allowed)
	done.run(t, "the key is removed", s.disallow, allowed)
}

// publishOffer also gives the storefront an entry that only meters customers, and starts the rule of two admins.
func (s *signUps) publishOffer(t *testing.T) {
	s.deputy.approvePrices(t)
	s.deputy.loginAs(t, "tenant-admin")
	for _, p := range []*person{s.admin, s.deputy} {
		p.write(t, "scanning.yaml", "kind: sales\n"+sellingPrices)
	}
	s.admin.change(t, "meter define pages --unit page --kind scan --property pages")
	s.admin.change(t, "price publish scanning.yaml")
	s.deputy.change(t, "price approve scanning.yaml")
	for name, p := range scanPlans {
		s.admin.change(t, fmt.Sprintf("plan set %s --currency USD --book scanning --fee base=%s --included pages=%d", name, dollars(p.cents), p.pages))
	}
	s.operator.edit(t, "{name: engineering,", "{name: engineering, workloads: [{name: storefront, owner: ada@example.com, "+
		meteringKey+", claims: {repository_id: 31, event_name: push}}],")
	s.operator.creto(t, "setup", "creto.yaml", "--yes")
	s.operator.edit(t, withoutRule, "")
	s.backup = s.keepBackup(t, s.operator.with("HOME="+s.admin.home).creto(t, "setup", "creto.yaml", "--yes"))
}

func dollars(cents int) string { return fmt.Sprintf("%d.%02d", cents/100, cents%100) }

func (s *signUps) storefront(t *testing.T) modelClient {
	return modelClient{transport: s.transport, url: s.url + "/lago/api/v1", key: s.jobToken(t, jwt.MapClaims{"repository_id": "31", "event_name": "push"})}
}

func wantNoSignUp(t *testing.T, app modelClient) {
	t.Helper()
	app.post(t, "/customers", object{"customer": object{"external_id": "early"}}).want(t, http.StatusForbidden, "sign_up")
}

func (s *signUps) moveRecoveryFile(t *testing.T, from, to string) {
	expect.NoError(t, os.Rename(filepath.Join(from, "creto.recovery"), filepath.Join(to, "creto.recovery")))
}

func (s *signUps) allow(t *testing.T) {
	start := time.Now()
	s.moveRecoveryFile(t, s.operator.home, s.safe)
	s.operator.edit(t, meteringKey, signUpKey)
	r := s.operator.with("HOME="+s.admin.home).send(t, "setup", "creto.yaml", "--yes")
	wantText(t, s.admin.confirm(t, r), needsTwoAdmins, signUpSentence)
	r.wantEnd(t, 0, signUpSentence)
	wantNoSignUp(t, s.storefront(t))
	s.confirmSecond(t, r)

	wantText(t, s.admin.creto(t, "identity", "list", "--access", "-o", "json"), "the workload storefront "+signUpSentence)
	s.admin.creto(t, "audit", "controls", "--from", start.UTC().Format(time.RFC3339Nano), "--out", "record")
	for _, file := range []string{"access.csv", "changes.csv"} {
		wantText(t, readFile(t, s.admin.path("record/"+file)), signUpSentence)
	}
}

func (s *signUps) client(t *testing.T, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+s.python, "no_proxy=*", "SSL_CERT_FILE="+s.path("tls.crt"), "NODE_EXTRA_CA_CERTS="+s.path("tls.crt"))
	return cmd
}

func (s *signUps) signUp(t *testing.T) {
	s.today = time.Now().UTC()
	s.orders = newOrders(*signUpsFlag, s.month(0))
	s.admin.write(t, "orders.json", string(marshal(t, s.orders)))
	shop := s.client(t, "python3", "-S", "-B", "testdata/signup/shop.py", s.url, s.storefront(t).key, s.admin.path("orders.json"))
	var stderr strings.Builder
	shop.Stderr = &stderr
	stdout, err := shop.StdoutPipe()
	expect.NoError(t, err)
	expect.NoError(t, shop.Start())
	var killed *host
	for finished, lines := 1, bufio.NewScanner(stdout); lines.Scan(); finished++ {
		if finished == len(s.orders)/4 {
			killed = s.leader(t)
			killed.kill()
		}
	}
	err = shop.Wait()
	if killed != nil {
		killed.start(t)
		killed.awaitListener(t)
		s.awaitReadiness(t, "ready")
	}
	if err != nil || killed == nil {
		t.Fatalf("the shop has failed: %v\n%s", err, &stderr)
	}
	if time.Now().UTC().Day() != s.today.Day() {
		t.Skip("the model needs all changes on one day")
	}
}

// month returns the start of a month, counted from this one.
func (s *signUps) month(n int) time.Time {
	return time.Date(s.today.Year(), s.today.Month()+time.Month(n), 1, 0, 0, 0, 0, time.UTC)
}

// closeMonth issues a month's invoices, and returns the run's rows as JSON.
func (s *signUps) closeMonth(t *testing.T, month time.Time) string {
	r := s.clerk.start(t, "invoice", "run", "--period", month.Format("2006-01"), "--issue", "--out", "invoices", "-o", "json")
	for r.next() {
		s.clerk.confirm(t, r)
	}
	return r.wantEnd(t, 0)
}

// wantTotals compares a run's rows with the model. It returns the file of the first customer's invoice.
func (s *signUps) wantTotals(t *testing.T, month int, run string) (file string) {
	t.Helper()
	var rows []struct{ Name, Total, File string }
	expect.NoError(t, json.Unmarshal([]byte(run), &rows))
	got, want := make(map[string]string), make(map[string]string)
	for _, row := range rows {
		got[row.Name] += row.Total
		if row.Name == s.orders[0].Name {
			file = row.File
		}
	}
	for _, o := range s.orders {
		want[o.Name] = dollars(o.owed(s.today)[month+2])
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the totals of %s (-model +got):\n%s", s.month(month).Format("January"), diff)
	}
	return file
}

func (s *signUps) closeTwoMonths(t *testing.T) {
	s.clerk = (&adminPair{company: s.company, deputy: s.deputy}).inviteClerk(t)
	for month := -2; month < 0; month++ {
		file := s.wantTotals(t, month, s.closeMonth(t, s.month(month)))
		report := s.clerk.creto(t, "invoice", "verify", strings.TrimSuffix(file, filepath.Ext(file))+".json", "--trust", s.operator.path("cluster/trust.txt"))
		find(t, report, `\nverdict +pass\n`)
	}
}

// checkThisMonth reads drafts. The clock of a cluster from setup cannot be moved, and a change of plan cannot be backdated.
func (s *signUps) checkThisMonth(t *testing.T) {
	r := s.admin.start(t, "invoice", "run", "--period", s.month(0).Format("2006-01"), "--out", t.TempDir(), "-o", "json")
	s.wantTotals(t, 0, r.wantEnd(t, 0))
}

// restoreBackup returns to a backup without customers. The backup log has their events.
func (s *signUps) restoreBackup(t *testing.T) {
	s.moveRecoveryFile(t, s.safe, s.operator.home)
	s.awaitBackupOf(t, time.Now())
	s.restore(t, s.backup)
	s.confirmSetup(t) // the backup lacks the right
	s.reviewRestore(t, s.deputy)
	s.checkThisMonth(t)

	// The first customer's wallet and top-up are still known as repeats.
	app, first := s.storefront(t), s.orders[0]
	wallet := app.post(t, "/wallets", object{"wallet": object{
		"external_customer_id": first.ID, "name": "Credit of " + first.Name, "rate_amount": "0.5", "paid_credits": "100", "granted_credits": "20",
	}})
	wallet.want(t, http.StatusOK, `"consumed_credits":"200"`)
	app.post(t, "/wallet_transactions", object{"wallet_transaction": object{
		"wallet_id": find(t, wallet.body, `"lago_id":"([^"]+)"`), "paid_credits": "1", "metadata": []object{{"key": "idempotency_key", "value": "order-1"}},
	}}).want(t, http.StatusUnprocessableEntity, "has used this key")
}

func (s *signUps) useEveryRoute(t *testing.T) {
	s.admin.change(t, "customer create --name WalkIn --currency USD --external-id walk-in")
	s.admin.change(t, "subscription create WalkIn starter --external-id walk-in-1")
	app := s.storefront(t)
	if r := runCommand(t, "$ node client.mjs", s.client(t, "node", "testdata/signup/client.mjs", s.url, app.key, s.node)); r.code != 0 {
		t.Fatal(r)
	}

	// An admin's commands and the application's requests keep each other's changes.
	const jane = "jane@example.org"
	s.admin.change(t, "customer update "+jane+" --tax-id CHE-123")
	s.admin.change(t, "subscription cancel jane-2 --when prorated")
	upsert := object{"customer": object{"external_id": jane, "address_line1": "Seeweg 1"}}
	app.post(t, "/customers", upsert).want(t, http.StatusOK, `"CHE-123"`, `"city":"Zürich"`)
	wantText(t, s.admin.creto(t, "customer", "show", jane), "Jane Marker", "Seeweg 1, 8001 Zürich", "CHE-123")
	second := s.admin.send(t, "subscription", "create", "WalkIn", "pro")
	confirm := second.page + "/confirm"
	s.admin.wantRefused(t, confirm, s.admin.browser.Sign(t, confirm, url.Values{"code": {second.code}}), "name it with --at")
	second.end(t)

	t.Log(s.both(t, "erase subject "+jane))
	expect.Eventually(t, "the end of the erasure", func() error {
		for _, path := range []string{"/customers/", "/subscriptions?external_customer_id=", "/wallets?external_customer_id="} {
			body := s.get(t, app, path+jane)
			for _, personal := range []string{"Marker", "marker", "Seeweg", "jane-1", "Last"} {
				if strings.Contains(body, personal) {
					return fmt.Errorf("GET %s still has %q: %s", path, personal, body)
				}
			}
		}
		return nil
	})
}

func (s *signUps) get(t *testing.T, app modelClient, path string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, app.url+path, nil)
	expect.NoError(t, err)
	req.Header.Set("Authorization", "Bearer "+app.key)
	resp, err := app.transport.RoundTrip(req)
	expect.NoError(t, err)
	defer resp.Body.Close()
	var body json.RawMessage
	if err := json.NewDecoder(resp.Body).Decode(&body); err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: got %s and %v: %s", path, resp.Status, err, body)
	}
	return string(body)
}

// disallow needs only one admin in a team that enforces supervision. It ends the right of running jobs too.
func (s *signUps) disallow(t *testing.T) {
	running := s.storefront(t)
	s.operator.edit(t, signUpKey, meteringKey)
	r := s.operator.with("HOME="+s.admin.home).send(t, "setup", "creto.yaml", "--yes")
	s.admin.confirm(t, r)
	r.wantEnd(t, 0)
	wantNoSignUp(t, running)
	if list := s.admin.creto(t, "identity", "list", "--access", "-o", "json"); strings.Contains(list, signUpSentence) {
		t.Errorf("the access list still has the right:\n%s", list)
	}
}
