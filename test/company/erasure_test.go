//go:build linux

package company

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/creto-systems/creto/internal/paging"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// markedCompany has a unique marker in everybody's data. Its admins have only logins and passkeys.
type markedCompany struct {
	*commandsOfTwo
	auditor *person
	markers map[string][]string // by subject; those of erased subjects are removed
	erased  []string
	request string // Ada's, which Ben denied with a reason
}

// TestErasures erases a customer, an engineer, an approver, an agent and the admin who set them all
// up. After each erasure, that subject's markers are gone and all others remain.
func TestErasures(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "sdk/python")
	c := &markedCompany{commandsOfTwo: startWithDeputy(t), markers: map[string][]string{}}
	c.auditor = c.hireInto(t, "aude", "audit")
	c.auditor.login(t)
	c.operator.edit(t, "{name: research,", "{name: research, managers: [newcomer@example.com],")
	c.operator.creto(t, "setup", "creto.yaml", "--yes")
	c.hireInto(t, "newcomer", "research")
	c.mark("newcomer", address("newcomer"))
	c.sell(t)
	c.work(t)
	c.operator.edit(t, "admins: [", "admins: [third@example.com, ")
	third := c.newPerson("third", "")
	third.acceptInvitation(t, c.operator.creto(t, "setup", "creto.yaml", "--yes"))
	c.turnRuleOn(t)
	c.check(t)

	t.Run("a customer", func(t *testing.T) {
		c.erase(t, "acme", "cus_acme", "Issue the customer's last invoice first", "Stored copies and properties of usage: 2 events", "Customer details and external IDs", "digests of the customer's external IDs")
	})
	t.Run("an approver", func(t *testing.T) {
		c.erase(t, "ben", address("ben"), "What the person set up, issued or decided for others")
	})
	t.Run("an engineer who is a CI user", func(t *testing.T) {
		c.admin.start(t, "erase", "subject", address("ada")).wantEnd(t, 2, `the workload "release"`, "starters in the set-up file")
		c.operator.edit(t, "octo-ada: ada@example.com, ", "")
		c.applyFile(t)
		c.erase(t, "ada", address("ada"), "Arguments of tool calls and requests", "Reasons, comments and suggestions: 1 event")
		file, trust := "request.creto-approval", c.operator.path("cluster/trust.txt")
		c.auditor.creto(t, "approval", "evidence", c.request, "--out", file)
		find(t, c.auditor.creto(t, "verify", file, "--trust", trust), `reason +erased`)
		c.auditor.verifyWithPython(t, trust, file)
	})
	t.Run("a customer with an invoice", func(t *testing.T) {
		r := c.admin.send(t, "erase", "subject", "Globex-Ltd")
		wantText(t, c.admin.read(t, r.page), "INV-000001", "Download those that you must keep")
		c.deputy.browser.Post(t, r.page+"/reject", nil)
		r.wantEnd(t, 2, "where it could mean something else")
	})
	t.Run("a manager whom the file named early", func(t *testing.T) {
		c.operator.edit(t, " managers: [newcomer@example.com],", "")
		c.applyFile(t)
		c.erase(t, "newcomer", address("newcomer"))
	})
	t.Run("an agent", func(t *testing.T) { c.erase(t, "bot", "marked-bot", "Names: 1 event") })
	t.Run("the admin", func(t *testing.T) {
		lead := c.admin
		c.operator.edit(t, ", platform-lead@example.com]", "]")
		c.operator.edit(t, "owner: platform-lead@example.com", "owner: cleo@example.com")
		c.admin = third
		third.loginAs(t, "tenant-admin")
		c.applyFile(t)
		c.erase(t, "lead", address(lead.name), "Replaced records of setup")
	})
}

