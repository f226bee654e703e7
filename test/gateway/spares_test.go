package gateway

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

// TestSpares has the slower cases of `admission: ahead`. They cannot run in parallel, because an
// administrative event returns all spares of the tenant.
func TestSpares(t *testing.T) {
	lane.Long(t)
	n := startTenant(t)
	for _, c := range []testCase{
		{"CrashReturnsOnlyKnownSpares", ahead(crashReturnsOnlyKnownSpares), 0},
		{"SparesStarveNoCall", ahead(sparesStarveNoCall), 0},
		{"RulesAndPricesReturnSpares", ahead(rulesAndPricesReturnSpares), 0},
		{"OrdinaryTrafficKeepsSpares", ahead(ordinaryTrafficKeepsSpares), 0},
		{"SpareOutlastsItsFirstLease", ahead(spareOutlastsItsFirstLease), 0},
		{"CodingAgentSpendsItsBudget", ahead(codingAgentSpendsItsBudget), 0},
		{"CodingAgentOnOneReplica", ahead(codingAgentOnOneReplica), 0},
		{"NoSpareCrossesMidnight", ahead(noSpareCrossesMidnight), 0},
	} {
		t.Run(c.name, func(t *testing.T) { n.runCase(t, c) })
	}
	n.stopAndCheck(t)
}

// ahead runs a case whose gateways keep spare reservations.
func ahead(run func(*testing.T, *scenario)) func(*testing.T, *scenario) {
	return func(t *testing.T, s *scenario) {
		s.admission = "ahead"
		run(t, s)
		s.returnSpares()
	}
}

// returnSpares restarts the gateways if they keep spares, which would count as running calls.
func (s *scenario) returnSpares() {
	s.t.Helper()
	for _, g := range s.gateways {
		if s.admission == "ahead" {
			g.checkNoSecrets()
			g.stop()
			g.start()
		}
	}
}

// spares returns the IDs of an agent's open spares, used or not.
func (s *scenario) spares(a *agent) (ids []uint64) {
	s.t.Helper()
	for _, c := range s.openCalls() {
		if c.GetSpare() && nhi.ID(c.GetAgent()) == a.id {
			ids = append(ids, c.GetId())
		}
	}
	return ids
}

// awaitSpares repeats a call until the gateway has spares for the next one, and returns their IDs.
func (g *gateway) awaitSpares(a *agent, r request) (ids []uint64) {
	g.s.t.Helper()
	waitFor(g.s.t, "a spare", func() bool {
		id := g.succeed(a, r).callID()
		waitFor(g.s.t, "the call's settlement", func() bool {
			open := slices.ContainsFunc(g.s.openCalls(), func(c *cretov1.OpenCall) bool { return c.GetId() == id })
			return !open && g.hasMetric("pending_settlements 0")
		})
		ids = g.s.spares(a)
		return len(ids) > 0
	})
	return ids
}

// awaitReturn waits until an agent has no spares. It gives up before they would expire.
func (s *scenario) awaitReturn(a *agent, cause string) {
	s.t.Helper()
	must(s.t, cluster.Eventually(s.t.Context(), kind.SpareLifetime/2, "spares to be returned after "+cause, func(context.Context) error {
		if ids := s.spares(a); len(ids) > 0 {
			return fmt.Errorf("%v are open", ids)
		}
		return nil
	}))
}

func wantSpare(t *testing.T, r *reply, spares []uint64) {
	t.Helper()
	if !slices.Contains(spares, r.callID()) {
		t.Errorf("got call %d, want one of the spares %v", r.callID(), spares)
	}
}

func spareIsUsedOnce(t *testing.T, s *scenario) {
	_, g := s.basic()
	a := s.newAgent(500 * dollar) // after a spare that lacks room, the agent would get none for a minute
	var used []*reply
	for _, api := range textAPIs {
		r := request{api: api, stream: api == messages}
		spares := g.awaitSpares(a, r)
		used = append(used, g.succeed(a, r))
		wantSpare(t, used[len(used)-1], spares)
	}
	equal(t, "concurrent calls", burst(t, 20, a, request{}, g)(), 20)
	large := g.succeed(a, request{size: 10_000})

	// An unresolved call holds its own bound, and not the spare's.
	lost := request{script: "usage=missing"}
	spares := g.awaitSpares(a, request{size: 2000, limit: 1000})
	withSpare, without := g.succeed(a, lost), g.succeed(s.newAgent(dollar), lost)
	wantSpare(t, withSpare, spares)

	g.stop()
	equal(t, "open calls after a clean stop", len(s.openCalls()), 2)
	g.start()
	equal(t, "hold of the unresolved call", s.call(withSpare).held(), s.call(without).held())
	equal(t, "spare number of a much larger call", s.call(large).reserved.Spare, 0)
	for _, r := range used {
		if c := s.call(r); c.settled.Sent < c.reservedAt {
			t.Errorf("call %d was sent at %d, before its reservation at %d", c.id, c.settled.Sent, c.reservedAt)
		}
	}
}

