package tenant

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/test/lane"
)

func (r *tenantRig) wantPrinted(text string) {
	r.Helper()
	if !strings.Contains(r.printed, text) {
		r.Errorf("got %q, want %q", r.printed, text)
	}
}

func TestNoEditWeakensATeamUnseen(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	const (
		strict = "{name: contractors, group: c, budget: 5USD/day, supervision: enforce, approvers: {groups: [leads]}}"
		plain  = "{name: sales, group: s, budget: 5USD/day}"
	)
	describe := func(old, edit string) { r.describe("ada", strings.Replace(strict+", "+plain, old, edit, 1)) }
	describe("", "")
	r.apply("create the tenant")
	r.wantPrinted("logs the tool calls of these teams: sales.")

	read := r.reader()
	forbid := func(teams ...string) {
		source, epoch, err := read.policyCluster().Published(t.Context())
		orPanic(0, err)
		source.Hard, _, _ = strings.Cut(source.Hard, `@id("no-payments")`)
		var groups []string
		for _, name := range teams {
			groups = append(groups, fmt.Sprintf(`Group::"team/%s"`, spec.TeamAccount(read.id, name)))
		}
		source.Hard += `@id("no-payments") forbid (principal, action in Action::"mcp.payments", resource) when { principal in [` + strings.Join(groups, ", ") + `] };`
		orPanic(0, change.Submit(t.Context(), change.SignedBy(read.authority), kind.Publish, nhi.ID{}, orPanic(source.Body(nhi.ParseID)), kind.Replaces(epoch)))
	}
	forbid("contractors")
	r.describe("ada", strings.NewReplacer("contractors", "sales", "sales", "contractors").Replace(strict+", "+plain))
	r.printed = ""
	orPanic(NewPlan(t.Context(), r.cfg)).Close(t.Context())
	r.wantPrinted(`moves the group "c" out of the team contractors, so these rules no longer apply to its people: no-payments`)
	describe("contractors", "vendors")
	r.wantRefusal("would not apply: no-payments;")
	forbid("contractors", "vendors")
	r.apply("create account vendors", "create quota vendors", "set the supervision of vendors", "change sign-in rule c: no access", "create sign-in rule c")
	r.wantPrinted("its spend so far")
}

func TestTeamDecidesNothingForAPersonWhoHasLeft(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	r.describe("ada", testTeams("5USD/day", "enforce"))
	r.apply("create the tenant")
	ben := r.person("ben", "engineering")
	ben.signIn()
	for name, group := range map[string]string{"gus": "sales", "hal": "other"} {
		token := r.person(name, "engineering").login(200).Token
		r.forcePush(token, `"outcome": ?"pending"`)
		page := "~" + ben.see(200, "~/approvals", nil, `(/approvals/\d+)"`)
		ballot := ben.see(200, page, nil, `name="ballot" value="([^"]*)"`)

		moved := r.person(name, group)
		r.idp.QueueUser(moved.user)
		orPanic(moved.client.Get(r.url + "/console/oidc/" + r.cfg.Recovery.Tenant.String() + "/signin")).Body.Close()
		ben.see(409, page+"/decide", url.Values{"choice": {"approve"}, "ballot": {ballot}}, "has left this team")
		r.forcePush(token, "has left this team")
	}
}
