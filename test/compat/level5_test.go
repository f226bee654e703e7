package compat

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/compat/internal/mock"
)

func startMocks(t *testing.T) *mock.Server {
	t.Helper()
	mocks, err := mock.Start(t.Context())
	check(t, err)
	t.Cleanup(func() { check(t, mocks.Close()) })
	return mocks
}

// enableSCIMAndMCP gives a cluster that has an identity provider the release's SCIM token and mcp.yaml.
func enableSCIMAndMCP(t *testing.T, dir, files string) {
	t.Helper()
	configure(t, dir, func(c *datadir.Config) {
		c.Console.OIDC[0].SCIMTokenFile = filepath.Join(files, "scim.token")
		c.Listen.API = "127.0.0.1:0"
		c.MCP = datadir.MCPConfig{Tenant: tenantOf(t, dir), Config: filepath.Join(files, "mcp.yaml")}
	})
}

// whoAmI returns the access token with which frank's agent reaches the MCP server, or the refusal.
func (u *user) whoAmI() string {
	return mock.WhoAmI(u.t.Context(), u.Servers()[0].APIURL(), readText(u.t, u.files, "frank.token"))
}

// continueConnection uses the tokens that the release stored, and refreshes them with the client
// that it registered. A restore ends every connection, so frank then connects again.
func (u *user) continueConnection(mocks *mock.Server, restored bool) {
	stored := int32(2)
	mocks.Generation.Store(stored)
	if restored {
		if got := u.whoAmI(); !strings.Contains(got, "/connections") {
			u.t.Errorf("MCP call after a restore: got %q, want the link to connect", got)
		}
		frank := u.browser("frank")
		frank.SignIn()
		frank.Connect("wiki", mock.Code)
		stored = 1
	}
	for refreshes := range int32(2) {
		mocks.Generation.Store(stored + refreshes)
		want := fmt.Sprint("access-", stored+refreshes)
		if got := u.whoAmI(); got != want || mocks.Refreshes.Load() != refreshes {
			u.t.Errorf("MCP call: got %q after %d refreshes, want %q after %d", got, mocks.Refreshes.Load(), want, refreshes)
		}
	}
}

// scim sends a request with the release's SCIM token. The response must contain each text in want.
func (u *user) scim(method, path, body string, want ...string) {
	u.t.Helper()
	code, got := request(u.t, method, u.Servers()[0].APIURL()+"/scim/v2"+path, readText(u.t, u.files, "scim.token"), body)
	for _, text := range want {
		if code != http.StatusOK || !strings.Contains(got, text) {
			u.t.Errorf("SCIM %s %s: got %d %s, want %s", method, path, code, got, text)
		}
	}
}

// continueSCIM finds the release's people and group, reactivates grace and deactivates frank.
func (u *user) continueSCIM() {
	frank, grace := u.vars["FRANK"], u.vars["GRACE"]
	u.scim("GET", "/Users?filter=userName+eq+%22frank@example.org%22", "", frank, `"externalId":"frank"`)
	u.scim("GET", "/Groups/"+u.vars["GROUP"], "", `"displayName":"research"`, frank, grace)

	const patch = `{"schemas": ["urn:ietf:params:scim:api:messages:2.0:PatchOp"],
		"Operations": [{"op": "replace", "path": "active", "value": %t}]}`
	u.scim("PATCH", "/Users/"+grace, fmt.Sprintf(patch, true), `"active":true`)
	u.expect("identity show $GRACE", "status", "active")
	u.scim("PATCH", "/Users/"+frank, fmt.Sprintf(patch, false), `"active":false`)
	u.expect("identity show $FRANK", "status", "suspended")
	if got := u.whoAmI(); !strings.Contains(got, "Unauthorized") {
		u.t.Errorf("MCP call of a deactivated person: got %q, want a refusal of the token", got)
	}
}

// setGatewayBoot edits the boot ID that a gateway from release 0.7 on left in its data directory, so that
// the test does not depend on the machine that wrote the fixture. It reports whether the ID is now the
// current one, which exists only on Linux.
func (u *user) setGatewayBoot(rebooted bool) (current bool) {
	boot := "earlier"
	if id, err := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil && !rebooted {
		boot = strings.TrimSpace(string(id))
		current = true
	}
	path := filepath.Join(u.files, "gateway/ahead/notes-complete.spool")
	uuid := regexp.MustCompile(`[0-9a-f-]{36}`)
	writeText(u.t, path, uuid.ReplaceAllString(readText(u.t, path), boot))
	return current
}

// continueSpares ends the spare that the release's killed gateway held. The current gateway then
// makes two calls on that data directory, and returns its own spare. With expire, the gateway starts
// only after the spare's lease has ended, which takes 25 seconds from the node's election.
// With returned, the gateway knows that the spare was not used, so nobody has to resolve it.
func (u *user) continueSpares(expire, returned bool) {
	t := u.t
	const unresolved = "inference calls --unresolved --agent eager"
	if expire {
		u.await(unresolved, "id", u.vars["HELD_SPARE"])
	}
	func() {
		g := u.serveGateway(filepath.Join(u.files, "gateway/ahead.yaml"), u.vars["AHEAD_CLUSTER"])
		defer g.stop() // waits for the settlements
		if returned {
			u.await("budget get eager", "held", "0.00")
		} else {
			u.await(unresolved, "reason", "the gateway stopped, and may have used this spare reservation")
			u.run("inference resolve $HELD_SPARE --unbilled")
		}
		for range 2 {
			check(t, callModel(t, g.URL, u.agentToken("eager")))
		}
	}()
	// The release settled three calls of 0.04.
	u.expect("budget get eager", "spent", "0.20")
	u.expect("budget get eager", "held", "0.00")
}
