package tenant

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/test/lane"
)

func TestTemplatesAndWorkloadsConverge(t *testing.T) {
	r := newTenantRig(t)
	r.describe("ada", "{name: eng, group: eng, budget: 5USD/day}")
	r.apply("create the tenant")
	path := r.cfg.File.Path
	original := string(orPanic(os.ReadFile(path)))
	text := original
	edit := func(from, to string, changes ...string) {
		t.Helper()
		text = strings.Replace(text, from, to, 1)
		r.cfg.File = orPanic(spec.Load(writeTestFile(r.dir, filepath.Base(path), text)))
		r.apply(changes...)
		r.apply()
		if strings.Contains(r.printed, "kept:") {
			t.Errorf("got %q, want no change from outside", r.printed)
		}
	}
	edit("day}]", `day, sandboxes: [coder], workloads: [{name: ci, owner: ada, claims: {repository_id: 17, event_name: push}}]}]
sandboxes: {templates: {coder: {warm: 2, destinations: [pypi.org], image: "registry.invalid/coder@sha256:`+strings.Repeat("a", 64)+`"}}}`,
		"publish the policy", "change sign-in rule eng", "set the sandbox template coder", "set the starter of the workload ci: required", "create the workload ci")
	edit("warm: 2", "warm: 0", "set the sandbox template coder")
	edit("warm: 0", "warm: 0, budget: 2.50USD, max_budget: 10usd", "set the sandbox template coder")
	edit(", budget: 2.50USD, max_budget: 10usd", "", "set the sandbox template coder")
	edit("pypi.org", "example.org", "publish the policy: write the rules setup-sandbox-egress-coder as")
	for _, days := range []time.Duration{340, 400} { // shortly before its end, and after it
		r.advance(days * 24 * time.Hour)
		r.apply("invite ada", "renew the workload ci for a year")
		r.apply()
	}

	edit("5USD/day,", "5USD/day, supervision: record,", "set the supervision", "change sign-in rule eng", "change the workload ci")
	read := &workloadPlanner{session: r.reader()}
	info := orPanic(read.agents().Get(t.Context(), orPanic(read.matchIdentities(t.Context(), "ci"))[0].ID))
	orPanic(read.agents().Extend(t.Context(), change.SignedBy(read.authority), info, time.Hour))
	unsupervised := r.cfg.File.Teams[0]
	unsupervised.Supervision = spec.SupervisionOff
	rights := r.cfg.File.Delegation(&unsupervised, &unsupervised.Workloads[0], true)
	read.merger = &merger{cfg: read.Config, state: orPanic(LoadState(r.cfg.File, read.id))}
	workload := &planItem{name: "workload ci", cluster: info.ID.String()}
	if item := orPanic(read.planRenewal(t.Context(), workload, rights)); len(item.steps) > 0 || !strings.Contains(r.printed, "kept: scope or supervision") {
		t.Errorf("got %d steps and %q, want a delegation that differs from the file to be reported, and not renewed", len(item.steps), r.printed)
	}
	r.apply("renew the workload ci")
	edit("id: 17", "id: 18", "change the workload ci")
	edit("owner: ada,", "owner: ada, quotas: {builds: 9/7d},", "set the limit of the workload ci for builds/7d: 9", "change the workload ci")
	edit("9/7d", "8/3d", "remove the limit of the workload ci for builds/7d", "set the limit of the workload ci for builds/3d: 8")
	edit("8/3d},", "8/3d}, customers: {quotas: {builds: 2/3d}},", "set the limit of the workload ci for builds/3d: 8, 2 for each customer", "change the workload ci")
	if now := orPanic(r.reader().matchIdentities(t.Context(), "ci")); len(now) != 1 || now[0].ID != info.ID {
		t.Errorf("got the agents %v after the edits, want only %s", now, info.ID)
	}
	edit("name: ci", "name: cd", "revoke the agent ci", "unbind the workload ci", "set the starter of the workload cd",
		"create account eng/cd", "set the limit of the workload cd", "create the workload cd")
	edit(text, original, "remove the sandbox template coder", "set the supervision", "publish the policy: remove the rules", "change sign-in rule eng",
		"revoke the agent cd", "unbind the workload cd")
}

func TestUpgradeGivesNoWorkloadMCPServers(t *testing.T) {
	r := newTenantRig(t)
	r.describe("ada", "{name: eng, group: eng, budget: 5USD/day}")
	r.apply("create the tenant")
	r.describe("ada", `{name: eng, group: eng, budget: 5USD/day, workloads: [
		{name: old, owner: ada, claims: {repository_id: 1, event_name: push}},
		{name: new, owner: ada, claims: {repository_id: 2, event_name: push}}]}`)
	r.apply("set the starter of the workload old", "create the workload old", "set the starter of the workload new", "create the workload new")

	// Release 0.6 wrote the same entry without the suffix.
	state := orPanic(LoadState(r.cfg.File, r.reader().id))
	old := state.Applied["workload old"]
	old.File = strings.TrimSuffix(old.File, withTeamMCP)
	state.Applied["workload old"] = old
	if err := state.Write(); err != nil {
		t.Fatal(err)
	}
	r.apply()

	r.cfg.File.MCPServers = make([]spec.MCPServer, 1)
	r.cfg.File.MCPServers[0].Name, r.cfg.File.MCPServers[0].URL = "wiki", "https://wiki.example.org/mcp"
	r.apply("change sign-in rule eng", "serve the MCP server wiki", "change the workload new")
}

func TestRevokedWorkloadStaysRevoked(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	r.describe("ada", "{name: eng, group: eng, budget: 5USD/day}")
	r.apply("create the tenant")
	r.describe("ada", "{name: eng, group: eng, budget: 5USD/day, workloads: [{name: ci, owner: ada, claims: {repository_id: 1, event_name: push}}]}")
	orPanic(0, r.run(t.Context()))

	read := r.reader()
	agent := orPanic(read.matchIdentities(t.Context(), "ci"))[0].ID
	orPanic(0, read.submit(t.Context(), registry.KindRevoke, &registry.StatusBody{ID: agent, Reason: "leaked"}))
	r.apply()
	r.wantPrinted("kept: workload ci")
}
