//go:build linux

package company

import (
	"fmt"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/creto-systems/creto/test/fakes/stripe"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// TestAdmins gives two admins only their logins and passkeys. Nobody exports a key.
func TestAdmins(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "docs/guides")
	payments := stripe.New(t, time.Now)
	c := startCompany(t, size{people: len(cast), teams: 2}, trustJobs(t), func(c *company) {
		c.withoutKeys = true
		c.operator.edit(t, "node:\n", "node:\n  channels: {allow_networks: [127.0.0.0/8]}\n")
		c.operator.edit(t, "node:\n", fmt.Sprintf(stripeSettings, payments.URL))
	})
	c.operator.edit(t, "admins: [", "admins: [deputy@example.com, ")
	deputy := c.newPerson("deputy", "")
	deputy.acceptInvitation(t, c.operator.creto(t, "setup", "creto.yaml", "--yes"))
	deputy.loginAs(t, "tenant-admin")
	// With a second admin, setup proposes that prices need two people.
	deputy.change(t, "price approve "+find(t, deputy.browser.Get(t, c.console("/prices")).Body, `/prices/(\w{64})/approve`))
	wantText(t, c.admin.tryLogin(t).stderr, "creto login --role tenant-admin")
	c.admin.loginAs(t, "tenant-admin")

	t.Run("the guides", func(t *testing.T) { adminGuides(t, c, deputy, payments) })
	t.Run("only what was given", func(t *testing.T) { onlyWhatWasGiven(t, c, deputy) })
	t.Run("only what was shown", func(t *testing.T) { onlyWhatWasShown(t, c, deputy) })
	t.Run("a login alone changes nothing", func(t *testing.T) { loginAlone(t, c) })
	t.Run("CI proposes", func(t *testing.T) { ciProposes(t, c, deputy) })
}

var prepare = url.Values{"passkey": {"prepare"}}

func (p *person) wantLimit(t *testing.T, account, meter string, limit int) {
	t.Helper()
	find(t, p.creto(t, "quota", "get", account, "--meter", meter, "-o", "json"), fmt.Sprintf(`"limit": "?%d"?,`, limit))
}

func onlyWhatWasShown(t *testing.T, c *company, deputy *person) {
	admin := c.admin
	admin.change(t, "quota set research calls 1")

	t.Run("another request's passkey", func(t *testing.T) {
		shown, other := admin.send(t, "quota", "set", "research", "calls", "2"), admin.send(t, "quota", "set", "research", "mails", "999")
		admin.wantRefused(t, other.page+"/confirm", url.Values{"passkey": {"prepare"}, "code": {"0000"}}, "not the code of this request")
		signed := admin.browser.Sign(t, shown.page+"/confirm", url.Values{"code": {shown.code}})
		signed.Set("code", other.code)
		admin.wantRefused(t, other.page+"/confirm", signed, "belongs to another page")
		deputy.wantRefused(t, other.page+"/confirm", url.Values{"passkey": {"prepare"}, "code": {other.code}}, "only the admin who sent it")
		deputy.browser.Post(t, other.page+"/reject", nil)
		other.wantEnd(t, 2, "deputy@example.com rejected", "nothing was changed")
		wantText(t, admin.read(t, other.page), "was rejected by|deputy@example.com")

		expect.NoError(t, shown.cmd.Process.Signal(os.Interrupt))
		shown.wantEnd(t, 1, "was withdrawn")
		admin.wantRefused(t, shown.page+"/confirm", signed, "already withdrawn")
		admin.wantLimit(t, "research", "calls", 1)
	})

	t.Run("a change between the page and the passkey", func(t *testing.T) {
		sent := admin.send(t, "quota", "set", "research", "calls", "3", "--no-wait")
		sent.wantEnd(t, 0, sent.code, sent.page)
		wantText(t, admin.read(t, sent.page), "|Limit|1|3|")
		waiting := admin.send(t, "quota", "set", "research", "calls", "4")
		signed := admin.browser.Sign(t, sent.page+"/confirm", url.Values{"code": {sent.code}})
		deputy.change(t, "quota set research calls 5")
		admin.wantRefused(t, sent.page+"/confirm", signed, "has since changed the same thing")
		waiting.wantEnd(t, 2, "has since changed the same thing", "nothing was changed")
		wantText(t, admin.read(t, c.console("/requests")), "You cannot confirm it")
		admin.browser.Post(t, sent.page+"/reject", nil)
		admin.wantLimit(t, "research", "calls", 5)
	})

	t.Run("what a request relies on changes", func(t *testing.T) {
		admin.change(t, "meter define hours --unit h --scale 2")
		scaled := admin.send(t, "quota", "set", "research", "hours", "12.5")
		deputy.change(t, "meter define hours --unit h")
		scaled.wantEnd(t, 2, "(define the meter) has since changed")

		admin.change(t, "account create --name web")
		created := admin.send(t, "account", "create", "--name", "web", "--parent", "research")
		deputy.change(t, "account move web --to research")
		created.wantEnd(t, 2, "the same path")

		left := deputy.send(t, "quota", "set", "research", "calls", "6", "--no-wait")
		left.wantEnd(t, 0)
		deputy.creto(t, "logout")
		deputy.wantRefused(t, left.page+"/confirm", url.Values{"passkey": {"prepare"}, "code": {left.code}}, "the login that sent it has ended")
		deputy.loginAs(t, "tenant-admin")
	})

	t.Run("a rejected agent", func(t *testing.T) {
		r := admin.send(t, "agent", "create", "twice")
		admin.browser.Post(t, r.page+"/reject", nil)
		r.wantEnd(t, 2, "nothing was changed")
		admin.change(t, "agent create twice")
	})
}

