package tenant

import (
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/test/lane"
)

// newConsoleRig returns a tenant with the teams eng and sales, and its admin.
func newConsoleRig(t *testing.T, teams string) (*tenantRig, *person) {
	r := newTenantRig(t)
	ada := r.person("ada", "eng")
	r.describe("ada", teams)
	r.apply("create the tenant")
	ada.accept()
	return r, ada
}

const (
	engTeam   = "{name: eng, group: eng, budget: 50USD/month, supervision: enforce}"
	salesTeam = "{name: sales, group: sales, budget: 50USD/month, member_budget: 3USD/month}"
	twoTeams  = engTeam + ", " + salesTeam
)

func (r *tenantRig) wantKept(want ...string) {
	r.Helper()
	for _, text := range want {
		if !strings.Contains(r.printed, "kept: "+text) {
			r.Errorf("got %q, want a note about the %s", r.printed, text)
		}
	}
	if got := strings.Count(r.printed, "kept: "); got != len(want) {
		r.Errorf("got %q, want %d notes", r.printed, len(want))
	}
}

func TestSetupKeepsANameFromTheConsole(t *testing.T) {
	lane.Integration(t)
	r, ada := newConsoleRig(t, twoTeams)
	eng := "~/teams/" + spec.TeamAccount(r.cfg.Recovery.Tenant, "eng").String()
	form := func(name string) url.Values {
		f := url.Values{"name": {name}, "group": {"eng"}}
		for _, kept := range []string{"version", "budget"} {
			f.Set(kept, ada.see(200, eng, nil, `name="`+kept+`" value="([^"]+)"`))
		}
		return f
	}
	for name, want := range map[string]string{"sales": "exists", "SALES": "can be mistaken", "a/b": "Invalid name", "": "Invalid name", "eng": "nothing to change"} {
		f := form(name)
		f.Set("passkey", "prepare")
		ada.see(400, eng, f, want)
	}
	entry := func() names.Entry {
		id := spec.TeamAccount(r.cfg.Recovery.Tenant, "eng")
		e, _ := orPanic(names.Describe(t.Context(), r.reader().conn, r.cfg.Recovery.Tenant, names.Account, []nhi.ID{id})).Get(id)
		return e
	}
	created := entry().Index
	ada.confirm(eng, form("platform"))
	if got := entry(); got.Index != created || got.Name != "platform" {
		t.Errorf("got %+v, want the new name with the index %d, by which setup knows the team", got, created)
	}
	ada.see(200, eng, nil, `<h1 class="name"><bdi>platform<`)
	r.apply()
	r.wantKept("name of the team eng: changed to platform")

	teams := strings.Replace(twoTeams, "50USD", "60USD", 1)
	r.describe("ada", teams)
	r.apply("change quota eng:")
	ada.see(200, eng, nil, `(?s)>platform<.*60\.00`)

	r.describe("ada", teams+", {name: platform, group: platform, budget: 1USD/month}")
	r.wantRefusal(`an account named "platform" exists`)
	r.describe("ada", strings.Replace(teams, "name: eng,", "name: core, renamed_from: eng,", 1))
	r.wantRefusal("both this file and the console renamed the team eng")

	teams = strings.Replace(teams, "name: eng,", "name: platform,", 1)
	r.describe("ada", teams)
	r.apply("record that the file calls the team eng by its name from the console, platform")
	r.apply()
	r.wantKept()

	ada.confirm(eng, form("core")) // after setup's own rename
	if got := entry(); got.Index == created || got.Name != "core" || got.OriginalName != "platform" {
		t.Errorf("got %+v, want the console's name, and setup's as the original one", got)
	}
	r.apply()
	r.wantKept("name of the team platform: changed to core")
	ada.confirm(eng, form("platform"))
	r.apply()
	r.wantKept()
}

func TestSetupKeepsAnOrderFromTheConsole(t *testing.T) {
	lane.Integration(t)
	const engTeam = "{name: eng, group: eng, budget: 50USD/month, supervision: enforce, models: [fake-small]}"
	const twoTeams = engTeam + ", " + salesTeam
	r, ada := newConsoleRig(t, twoTeams)
	both := r.person("kim", "eng")
	both.user.Groups = []string{"eng", "sales"}
	both.login(200)
	sales := "~/teams/" + spec.TeamAccount(r.cfg.Recovery.Tenant, "sales").String()
	ada.see(200, sales, nil, `1 person in this team's group is in another team`)

	move := func(query string) url.Values {
		return formOf(query + "&version=" + ada.see(200, "~/teams/order?"+query, nil, `name="version" value="(\w+)"`))
	}
	ada.see(200, "~/teams/order?group=sales&before=eng", nil,
		`(?s)1 person would move.*From <bdi>eng</bdi> to <bdi>sales<.*>kim<.*lowers their supervision from enforce to off.*from none to 3\.00 USD/month.*models change from fake-small to all`)
	ada.see(200, "~/teams/order?group=eng&before=sales", nil, "already have that order")
	ada.visit(400, "~/teams/order?group=nobody", nil)
	both.signIn()
	both.visit(403, "~/teams/order", nil)

	stale, second := move("group=sales&before=eng&passkey=prepare"), r.person("lee", "eng")
	second.user.Groups = both.user.Groups
	second.login(200)
	ada.see(409, "~/teams/order", stale, "who would move now")
	ada.confirm("~/teams/order", move("group=sales&before=eng"))
	both.login(200)
	ada.see(200, sales, nil, `>kim-agent<`)

	wantOrder := func(want string) {
		t.Helper()
		rules, _, err := (&rulePlanner{session: r.reader()}).readRules(t.Context())
		var got []string
		for _, rule := range orPanic(rules, err).Rules {
			got = append(got, rule.Group)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("got the order %q, want %s", got, want)
		}
	}
	r.apply()
	r.wantKept("order of the teams")
	const legal = ", {name: legal, group: legal, budget: 1USD/month}"
	r.describe("ada", twoTeams+legal)
	r.apply("create account legal", "create quota legal", "set the supervision of legal", "create sign-in rule legal")
	wantOrder("sales eng legal")

	r.describe("ada", engTeam+legal+", "+salesTeam)
	r.wantRefusal("changed the order of the teams, whose groups are now sales, eng, legal")
	r.describe("ada", salesTeam+", "+engTeam+legal)
	r.apply()
	r.wantKept()
	r.describe("ada", twoTeams+legal)
	r.apply("change sign-in order of rules")
	wantOrder("eng sales legal")
}