func crashReturnsOnlyKnownSpares(t *testing.T, s *scenario) {
	_, g := s.basic()
	a := s.newAgent(dollar)
	g.awaitSpares(a, request{})
	g.kill()
	g.start()
	s.awaitReturn(a, "a crash of the gateway")

	// Without the marker, as after a crash of the machine, the notes may be incomplete.
	spares := g.awaitSpares(a, request{})
	g.kill()
	must(t, os.Remove(g.path("data/notes-complete.spool")))
	g.start()
	var unresolved []uint64
	for _, c := range s.calls() {
		if c.open != nil {
			unresolved = append(unresolved, c.id)
			contains(t, c.open.GetReason(), "may have used this spare")
			s.run(t, "inference", "resolve", fmt.Sprint(c.id), "--unbilled")
		}
	}
	equal(t, "unresolved calls", fmt.Sprint(unresolved), fmt.Sprint(spares))
}

func stopsReturnSpares(t *testing.T, s *scenario) {
	// The ledger disables a deployment by name, so this one must not share that of the other cases.
	g, other := s.newGateway(passThrough(s.newProvider(), object{"name": "spare-overrun"})), s.newAgent(dollar)
	for _, c := range []struct {
		cause  string
		stop   func(*agent)
		status int
		code   string
	}{
		{"a revocation", s.revokeToken, http.StatusUnauthorized, "invalid_api_key"},
		{"a kill switch", func(a *agent) { s.run(t, "kill-switch", "set", a.name, "--reason", "drill") }, http.StatusForbidden, "kill_switch"},
		{"a lowered budget", func(a *agent) { s.setBudget(a.account, dollar/1000) }, http.StatusBadRequest, "budget_exceeded"},
		{"an overrun", func(*agent) {
			g.succeed(other, request{limit: 10, script: "ignore=limit output=5000 chunks=1"})
		}, http.StatusServiceUnavailable, "no_deployment"},
	} {
		a := s.newAgent(dollar)
		g.awaitSpares(a, request{})
		c.stop(a)
		s.awaitReturn(a, c.cause)
		g.fail(a, request{}, c.status, c.code)
	}
}

func (s *scenario) revokeToken(a *agent) {
	s.t.Helper()
	writeFile(s.t, s.path(a.name+".token"), a.token)
	s.run(s.t, "token", "revoke", a.name+".token")
}

func sparesStarveNoCall(t *testing.T, s *scenario) {
	p, g := s.basic()
	config := passThrough(p, nil)
	config["wait"] = (kind.SpareLifetime / 2).String()
	replica, a := s.newGateway(config), s.newAgent(dollar)
	g.awaitSpares(a, request{limit: 3500})     // holds 0.053 USD; over a sixteenth of the budget, it gets no spare
	replica.succeed(a, request{limit: 64_000}) // needs 0.96 USD
	if s.run(t, "event", "list", "--agent", a.name, "--outcome", "quota_exhausted", "-q") == "" {
		t.Error("the spare never blocked the call")
	}
}

func spareSkipsNoToolCheck(t *testing.T, s *scenario) {
	_, g := s.basic()
	a, r := s.newAgent(dollar, "--supervised"), request{api: messages, size: 2000}
	call, id := g.propose(a, r)
	g.awaitSpares(a, r)
	g.fail(a, returning(r, id, "done", false), http.StatusForbidden, "tool_call_unchecked")
	action := s.allowTool(a, id, "")
	spares := g.awaitSpares(a, r)
	wantSpare(t, g.succeed(a, returning(r, id, "done", false)), spares)
	s.checkProposal(action, call, true)
}

func rulesAndPricesReturnSpares(t *testing.T, s *scenario) {
	_, g := s.basic()
	a := s.newAgent(dollar)
	old := g.succeed(a, request{})
	g.awaitSpares(a, request{})
	proposal := s.run(t, "price", "add-model", "fake-added", "--like", provider.Large, "--as", "tenant/authority.key")
	g.awaitSpares(a, request{})
	s.run(t, "price", "approve", regexp.MustCompile(`[0-9a-f]{64}`).FindString(proposal), "--as", "owner")
	s.awaitReturn(a, "new prices")
	repriced := g.succeed(a, request{})

	g.awaitSpares(a, request{})
	writeFile(t, s.path("closed.cedar"), policy+`@id("closed") forbid (principal, action == Action::"inference.reserve", resource);`)
	s.run(t, "policy", "publish", "--hard", "closed.cedar", "--as", "tenant/authority.key")
	s.awaitReturn(a, "a new policy")
	g.fail(a, request{}, http.StatusForbidden, "policy_denied")
	s.run(t, "policy", "publish", "--prune", "--hard", "hard.cedar", "--as", "tenant/authority.key")
	if s.call(old).reserved.Book == s.call(repriced).reserved.Book {
		t.Error("a call used the old price book")
	}
}