func loginAlone(t *testing.T, c *company) {
	admin, ada := c.admin, c.people["ada"]
	admin.start(t, "erase", "subject", "deputy@example.com").wantEnd(t, 1, "a passkey cannot confirm", "creto setup --export")
	admin.start(t, "cluster", "finalize").wantEnd(t, 1, "creto setup --export")
	admin.start(t, "cluster", "status").wantEnd(t, 2, "creto setup --export")
	admin.start(t, "approver", "invite", "stranger").wantEnd(t, 1, "People page")
	admin.start(t, "agent", "create", "lost", "--no-wait").wantEnd(t, 1, "run it without --no-wait")
	admin.start(t, "run", "--", "true").wantEnd(t, 1, "an agent's API token is required")

	// No role reads a request's events, and they are erased when it ends.
	admin.write(t, "password", "hunter2-secret")
	r := admin.send(t, strings.Fields("channel add email spare --smtp 127.0.0.1:1 --from a@example.com --username u --password-file password")...)
	id := find(t, r.page, `\d+$`)
	for _, text := range []string{admin.read(t, r.page), admin.read(t, c.console("/events/"+id)), admin.creto(t, "event", "get", id, "--addenda")} {
		if strings.Contains(text, "hunter2") || strings.Contains(text, "68756e74657232") {
			t.Errorf("the secret is shown:\n%s", text)
		}
	}
	admin.browser.Post(t, r.page+"/reject", nil)
	r.wantEnd(t, 2)
	expect.Until(t, "the request is erased", func() bool { return strings.Contains(admin.creto(t, "event", "get", id, "-o", "json"), "erased") })

	wantText(t, ada.tryLogin(t, "--role", "tenant-admin").stderr, "you do not have the tenant-admin role")
	ada.login(t)
	ada.start(t, "quota", "set", "engineering", "calls", "1").wantEnd(t, 1, "--role tenant-admin")
	ben := c.people["ben"] // Ada can have the billing role by now
	ben.signIn(t)
	ben.wantRefused(t, r.page+"/reject", nil, "do not permit")
}

const reviewedFiles = `
accounts:
  shop: {type: org}
  shop/indexer: {type: agent}
meters:
  photos: {unit: photo, group_by: [model]}
quotas:
  - {account: shop/indexer, meter: photos, period: day, limit: %d}
  - {account: shop, budget: 40USD/month}
customers:
  - {account: shop, currency: USD, name: Shop Inc, external_ids: [cus_81]}
channels:
  hook: {type: webhook, settings: {url: "http://127.0.0.1:1/creto"}, secrets: {signing_secret: {env: HOOK_SECRET}}}
`

// wantApplied checks that the files were compared in full, and that they need no change. What only
// the cluster has, such as setup's budgets, still makes diff exit with 2.
func (s *shell) wantApplied(t *testing.T, flags ...string) {
	t.Helper()
	if r := s.start(t, append([]string{"apply"}, flags...)...).end(t); r.code != 0 || !strings.Contains(r.stderr, "nothing to do") || strings.Contains(r.stderr, "not compared") {
		t.Fatal(r)
	}
}