func TestSetupKeepsAnOwnerFromTheConsole(t *testing.T) {
	lane.Integration(t)
	r, ada := newConsoleRig(t, twoTeams)
	r.cfg.Ask = func(string) bool { return true } // the owners sign in under their own names
	for _, name := range []string{"bob", "cy", "di"} {
		r.person(name, "eng").login(200)
	}
	describe := func(owner, repository string) {
		workload := "workloads: [{name: ci, owner: " + owner + ", customers: {quotas: {builds: 2/day}}, claims: {repository_id: " + repository + ", event_name: push}}]}"
		r.describe("ada", strings.Replace(twoTeams, "enforce}", "enforce, "+workload, 1))
	}
	describe("bob", "1")
	r.apply("set the starter", "create account eng/ci", "set the limit", "create the workload ci")
	id := func(name string) string { return orPanic(r.reader().matchIdentities(t.Context(), name))[0].ID.String() }
	agent := "~/agents/" + id("ci")
	wantOwner := func(name string) {
		t.Helper()
		ada.see(200, agent, nil, `(?s)<h1>.*?Active.*?</h1>.*<dt>Owner</dt><dd><a[^>]*><bdi>`+name+`<`)
		if regexp.MustCompile(`incomplete: .*(owner|delegation)`).MatchString(r.printed) {
			t.Errorf("got %q, want a workload without a problem", r.printed)
		}
	}

	ada.see(200, "~/people/"+id("bob"), nil, `(?s)These workloads will stop.*?#hand-over"><bdi>ci</bdi></a>\.`)
	ada.confirm("~/people/"+id("bob")+"/suspend", formOf("reason=left"))
	ada.see(200, agent, nil, "hand it over")
	describe("bob", "3")
	r.apply()
	r.wantPrinted("its owner bob is suspended or revoked")
	describe("bob", "1")
	for owner, want := range map[string]string{"nobody": "No person", "bob": "active person", "gateway": "active person", "": "No person"} {
		ada.see(400, agent+"/owner", url.Values{"owner": {owner}, "passkey": {"prepare"}}, want)
	}
	ada.see(400, "~/agents/"+id("cy-agent")+"/owner", formOf("owner=di&passkey=prepare"), "Only a workload")
	ada.confirm(agent+"/owner", formOf("owner=cy"))
	r.apply()
	r.wantKept("owner of the workload ci: changed to cy")
	wantOwner("cy")

	describe("bob", "2")
	r.apply("change the workload ci: team eng, owned by cy")
	wantOwner("cy")
	describe("di", "2")
	r.wantRefusal("both this file and the console changed the owner of the workload ci, who is now cy")
	describe("cy", "2")
	r.apply()
	r.wantKept()

	describe("di", "2")
	r.apply("change the workload ci: team eng, owned by di")
	wantOwner("di")
	ada.see(200, agent, nil, `An earlier owner can still see and stop this workload: <bdi>cy<`)
	ada.confirm(agent+"/owner/earlier", url.Values{})
	ada.see(400, agent+"/owner/earlier", formOf("passkey=prepare"), "nothing to change")
	r.apply()
	wantOwner("di")

	// After a restore the file wins, unless its owner cannot act.
	ada.confirm(agent+"/owner", formOf("owner=cy"))
	restoresOwner := func() bool {
		plan := orPanic(NewPlan(t.Context(), r.cfg))
		defer plan.Close(t.Context())
		plan.merger.restored = true
		return strings.Contains(strings.Join(orPanic(plan.planItems(t.Context())), "\n"), "owned by di")
	}
	if !restoresOwner() {
		t.Error("got the console's owner after a restore, want the file's")
	}
	ada.confirm("~/people/"+id("di")+"/suspend", formOf("reason=left"))
	if restoresOwner() {
		t.Error("got a suspended owner after a restore, want the console's")
	}
}

func TestSetupRenamesATeamAgainAfterARestore(t *testing.T) {
	lane.Integration(t)
	r, _ := newConsoleRig(t, twoTeams)
	describe := func(name string) { r.describe("ada", strings.Replace(twoTeams, "name: eng,", name, 1)) }
	describe("name: core, renamed_from: eng,")
	r.apply("rename the team eng to core")
	describe("name: core,")
	r.apply()

	// The backup has the old name.
	eng := spec.TeamAccount(r.cfg.Recovery.Tenant, "eng")
	orPanic(0, team.Rename(t.Context(), change.SignedBy(r.reader().authority), eng, "eng"))
	plan := orPanic(NewPlan(t.Context(), r.cfg))
	defer plan.Close(t.Context())
	plan.merger.restored = true
	if got := orPanic(plan.planItems(t.Context())); len(got) != 1 || !strings.HasPrefix(got[0], "rename the team eng to core") {
		t.Errorf("got the plan %q, want only the rename", got)
	}
}
