//go:build linux

package company

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/fakes/wiki"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

// quarter is a company whose recovery file is in the safe.
type quarter struct {
	*upstreams
	first, second *workstation
}

// A workstation has a copy of the set-up file, and its admin's login.
type workstation struct {
	*operator
	admin *person
}

// TestQuarterWithoutRecoveryFile has two admins run setup with only their logins, passkeys and ssh.
func TestQuarterWithoutRecoveryFile(t *testing.T) {
	lane.E2E(t)
	liveAQuarter(t, size{people: len(cast), teams: 2})
}

func TestQuarterInLargeCompany(t *testing.T) {
	lane.Long(t)
	liveAQuarter(t, size{people: 3000, teams: 185})
}

func liveAQuarter(t *testing.T, n size) {
	c := startCompany(t, n, trustJobs(t), func(c *company) { c.withoutKeys = true })
	pair := &adminPair{company: c, deputy: c.newPerson("deputy", ""), auditor: c.hireInto(t, "aude", "audit")}
	s := &quarter{upstreams: &upstreams{adminPair: pair, ada: c.people["ada"]}}
	c.operator.edit(t, "admins: [", "admins: [deputy@example.com, ")
	s.deputy.acceptInvitation(t, c.operator.creto(t, "setup", "creto.yaml", "--yes"))
	c.admin.approvePrices(t)
	c.admin.loginAs(t, "tenant-admin")
	s.ada.login(t)
	s.auditor.login(t)
	c.operator.edit(t, "{name: engineering,", "{name: engineering, workloads: [{name: nightly, owner: ada@example.com, claims: {repository_id: 7, event_name: schedule}}],")
	c.operator.creto(t, "setup", "creto.yaml", "--yes")
	s.turnOn(t)
	start := time.Now()

	done := steps{}
	const safe, teams = "the recovery file goes into the safe", "teams, prices and mail change"
	done.run(t, safe, s.putFileAway)
	done.run(t, "a new provider", s.addProvider, safe)
	done.run(t, "a new MCP server", s.addServer, safe)
	done.run(t, "a workload from the first day changes", s.changeWorkload, safe)
	done.run(t, teams, s.changeTeams, safe)
	done.run(t, "some changes need the file", s.needsFile, teams)
	done.run(t, "a team is split", s.splitTeam, teams)
	done.run(t, "an admin is replaced", s.replaceAdmin, teams)
	done.run(t, "the record has no exception", func(t *testing.T) {
		s.auditor.creto(t, "audit", "controls", "--from", start.UTC().Format(time.RFC3339Nano), "--out", "record")
		wantOnlyRows(t, s.auditor.path("record/exceptions.csv"), "type", "")
	}, safe)
	done.run(t, "an upgrade", s.upgrade, safe)
	done.run(t, "without the rule", s.withoutRule, safe)
	done.run(t, "the auditor's export agrees with their mail", s.compareCheckpoint, safe)
}

// newWorkstation returns an empty one, in which the admin has logged in.
func (s *quarter) newWorkstation(t *testing.T, admin *person) *workstation {
	admin.loginAs(t, "tenant-admin")
	return &workstation{&operator{shell: s.newShell(admin.name + "-workstation").with("HOME=" + admin.home)}, admin}
}

// pull copies the files that the admins share: all but the recovery file.
func (w *workstation) pull(t *testing.T, from *operator) {
	entries, err := os.ReadDir(from.home)
	expect.NoError(t, err)
	for _, e := range entries {
		if e.Type().IsRegular() && e.Name() != "creto.recovery" && e.Name() != "passphrase" {
			w.write(t, e.Name(), readFile(t, from.path(e.Name())))
		}
	}
}

// run runs setup over ssh. The admin confirms each request, and there must be that many.
func (s *quarter) run(t *testing.T, w *workstation, requests int, flags ...string) (output, lastPage string) {
	t.Helper()
	var pages []string
	output, _ = s.setupFrom(t, w.shell, func(output string) {
		for line := range strings.Lines(output) {
			m := requestLink.FindStringSubmatch(strings.TrimSuffix(line, "\n"))
			if m != nil && strings.HasSuffix(line, "\n") && !slices.Contains(pages, m[2]) {
				pages, lastPage = append(pages, m[2]), m[2]
				w.admin.confirm(t, &sender{code: m[1], page: m[2]})
			}
		}
	}, flags...)
	if len(pages) != requests {
		t.Fatalf("got %d change requests, want %d:\n%s", len(pages), requests, output)
	}
	return output, lastPage
}

// wantMatch also copies the workstation's files to the other one.
func (s *quarter) wantMatch(t *testing.T, w *workstation) {
	t.Helper()
	wantText(t, w.creto(t, "setup", "creto.yaml"), "Nothing to do: the cluster matches")
	s.first.pull(t, w.operator)
	s.second.pull(t, w.operator)
}