func ciProposes(t *testing.T, c *company, deputy *person) {
	admin, o, checkouts := c.admin, c.operator, 0
	c.people["ben"].login(t)
	checkout := func(files string) *shell {
		checkouts++
		job := c.newJob(t, fmt.Sprint("job", checkouts), jwt.MapClaims{"repository_id": "9", "event_name": "push"})
		job.write(t, "company.yaml", files)
		return job.with("HOOK_SECRET=whsec_" + strings.Repeat("A", 32))
	}
	files := fmt.Sprintf(reviewedFiles, 100)
	o.edit(t, "{name: research,", "{name: research, workloads: [{name: config, owner: ben@example.com, claims: {repository_id: 9, event_name: push}}],")
	o.creto(t, "setup", "creto.yaml", "--yes")
	checkout(files).start(t, "apply").wantEnd(t, 1, "list it under `proposers`")
	o.edit(t, "admins:", "proposers: [config, ben@example.com]\nadmins:")
	wantText(t, o.creto(t, "setup", "creto.yaml", "--yes"), "proposers: ben@example.com, config")
	checkout(files).start(t, "diff").wantEnd(t, 2, "shop/indexer")

	// Two pushes wait at once. Whichever is confirmed, the accounts exist once.
	first, second := checkout(files).send(t, "apply", "--no-wait"), checkout(files).send(t, "apply")
	first.wantEnd(t, 0)
	deputy.awaitMail(t, first.page)
	wantText(t, admin.read(t, c.console("/requests")), "|config|Create 2 accounts; define the meter photos; and 4 more steps|")
	late := admin.browser.Sign(t, first.page+"/confirm", url.Values{})
	wantText(t, deputy.confirm(t, first), "shop/indexer (", "|Limit|40.00 USD|", "Shop Inc", "http://127.0.0.1:1/creto")
	admin.wantRefused(t, first.page+"/confirm", late, "already done")
	second.wantEnd(t, 2, "has since changed the same thing")
	checkout(files).wantApplied(t)
	if diff := checkout(files).start(t, "diff").end(t); strings.Contains(diff.stdout, "mail") {
		t.Errorf("setup's own channel is a difference:\n%s", diff)
	}
	if n := strings.Count(admin.creto(t, "account", "list"), "indexer"); n != 1 {
		t.Errorf("got %d accounts named indexer, want 1", n)
	}

	t.Run("later steps rely on earlier ones", func(t *testing.T) {
		many := "meters:\n  visits: {unit: visit}\naccounts:\n"
		quotas := "quotas:\n"
		for i := range 100 {
			many += fmt.Sprintf("  store%d: {type: project}\n  store%[1]d/till: {type: project}\n", i)
			quotas += fmt.Sprintf("  - {account: store%d/till, meter: visits, period: day, limit: 5}\n", i)
		}
		r := checkout(many+quotas).send(t, "apply")
		admin.confirm(t, r)
		r.wantEnd(t, 0)
		checkout(many + quotas).wantApplied(t)
	})

	t.Run("a person proposes", func(t *testing.T) {
		ben := c.people["ben"]
		ben.write(t, "company.yaml", fmt.Sprintf(reviewedFiles, 200))
		ben.start(t, "apply").wantEnd(t, 1, "no signing key") // his agent is no proposer
		ben.loginAs(t, "proposer")
		ben.start(t, "account", "move", "store1", "--to", "shop").wantEnd(t, 2, "a proposer can send only")
		r := ben.send(t, "apply", "--no-wait")
		r.wantEnd(t, 0)
		o.edit(t, ", ben@example.com]\nadmins:", "]\nadmins:")
		o.creto(t, "setup", "creto.yaml", "--yes")
		admin.wantRefused(t, r.page+"/confirm", prepare, "the sender is not a proposer")
	})

	t.Run("a replaced workload still proposes", func(t *testing.T) {
		o.edit(t, "name: config, owner: ben@", "name: config, owner: deputy@")
		o.creto(t, "setup", "creto.yaml", "--yes")
		checkout(files).start(t, "diff").wantEnd(t, 2, "differences found")
		wantText(t, o.creto(t, "setup", "creto.yaml"), "matches")
	})

	t.Run("every section of the files", func(t *testing.T) {
		job := checkout("")
		job.creto(t, "export", "-f", "exported", "--names")
		job.wantApplied(t, "-f", "exported")
		edited := strings.NewReplacer("Shop Inc", "Shop Ltd", "1/creto", "2/creto").Replace(files)
		job = checkout(edited + "policy: {dir: policy}\nsign_in:\n  rules:\n    - {group: shoppers, account: shop, budgets: [5USD/month]}\n")
		job.creto(t, "policy", "init", "payments")
		job.write(t, "policy/chains.yaml", strings.ReplaceAll(readFile(t, job.path("policy/chains.yaml")), "dev-approver", "deputy@example.com"))
		r := job.send(t, "apply")
		wantText(t, admin.confirm(t, r), "|Shop Inc|Shop Ltd|", "1/creto|http://127.0.0.1:2/creto|", "shoppers", "Publish the policy")
		r.wantEnd(t, 0)
		job.wantApplied(t)
		job.start(t, "event", "get", "1", "--addenda").wantEnd(t, 2, "permission denied")
	})
}
