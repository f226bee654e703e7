//go:build linux

package company

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/creto-systems/creto/test/internal/expect"
)

// trustJobs makes the nodes accept the JWTs that startJob signs in the name of GitHub Actions.
func trustJobs(t *testing.T) func(*company) {
	return func(c *company) {
		keys, err := c.directory.oidc.Keypair.JWKS()
		expect.NoError(t, err)
		c.operator.write(t, "jobs.jwks", string(keys))
		c.operator.edit(t, "node:\n", fmt.Sprintf("node:\n  workload_issuers: [{issuer: %q, jwks_file: %q}]\n", githubIssuer, c.operator.path("jobs.jwks")))
	}
}

// workloadIsRenewed: Ben's nightly job gets an agent from the set-up file. The admin renews it in the
// console while a job runs, and later the operator renews it with the CLI. It never has a static token.
func workloadIsRenewed(t *testing.T, c *company) {
	o := c.operator
	ben := c.people["ben"]
	ben.login(t)
	o.edit(t, "{name: engineering,", "{name: engineering, workloads: [{name: nightly, owner: ben@example.com, claims: {repository_id: 7, event_name: schedule}}],")
	o.creto(t, "setup", "creto.yaml", "--yes")
	running := c.startJob(t)
	running.gpt(t, "Hello.").wantAnswer(t)

	due := o.authority.creto(t, "agent", "renew", "--expiring-within", "400d", "--owner", address("ben"), "--dry-run", "-q")
	agent := c.console("/agents/" + find(t, due, `(?m)^\w{26}$`))
	ben.signIn(t)
	wantText(t, ben.browser.Get(t, agent).Body, "nightly", "A tenant admin or a registrar can renew")
	page := c.admin.browser.Get(t, agent).Body
	wantText(t, page, "Renew agent", "Running jobs continue", `<option value="365" selected>`)
	if strings.Contains(page, "Replace API key") {
		t.Errorf("the page offers an API key to a workload:\n%s", page)
	}
	wantText(t, c.admin.browser.Confirm(t, agent+"/renew", url.Values{"days": {"180"}}).Body, "was renewed", "it has no API key")
	running.gpt(t, "Hello.").wantAnswer(t)

	// The filter finds the agent only because its new delegation is shorter than the first.
	renewed := o.authority.creto(t, "agent", "renew", "--expiring-within", "200d", "--owner", address("ben"))
	find(t, renewed, `(?m)^nightly +\w+ +renewed `)
	running.gpt(t, "Hello.").wantAnswer(t)

	// Without the earlier delegations, a job can only use the newest.
	if printed := o.authority.creto(t, "agent", "renew", "nightly", "--revoke-old"); strings.Contains(printed, "creto-api-") {
		t.Errorf("the workload got a static token:\n%s", printed)
	}
	expect.Until(t, "the earlier job's token ends", func() bool { return running.gpt(t, "Hello.").status != http.StatusOK })
	c.startJob(t).gpt(t, "Hello.").wantAnswer(t)
}

// startJob returns a client with the token of a scheduled job.
func (c *company) startJob(t *testing.T) modelClient {
	t.Helper()
	return c.modelsAt(c.hosts[0], c.jobToken(t, jwt.MapClaims{"repository_id": "7", "event_name": "schedule"}))
}

// jobToken exchanges the JWT of a CI job that has these claims.
func (c *company) jobToken(t *testing.T, claims jwt.MapClaims) string {
	t.Helper()
	return strings.TrimSpace(c.newJob(t, "job", claims).creto(t, "auth", "token"))
}