func ordinaryTrafficKeepsSpares(t *testing.T, s *scenario) {
	p, g := s.basic()
	replica := s.newGateway(passThrough(p, nil))
	a, other, poor := s.newAgent(dollar), s.newAgent(dollar, "--supervised"), s.newAgent(1)
	reporter := s.newAgent(0, "--scope", "usage")
	spares := g.awaitSpares(a, request{})

	_, id := replica.propose(other, request{})
	s.allowTool(other, id, "")
	replica.succeed(other, returning(request{}, id, "done", false))
	replica.fail(poor, request{}, http.StatusBadRequest, "budget_exceeded")
	s.run(t, "usage", "add", "requests=1", "--agent", reporter.name)

	// This is the gateway's own query, from the first spare on.
	open := s.openCalls()
	i := slices.IndexFunc(open, func(c *cretov1.OpenCall) bool { return c.GetId() == spares[0] })
	if i < 0 {
		t.Fatalf("spare %d was returned", spares[0])
	}
	outdated, err := cretov1.NewInferenceServiceClient(s.client).ListCalls(t.Context(), &cretov1.ListCallsRequest{
		Tenant: s.id[:], OutdatedSpares: &cretov1.OutdatedSpares{Replica: open[i].GetReplica(), FromIndex: spares[0]},
	})
	must(t, err)
	equal(t, "outdated spares", len(outdated.GetCalls()), 0)
	wantSpare(t, g.succeed(a, request{}), spares)
}

func spareOutlastsItsFirstLease(t *testing.T, s *scenario) {
	_, g := s.basic()
	a := s.newAgent(dollar)
	g.awaitSpares(a, request{})
	waitFor(t, "the spare to expire", func() bool {
		open := s.openCalls()
		if slices.ContainsFunc(open, (*cretov1.OpenCall).GetUnresolved) {
			t.Fatalf("got an unresolved spare in %v", open)
		}
		time.Sleep(time.Second)
		return len(open) == 0
	})
}

// codingAgentOnOneReplica sends every turn to the gateway that has the spare and the token counts.
func codingAgentOnOneReplica(t *testing.T, s *scenario) {
	p := s.startProvider(provider.Options{Key: providerKey})
	g := s.codingGateway(p, nil)
	checkBudgetShares(t, s, p, g)
	for api := range codingModels {
		a, c := s.newAgent(1000*dollar), &codingSession{api: api}
		c.grow(t, a, g)
		var turns []*reply
		for range 10 {
			turns = append(turns, g.succeed(a, c.next(2000, "cache_read=95000")))
			c.receive(t, turns[len(turns)-1])
		}
		s.returnSpares()
		if used := len(slices.DeleteFunc(turns, func(r *reply) bool { return s.call(r).reserved.Spare == 0 })); used < 8 {
			t.Errorf("%s: %d of 10 turns on a large budget used a spare, want at least 8", api, used)
		}
	}
}

func noSpareCrossesMidnight(t *testing.T, s *scenario) {
	p, g := s.basic()
	a := s.newAgent(0, "--budget", "1USD/day")
	s.advanceToEnd(24*time.Hour, 15*time.Second)
	g.awaitSpares(a, request{})
	s.run(t, "dev", "clock", "advance", "15s")
	s.awaitReturn(a, "midnight")
	g.succeed(a, request{})
	s.returnSpares()
	charged, _, _ := s.budget(a.account, "day")
	equal(t, "charged after midnight", charged, lastCall(p).Cost)
}

// advanceToEnd moves the cluster's clock to shortly before a period ends. It returns that end, and
// by how much it moved the clock.
func (s *scenario) advanceToEnd(period, before time.Duration) (end time.Time, by time.Duration) {
	s.t.Helper()
	var clock struct{ Time time.Time }
	s.runJSON(s.t, &clock, "dev", "clock", "show")
	end = clock.Time.Add(before + time.Second).Truncate(period).Add(period)
	by = (end.Sub(clock.Time) - before).Truncate(time.Second)
	s.run(s.t, "dev", "clock", "advance", by.String())
	return end, by
}
