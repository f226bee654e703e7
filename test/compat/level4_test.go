package compat

import (
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/compat/internal/sso"
	"github.com/creto-systems/creto/test/fakes/stripe"
)

// connectProviders configures the mock identity provider in a copy of a cluster from level 4,
// and a fake Stripe that has received the release's requests.
func connectProviders(t *testing.T, dir, files string, now func() time.Time) *stripe.Server {
	t.Helper()
	fake := stripe.New(t, now)
	fake.SetCard("cus_globex", stripe.BankDebit)
	for path := range strings.FieldsSeq(readText(t, files, "stripe.log")) {
		postToStripe(t, fake, path)
	}
	tenant := tenantOf(t, dir)
	configure(t, dir, func(c *datadir.Config) {
		c.Console = sso.Console(tenant)
		c.Stripe = []datadir.StripeConfig{{
			Tenant: tenant, URL: fake.URL, KeyFile: filepath.Join(files, "stripe.key"), WebhookSecretFile: filepath.Join(files, "stripe.secret"),
		}}
	})
	return fake
}

func postToStripe(t *testing.T, fake *stripe.Server, path string) {
	t.Helper()
	if code, text := request(t, "POST", fake.URL+path, stripe.Key, ""); code != http.StatusOK {
		t.Fatalf("POST %s: got %d %s", path, code, text)
	}
}

func (u *user) browser(person string) *sso.Browser {
	return sso.NewBrowser(person, u.Servers()[0].APIURL(), u.Tenant, func(err error) { check(u.t, err) })
}

// continuePayment settles the bank debit that the release started.
func (u *user) continuePayment(fake *stripe.Server) {
	postToStripe(u.t, fake, "/v1/webhook_endpoints?url="+u.Servers()[0].APIURL()+"/hooks/stripe/"+u.Tenant.String())
	postToStripe(u.t, fake, "/fake/pi_fake1/complete")
	check(u.t, fake.Deliver(u.t.Context()))
	u.await("invoice list US-000001", "state", "paid")
	if got := fake.Intents(); len(got) != 1 || got[0].Attempts != 1 || got[0].Amount != 1000 {
		u.t.Errorf("got PaymentIntents %+v, want one charge of 10 USD", got)
	}
}

// continueSignIn uses the token of the release's sign-in, and signs in again as the same person.
func (u *user) continueSignIn() {
	u.call("eve.token", "GET", "/budgets", "", http.StatusOK)
	if got := u.browser("eve").Login().Creto; got.Person != u.vars["EVE"] || got.Agent != u.vars["EVE_AGENT"] {
		u.t.Errorf("got %+v, want the person %s and the agent %s", got, u.vars["EVE"], u.vars["EVE_AGENT"])
	}
	u.expect("budget get eve-agent", "spent", "0.04")
}

// continuePasskeys votes and confirms a change with the passkey that the release enrolled.
func (u *user) continuePasskeys() {
	dana := u.browser("dana")
	dana.SignIn()
	dana.Approve(u.vars["TRANSFER"])
	u.expect("approval show $TRANSFER", "state", "approved")
	dana.Confirm("/agents/"+u.vars["CONFIRMED"]+"/revoke", url.Values{})
	u.expect("identity show $CONFIRMED", "status", "revoked")
}

// continueToolCalls erases arguments that the release stored, and exhausts its running total.
func (u *user) continueToolCalls() {
	const verify = "verify --trust current-trust.txt "
	u.expect(verify+u.run("approval evidence $TRANSFER --out whole.creto-approval -q"), "note", "note-TRANSFER")
	u.run("erase request $TRANSFER")
	u.expect(verify+u.run("approval evidence $TRANSFER --out erased.creto-approval -q"), "arguments_missing", "erased")

	// The release allowed 60 of 100.
	const noApprovalNeeded = 7
	cmd := u.connected(`approval request transfer bank --params {"amount":40,"payee":"acme"} $AS_AGENT`)
	if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != noApprovalNeeded {
		u.t.Errorf("a transfer up to the limit: got %v, want exit code %d:\n%s", err, noApprovalNeeded, out)
	}
	u.expect("approval show "+u.run(`approval request transfer bank --params {"amount":1,"payee":"acme"} -q $AS_AGENT`), "state", "pending")
}
