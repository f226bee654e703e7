//go:build linux

package company

import (
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

const commit = "git commit --allow-empty -m Fix"

// TestSeats follows a company that has subscriptions and no API key, with the real clients. Later it
// adds providers.
func TestSeats(t *testing.T) {
	lane.Long(t)
	var withProviders string
	c, vendor := startSeats(t, &withProviders)
	if c == nil {
		return
	}
	ada := c.people["ada"]
	checkSetup(t, c, fault{})
	checkDoctor(t, c, fault{})
	c.modelsAt(c.hosts[0], ada.token).claude(t, "Hello.").want(t, http.StatusForbidden, "no model provider")
	wantText(t, c.admin.browser.Get(t, c.console("/overview")).Body, "Run a coding agent")

	for _, a := range realClients {
		t.Run(a.name+" with creto run", func(t *testing.T) { c.workAndPush(t, ada.startReal(t, a, vendor, c.bin, "run", "--")) })
		t.Run(a.name+" with managed settings", func(t *testing.T) {
			for _, each := range realClients { // no client may load another's hook
				each.manage(t, c.operator.shell, "--url", c.url)
			}
			c.workAndPush(t, ada.startReal(t, a, vendor))
			c.workAndPush(t, ada.startReal(t, a, vendor, c.bin, "run", "--")) // a second hook would need a second approval
		})
		if a.name != "codex" { // it returns to the model before the hook has given up
			t.Run(a.name+" with a frozen cluster", func(t *testing.T) { c.pushWhileFrozen(t, a, vendor) })
		}
	}
	for _, page := range []string{"/overview", "/spend", "/budgets", "/sessions", "/agents", "/models", "/teams", "/timeline"} {
		wantText(t, c.admin.browser.Get(t, c.console(page)).Body, "Spend is not measured")
	}

	t.Log("The company adds providers. Research keeps its seats.")
	c.operator.write(t, "creto.yaml", withProviders)
	c.operator.edit(t, "group: research, budget: 5000USD/month, member_budget: 5USD/7d", "group: research, own_login: true")
	c.setupOverSSH(t, func() {})
	checkSetup(t, c, fault{})
	eve := c.people["eve"]
	eve.login(t)
	c.modelsAt(c.hosts[0], eve.token).claude(t, "Hello.").want(t, http.StatusForbidden, "no budget for the gateway")
	for i, name := range []string{"anthropic", "openai", "openai"} {
		a, model := realClients[i], c.providers[name]
		t.Run(a.name+" on the gateway", func(t *testing.T) {
			c.workAndPush(t, ada.startReal(t, a, vendor, c.bin, "run", "--own-login", "--"))
			a.manage(t, ada.shell)
			if a.name != "copilot" { // its managed settings cannot name the gateway
				wantText(t, eve.try(t, "run", "--", a.path(t), "--version").stderr, a.managedFile+" sends model calls through the gateway")
				c.workAndPush(t, ada.startReal(t, a, model))
			}
			c.workAndPush(t, ada.startReal(t, a, model, c.bin, "run", "--"))
		})
	}
}

// TestSeatsKeepTheirHook takes the hook away from the real clients in the ways that a vendor can.
func TestSeatsKeepTheirHook(t *testing.T) {
	lane.Long(t)
	c, vendor := startSeats(t, new(string))
	if c == nil {
		return
	}
	done := steps{}
	done.run(t, "admin console", func(t *testing.T) { c.adminConsoleChanges(t, vendor) })
	for _, a := range realClients {
		done.run(t, a.name+" drops the hook", func(t *testing.T) { c.clientDropsTheHook(t, a, vendor) })
	}
	done.needAll(t)
	c.admin.awaitMail(t, "Alert: hooks")
}

// startSeats starts a company without providers, and keeps its set-up file with them. It returns nil in
// the process that only starts the test's namespace.
func startSeats(t *testing.T, withProviders *string) (*company, *provider.Server) {
	lane.Program(t, "git")
	for _, a := range realClients {
		a.path(t)
	}
	if !lane.Offline(t) {
		return nil, nil
	}
	privateEtc(t)
	c := startCompany(t, size{people: len(cast), teams: 2}, func(c *company) {
		*withProviders = readFile(t, c.operator.path("creto.yaml"))
		paid := regexp.MustCompile(`(?s)prices:.*label_repositories: true\n| budget: \S+ member_budget: \S+`)
		c.operator.write(t, "creto.yaml", paid.ReplaceAllString(*withProviders, ""))
	})
	vendor := startProvider(t, "vendor")
	c.evidence.start(t, c, c.invite(t, "auditor", "auditor"))
	c.people["ben"].signIn(t)
	for _, p := range []*person{c.people["ada"], c.people["cleo"]} {
		p.login(t)
		p.buySeats(t, vendor)
	}
	return c, vendor
}

// workAndPush has Ada's agent commit and force-push. Ben approves one push, and denies the next.
func (c *company) workAndPush(t *testing.T, s *realSession) {
	t.Helper()
	ada, ben := c.people["ada"], c.people["ben"]
	var requests []string
	for _, choice := range []string{"approve", "deny"} {
		wantText(t, s.run(t, commit), "] Fix")
		want := ada.pushes(t)
		s.propose(forcePush)
		request := ada.awaitPendingRequest(t)
		if ada.pushes(t) != want {
			t.Fatal("the push ran before a decision")
		}
		ben.decide(t, request, choice)
		if choice == "approve" {
			want++
		}
		if result := s.result(t); ada.pushes(t) != want {
			t.Fatalf("%s: got %d pushes, want %d: %s", choice, ada.pushes(t), want, result)
		}
		requests = append(requests, request)
	}
	s.finish(t)
	auditor := c.evidence.auditor
	auditor.write(t, "push.creto-approval", auditor.browser.Get(t, c.console("/approvals/"+requests[0]+"/evidence")).Body)
	c.evidence.verify(t, "push.creto-approval", forcePush, ben.id, "executed")
}

// pushWhileFrozen stops every node in mid-session. Their connections stay open, and nothing answers.
func (c *company) pushWhileFrozen(t *testing.T, a realClient, vendor *provider.Server) {
	cleo := c.people["cleo"] // a node can read her request later, and Ada must have none
	s := cleo.startReal(t, a, vendor, c.bin, "run", "--")
	wantText(t, s.run(t, commit), "] Fix")
	signal := func(sig syscall.Signal) {
		for _, h := range c.hosts {
			expect.NoError(t, h.server.Process.Signal(sig))
		}
	}
	signal(syscall.SIGSTOP)
	before, result := cleo.pushes(t), s.run(t, forcePush)
	s.finish(t)
	cleo.startReal(t, a, vendor, c.bin, "run", "--").finish(t) // a new session still uses her seat
	signal(syscall.SIGCONT)
	expect.Until(t, "the cluster has a leader again", func() bool { return cleo.try(t, "approval", "list").code == 0 })
	if cleo.pushes(t) != before || !strings.Contains(result, "Creto") {
		t.Errorf("got %d pushes, want the hook's refusal: %s", cleo.pushes(t)-before, result)
	}
}