func (w *workstation) wantRefusal(t *testing.T, flag string, parts ...string) {
	t.Helper()
	r := w.try(t, "setup", "creto.yaml", "--yes", flag)
	if r.code != 1 || strings.Contains(r.stdout, "/requests/") {
		t.Fatalf("want exit code 1, and no change request:\n%s", r)
	}
	wantText(t, r.stderr, parts...)
}

// dialHost connects to a node's own port with a person's login, or their login for a role if they have one.
func (s *quarter) dialHost(t *testing.T, p *person) *creto.Client {
	token := find(t, readFile(t, p.loginFile(t)), `"token": *"([^"]+)"`)
	conn, err := creto.Dial(t.Context(), creto.Options{Addrs: []string{s.hosts[0].grpcAddr(t)}, CA: s.operator.path("cluster/bundle.pem"), Token: token})
	expect.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

func (s *quarter) tenantID(t *testing.T) []byte {
	id, err := nhi.ParseID(s.tenant)
	expect.NoError(t, err)
	return id[:]
}

func (s *quarter) putFileAway(t *testing.T) {
	wantText(t, s.firstRun, "Routine runs now need only an admin's login")
	expect.NoError(t, os.Remove(s.operator.path("creto.recovery")))
	expect.NoError(t, os.Remove(s.operator.path("passphrase")))
	s.first = &workstation{&operator{shell: s.setup()}, s.admin}
	s.second = s.newWorkstation(t, s.deputy)
	s.second.pull(t, s.operator)

	// An engineer has the files and a login, but is no admin.
	engineer := &workstation{operator: &operator{shell: s.operator.with("HOME=" + s.ada.home)}}
	engineer.wantRefusal(t, "--ssh", "creto login "+s.url+" --role tenant-admin")

	s.auditor.loginAs(t, "auditor")
	for _, p := range []*person{s.ada, s.auditor} {
		conn := s.dialHost(t, p)
		_, accessErr := cretov1.NewSetupServiceClient(conn).GetSetupAccess(t.Context(), &cretov1.GetSetupAccessRequest{Tenant: s.tenantID(t)})
		_, statusErr := cretov1.NewClusterServiceClient(conn).Status(t.Context(), &cretov1.StatusRequest{})
		if status.Code(accessErr) != codes.PermissionDenied || status.Code(statusErr) != codes.PermissionDenied {
			t.Errorf("%s: got %v and %v, want two refusals", p.name, accessErr, statusErr)
		}
	}

	expect.NoError(t, os.Remove(s.second.path("creto.state"))) // the ledger has it
	s.wantMatch(t, s.second)
	s.wantMatch(t, s.first)
}

func (s *quarter) addProvider(t *testing.T) {
	added := startProvider(s.root, "reseller")
	s.first.write(t, "reseller.key", providerKey("reseller"))
	s.first.edit(t, "providers:\n", "providers:\n  - {name: reseller, provider: openai, url: \""+added.URL+"\", key_file: reseller.key}\n")
	output, page := s.run(t, s.first, 1)
	wantText(t, output, "(providers, reseller.key), which needs no restart", "waits for a second admin")
	if s.answeredBy(t, added) {
		t.Error("the provider answers before the second admin has confirmed it")
	}
	s.deputy.second(t, page)
	expect.Until(t, "the new provider answers", func() bool { return s.answeredBy(t, added) })

	s.second.wantRefusal(t, "--ssh", "another run has changed", "providers.reseller")
	s.wantMatch(t, s.first)
}

func (s *quarter) addServer(t *testing.T) {
	tickets := fmt.Sprintf("  - {name: tickets, url: %q}\n", wiki.Start(s.root).URL)
	s.second.edit(t, "mcp_servers:\n", "mcp_servers:\n"+tickets)
	_, page := s.run(t, s.second, 1)
	s.admin.second(t, page)
	expect.Until(t, "the hosts serve it", func() bool { return s.hasStatus(t, "tickets", http.StatusOK) })
	s.wantMatch(t, s.second)

	s.first.edit(t, tickets, "")
	if output, _ := s.run(t, s.first, 1); strings.Contains(output, "second admin") || !s.hasStatus(t, "tickets", http.StatusNotFound) {
		t.Errorf("one admin did not remove the server:\n%s", output)
	}
	s.wantMatch(t, s.first)
}

func (s *quarter) wantBudget(t *testing.T, team, amount string) {
	t.Helper()
	wantText(t, s.admin.creto(t, "budget", "get", team), amount)
}

// changeWorkload edits a workload that setup has created with the recovery file.
func (s *quarter) changeWorkload(t *testing.T) {
	w := s.first
	w.edit(t, "repository_id: 7, event_name: schedule", "repository_id: 7, event_name: [push, schedule]")
	s.run(t, w, 1)
	s.wantMatch(t, w)
	job := s.jobToken(t, jwt.MapClaims{"repository_id": "7", "event_name": "push"})
	s.modelsAt(s.hosts[0], job).gpt(t, "Hello.").wantAnswer(t)
}

func (s *quarter) changeTeams(t *testing.T) {
	w := s.first
	w.edit(t, "budget: 5000USD/month", "budget: 6000USD/month")
	w.edit(t, "teams:\n", "teams:\n"+strings.Replace(treasuryTeam, "ines@", "ada@", 1))
	w.edit(t, "auditor: [audit]", "auditor: [audit, compliance]")
	w.edit(t, "from: creto@example.com", "from: agents@example.com")
	w.edit(t, "arguments: 400d", "arguments: 500d")
	w.edit(t, "\nnode:\n", "\nsandboxes: {templates: {coder: {image: 'registry.example.com/coder@sha256:"+strings.Repeat("a", 64)+"'}}}\nnode:\n")
	prices := readFile(t, w.path("prices.json"))
	w.write(t, "prices.json", strings.ReplaceAll(prices, `_per_query":0.01`, `_per_query":0.02`))
	output, page := s.run(t, w, 2)
	wantText(t, output, "create the workload payout", "set the sandbox template coder", "The prices are waiting")
	s.wantBudget(t, "engineering", "6000.00")

	// Another budget does not wait behind that request, and setup has recorded the first as its own.
	w.edit(t, "budget: 6000USD/month", "budget: 7000USD/month")
	s.run(t, w, 1)
	s.wantBudget(t, "engineering", "7000.00")

	s.deputy.second(t, page)
	s.deputy.approvePrices(t)
	s.wantMatch(t, w)

	// The ledger already has the text of the earlier prices.
	w.write(t, "prices.json", prices)
	s.run(t, w, 1)
	s.deputy.approvePrices(t)
	s.wantMatch(t, w)
}

// splitTeam splits a team with sandboxes, for a group of which nobody has signed in.
func (s *quarter) splitTeam(t *testing.T) {
	w := s.first
	w.edit(t, "{name: engineering,", "{name: engineering, sandboxes: [coder],")
	_, page := s.run(t, w, 1)
	s.deputy.second(t, page)
	s.wantMatch(t, w)

	path, form := "/teams/"+s.teamID(t, "engineering")+"/split", url.Values{"name": {"billing"}, "group": {"billing"}, "budget": {"900"}, "additional": {"on"}}
	preview := s.console(path + "?" + form.Encode())
	wantText(t, s.admin.read(t, preview), "are not known yet", "Nobody has signed in with that group")
	form.Set("version", s.admin.browser.Get(t, preview).Field(t, "version"))
	page, text := s.submit(t, path, form)
	if strings.Contains(text, "can weaken") {
		t.Errorf("a split is marked as a weakening:\n%s", text)
	}
	s.together(t, page, "", nothing, "Create the account billing", "whose members are not known yet")

	member := s.hireInto(t, "bettina", "engineering")
	s.directory.addGroup(t, "billing", member)
	s.directory.claimGroups(member, "engineering", "billing")
	member.login(t)
	find(t, member.creto(t, "budget", "get"), `(?m)^billing .* 900\.00 `)
	s.run(t, w, 0) // setup keeps the split
}

func (s *quarter) needsFile(t *testing.T) {
	w, needed := s.first, "needs the recovery file"
	w.edit(t, "budget: 7000USD/month", "budget: 8000USD/month")
	w.wantRefusal(t, "--rotate", "--rotate "+needed)
	w.wantRefusal(t, "--emergency=The deputy is away", "--emergency "+needed)
	w.wantRefusal(t, "--test-restore", needed)

	edited := readFile(t, w.path("creto.yaml"))
	w.edit(t, "sandboxes: {", "sandboxes: {hosts: [127.0.0.1], ")
	w.wantRefusal(t, "--ssh", "the new sandbox host 127.0.0.1 "+needed)
	w.write(t, "creto.yaml", edited)
	w.edit(t, s.hosts[2].addr, fmt.Sprint("127.0.0.1:", ports.Block(t)))
	w.wantRefusal(t, "--ssh", `the step "add node3`, needed)

	s.wantBudget(t, "engineering", "7000.00")
	w.pull(t, s.second.operator)
	s.wantMatch(t, w)
}

func (s *quarter) replaceAdmin(t *testing.T) {
	w, successor := s.first, s.hireInto(t, "quentin", "audit")
	successor.signIn(t)
	id := find(t, s.admin.creto(t, "identity", "show", address("quentin"), "-o", "json"), `"id": "(\w+)"`)
	w.edit(t, "admins: [", "admins: ["+id+", sunniva@example.com, ")
	output, page := s.run(t, w, 1)
	wantText(t, output, "invite sunniva@example.com as a tenant admin, by mail")
	if strings.Count(output, "/console/invitation#") != 1 {
		t.Errorf("want only the link of the person who has signed in:\n%s", output)
	}
	wantText(t, s.deputy.read(t, page), `mail its link only to "sunniva@example.com"`)
	s.deputy.second(t, page)
	successor.acceptInvitation(t, output)
	newcomer := s.newPerson("sunniva", "")
	newcomer.acceptInvitation(t, newcomer.awaitMail(t, "/console/invitation#").Body)
	s.wantMatch(t, w)

	s.second.edit(t, "deputy@example.com, ", "")
	s.second.wantRefusal(t, "--ssh", "remove your own role")

	// The removal does not wait behind a request for two admins.
	w.edit(t, "auditor: [audit, compliance]", "auditor: [audit, compliance, legal]")
	_, page = s.run(t, w, 1)
	w.edit(t, "deputy@example.com, ", "")
	output, _ = s.run(t, w, 1)
	wantText(t, output, "remove the tenant-admin role of deputy@example.com")
	s.second.pull(t, w.operator)
	s.second.wantRefusal(t, "--ssh", "cannot use a login")

	newcomer.second(t, page) // Quentin is the second admin of later changes
	s.second = s.newWorkstation(t, successor)
	s.second.pull(t, w.operator)
	s.wantMatch(t, s.second)
}

func (s *quarter) upgrade(t *testing.T) {
	next := filepath.Join(s.mkdir("next"), "creto")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", next, "-ldflags=-w -X main.levels=1 -X main.version=99.0.0", "../../cmd/creto")
	if r := runCommand(t, "$ go build", build); r.code != 0 {
		t.Fatal(r)
	}
	w, raised := s.first, fmt.Sprintf("The cluster is at feature level %d.", level.Supported+1)
	w.bin, s.second.bin = next, next
	w.write(t, "creto.deb", "!<arch>\ndebian-binary\n"+next) // see testdata/bin/dpkg
	output, page := s.run(t, w, 1, "--package", "creto.deb", "--finalize")
	if strings.Count(output, "The node runs version 99.0.0") != len(s.hosts) || strings.Contains(output, raised) {
		t.Fatalf("want every host upgraded, and the level unchanged:\n%s", output)
	}
	finalize := &cretov1.FinalizeSetupLevelRequest{Tenant: s.tenantID(t), Level: level.Supported + 1}
	_, err := cretov1.NewSetupServiceClient(s.dialHost(t, w.admin)).FinalizeSetupLevel(t.Context(), finalize)
	wantText(t, fmt.Sprint(err), "the admins have not confirmed")
	if output, _ = s.run(t, w, 0, "--finalize"); strings.Contains(output, raised) {
		t.Fatalf("one admin has finalized:\n%s", output)
	}
	wantText(t, s.second.admin.read(t, page), fmt.Sprint("feature level ", level.Supported+1))
	s.second.admin.second(t, page)
	output, _ = s.run(t, s.second, 0, "--finalize")
	wantText(t, output, raised)
	s.modelsAt(s.hosts[0], s.ada.token).gpt(t, "Hello.").wantAnswer(t)
	s.wantMatch(t, s.second)
}

func (s *quarter) withoutRule(t *testing.T) {
	w := s.first
	w.edit(t, "admins: [", withoutRule+"admins: [")
	_, page := s.run(t, w, 1)
	s.second.admin.second(t, page)
	s.wantMatch(t, w)

	w.edit(t, "teams:\n", "teams:\n  - {name: support, group: support, budget: 10USD/month, supervision: enforce}\n")
	w.edit(t, "{name: research,", "{name: science, renamed_from: research,")
	w.edit(t, "retention: {", "retention: {activity: 4000d, ")
	w.wantRefusal(t, "--ssh", "without the rule of two admins", "retention of activity", "needs the recovery file")
	w.edit(t, "activity: 4000d, ", "")
	s.run(t, w, 2)
	s.wantBudget(t, "support", "10.00")
	s.wantBudget(t, "science", "5000.00")
	s.wantMatch(t, w)

	w.edit(t, "admins: [", "admins: [tamsin@example.com, ")
	output, _ := s.run(t, w, 1)
	s.newPerson("tamsin", "").acceptInvitation(t, output)
	s.wantMatch(t, w)
}