// applyFile runs setup with the admin's login, and confirms its requests until the cluster matches the file.
func (c *markedCompany) applyFile(t *testing.T) {
	t.Helper()
	for range 3 {
		r := c.operator.with("HOME="+c.admin.home).start(t, "setup", "creto.yaml", "--yes")
		if !r.next() {
			r.wantEnd(t, 0)
			return
		}
		needsTwo := strings.Contains(c.admin.read(t, r.page), needsTwoAdmins)
		c.confirmFirst(t, r)
		if r.wantEnd(t, 0); needsTwo {
			c.confirmSecond(t, r)
		}
	}
	t.Fatal("setup still has changes after three runs")
}

func (c *markedCompany) mark(subject string, markers ...string) {
	c.markers[subject] = append(c.markers[subject], markers...)
}

// sell has the admin set up two customers, their usage, an invoice and a channel.
func (c *markedCompany) sell(t *testing.T) {
	admin := c.admin
	c.mark("lead", address(admin.name))
	admin.change(t, "meter define pages --unit page --kind scan --property pages")
	publishSellingPrices(t, c.company, c.hireInto(t, "flora", "fin"), "scanning", sellingPrices)
	admin.change(t, "plan set starter --currency USD --fee base=49")
	admin.change(t, "identity create --type service --name scanner --out scanner.key --plain")
	admin.change(t, "token create --agent scanner --out scanner-token")
	scanner := modelClient{transport: c.transport, url: c.url + "/v1", key: strings.TrimSpace(readFile(t, admin.path("scanner-token")))}
	start := time.Now().UTC().AddDate(0, 0, -1).Format(time.DateOnly)
	for subject, name := range map[string]string{"acme": "Acme-Ltd", "globex": "Globex-Ltd"} {
		scan := func(id string) {
			email := id + "@" + subject + ".example"
			scanner.post(t, "/events", object{
				"specversion": "1.0", "source": "scanner", "id": email, "type": "scan", "subject": "cus_" + subject, "data": object{"pages": 1, "email": email},
			}).want(t, http.StatusOK, `"accepted"`)
			c.mark(subject, email)
		}
		scan("early")
		admin.change(t, fmt.Sprintf("account create --type project --name %s-account", subject))
		admin.change(t, fmt.Sprintf("customer create %[1]s-account --name %[2]s --currency USD --external-id cus_%[1]s --address %[1]s-street --tax-id TAX-%[1]s", subject, name))
		admin.change(t, fmt.Sprintf("subscription create %s starter --start %s --external-id sub_%s", name, start, subject))
		scan("late")
		c.mark(subject, name, subject+"-account", "cus_"+subject, "sub_"+subject, subject+"-street", "TAX-"+subject)
	}
	admin.creto(t, "invoice", "make", "--customer", "Globex-Ltd", "--from", start, "--one-period", "--to", time.Now().UTC().Format(time.RFC3339Nano), "--out", "globex.json")
	admin.change(t, "invoice issue globex.json")
	admin.change(t, "channel add webhook tickets --url https://tickets.invalid/marked-channel")
	c.mark("company", "tickets.invalid", "engineering", "scanner")
}

// work has two engineers, an agent and the admin's workload make tool calls.
func (c *markedCompany) work(t *testing.T) {
	c.operator.edit(t, "{name: engineering,", "{name: engineering, workloads: [{name: release, owner: platform-lead@example.com, "+
		"claims: {repository_id: 8, event_name: push}, starters: {octo-ada: ada@example.com, octo-dan: dan@example.com}}],")
	c.operator.creto(t, "setup", "creto.yaml", "--yes")
	call := func(subject, token, command, marker string) *script {
		s := c.newScript(token)
		s.push = command + " " + marker
		c.mark(subject, marker)
		return s
	}
	ada, ben := c.people["ada"], c.people["ben"]
	ben.login(t)
	ben.signIn(t)
	call("ada", ada.token, "git log", "branch-of-ada").wantRuns(t)
	call("ben", ben.token, "git log", "branch-of-ben").wantRuns(t)
	c.request = call("ada", ada.token, "git push --force origin", "push-of-ada").wantWaits(t)
	ben.browser.Decide(t, c.console("/approvals/"+c.request), url.Values{"choice": {"deny"}, "text": {"reason-about-ada"}})
	c.mark("ada", address("ada"), "ada-agent", "octo-ada", "reason-about-ada")
	c.mark("ben", address("ben"), "ben-agent")

	job := c.jobToken(t, jwt.MapClaims{"repository_id": "8", "event_name": "push", "actor": "octo-ada"})
	call("company", job, "git log", "branch-of-release").wantRuns(t)
	c.mark("company", "octo-dan")

	c.people["cleo"].login(t)
	c.admin.change(t, "agent create marked-bot --as cleo@example.com --account research --scope pay")
	c.admin.try(t, "approval", "request", "pay", "invoice:7", "--agent", "marked-bot", "--params", `{"payee":"payee-of-bot"}`)
	c.mark("bot", "marked-bot", "payee-of-bot")

	// An agent outside the customer's accounts names it, and also uses its ID for something else.
	c.admin.change(t, "agent create biller --as cleo@example.com --account research --scope pay")
	c.admin.try(t, "approval", "request", "pay", "invoice:8", "--agent", "biller", "--params", `{"customer":"cus_acme","iban":"iban-of-acme"}`)
	c.admin.try(t, "approval", "request", "pay", "invoice:9", "--agent", "biller", "--params", `{"pattern":"cus_globex","iban":"iban-of-nobody"}`)
	c.mark("acme", "iban-of-acme")
	c.mark("company", "iban-of-nobody")
}

// erase has two admins erase a subject. The command and the page must both list what goes and stays.
func (c *markedCompany) erase(t *testing.T, subject, name string, listed ...string) {
	t.Helper()
	r := c.admin.send(t, "erase", "subject", name)
	page := c.admin.read(t, r.page)
	c.confirmFirst(t, r)
	c.confirmSecond(t, r)
	printed := r.end(t)
	expect.Until(t, "the end of the erasure", func() bool {
		return !strings.Contains(c.admin.creto(t, "erase", "status", "-o", "json"), "going through the log")
	})
	c.erased = append(c.erased, c.markers[subject]...)
	delete(c.markers, subject)
	c.check(t)
	wantText(t, page, listed...)
	wantText(t, printed.String(), append(listed, "Confirmed by")...)
}

// check searches every payload and addendum, and what only its own command can read.
func (c *markedCompany) check(t *testing.T) {
	t.Helper()
	client, tenant := c.auditor.dial(t)
	defer client.Close()
	var text strings.Builder
	req := &cretov1.ListEventsRequest{Tenant: tenant[:], WithPayload: true, WithAddenda: true, WithoutSignatures: true, PageSize: 500}
	for e, err := range paging.Items(t.Context(), cretov1.NewEventServiceClient(client).ListEvents, req, (*cretov1.ListEventsResponse).GetEvents) {
		expect.NoError(t, err)
		text.Write(e.GetPayload())
		for _, a := range e.GetAddenda() {
			text.Write(a.GetData())
			text.WriteString(gunzipped(a.GetData()))
		}
	}
	for _, list := range []string{"channel", "identity", "account", "customer"} {
		text.WriteString(c.admin.creto(t, list, "list", "-o", "json"))
	}
	c.admin.creto(t, "invoice", "download", "INV-000001", "--out", t.TempDir())
	for subject, markers := range c.markers {
		if lost := slices.DeleteFunc(slices.Clone(markers), func(m string) bool { return strings.Contains(text.String(), m) }); len(lost) > 0 {
			t.Errorf("the data of %s has lost %q", subject, lost)
		}
	}
	for _, marker := range c.erased {
		if before, after, found := strings.Cut(text.String(), marker); found {
			t.Errorf("%q is still readable: %q", marker, before[max(0, len(before)-150):]+marker+after[:min(len(after), 50)])
		}
	}
}

// gunzipped is empty for data that is not compressed.
func gunzipped(data []byte) string {
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return ""
	}
	plain, _ := io.ReadAll(r)
	return string(plain)
}
