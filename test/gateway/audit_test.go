package gateway

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/fakes/provider"
)

const moneyMeter = "cost_usd"

// call is what the ledger knows about one call. Either settled or open is set.
type call struct {
	id       uint64
	agent    *agent
	reserved *kind.CallReserveBody
	settled  *kind.CallSettleBody
	open     *cretov1.OpenCall

	reservedAt int64 // commit time
}

// tag identifies a call that has no request ID, for tests in which an agent never repeats an output
// limit.
func tag(a *agent, limit int) string { return fmt.Sprintf("%s/%d", a.name, limit) }

// openCalls returns the scenario's calls that still hold money.
func (s *scenario) openCalls() (open []*cretov1.OpenCall) {
	s.t.Helper()
	for req := (&cretov1.ListCallsRequest{Tenant: s.id[:], PageSize: 1000}); ; {
		page, err := cretov1.NewInferenceServiceClient(s.client).ListCalls(s.t.Context(), req)
		must(s.t, err)
		for _, c := range page.GetCalls() {
			if slices.ContainsFunc(s.agents, func(a *agent) bool { return a.id == nhi.ID(c.GetAgent()) }) {
				open = append(open, c)
			}
		}
		if req.FromId = page.GetNextId(); req.FromId == 0 {
			return open
		}
	}
}

// calls waits until every call is settled or unresolved, and returns them in order. It leaves
// out unused spares.
func (s *scenario) calls() []*call {
	s.t.Helper()
	var open []*cretov1.OpenCall
	waitFor(s.t, "running calls to end", func() bool {
		open = s.openCalls()
		return !slices.ContainsFunc(open, func(c *cretov1.OpenCall) bool { return !c.GetUnresolved() })
	})
	calls := map[uint64]*call{}
	for _, a := range s.agents {
		s.readCalls(a, calls)
	}
	for _, c := range open {
		calls[c.GetId()].open = c
	}
	var list []*call
	for _, id := range slices.Sorted(maps.Keys(calls)) {
		c := calls[id]
		if (c.open == nil) == (c.settled == nil) {
			s.t.Fatalf("call %d: got settlement %+v and hold %v, want exactly one", id, c.settled, c.open)
		}
		if c.settled == nil || !c.settled.Unused {
			list = append(list, c)
		}
	}
	return list
}

// readCalls adds an agent's calls from the log.
func (s *scenario) readCalls(a *agent, calls map[uint64]*call) {
	t := s.t
	t.Helper()
	req := &cretov1.ListEventsRequest{Tenant: s.id[:], Filter: &cretov1.EventFilter{Agent: a.id[:]}, PageSize: 1000, WithPayload: true}
	for {
		page, err := cretov1.NewEventServiceClient(s.client).ListEvents(t.Context(), req)
		must(t, err)
		for _, e := range page.GetEvents() {
			checkNoSecretsIn(t, fmt.Sprint("event ", e.GetIndex()), e.GetPayload())
			leaf, err := verify.DecodeLeaf(e.GetLeaf())
			must(t, err)
			switch {
			case !leaf.Outcome.Code.Accepted():
			case leaf.Kind == kind.CallReserve:
				event, err := nhi.DecodeEvent(e.GetPayload())
				must(t, err)
				body, err := kind.DecodeCallReserveBody(event.Body)
				must(t, err)
				calls[leaf.Index] = &call{id: leaf.Index, agent: a, reserved: body, reservedAt: leaf.Time}
			case kind.IsCallUsage(leaf.Kind):
				body, err := kind.ReadCallUsage(leaf, e.GetPayload())
				must(t, err)
				if c := calls[body.Call]; c == nil || c.settled != nil {
					t.Fatalf("event %d settles call %d, which is not open", leaf.Index, body.Call)
				} else if !body.Unresolved {
					c.settled = body
				}
			}
		}
		if req.Cursor = page.GetNextCursor(); req.Cursor == "" {
			return
		}
	}
}

// call returns the call that a response names, once it is settled or unresolved.
func (s *scenario) call(r *reply) *call {
	s.t.Helper()
	for _, c := range s.calls() {
		if c.id == r.callID() {
			return c
		}
	}
	s.t.Fatalf("the ledger has no call %d: %s", r.callID(), r)
	return nil
}

// cost returns the settled cost of a response's call.
func (s *scenario) cost(r *reply) int64 {
	s.t.Helper()
	c := s.call(r)
	if c.settled == nil {
		s.t.Fatalf("call %d is unresolved: %s", c.id, c.open.GetReason())
	}
	return int64(c.settled.Cost)
}

// counters returns the quotas and budgets that apply to an account and a delegation chain.
func (s *scenario) counters(account nhi.ID, link nhi.LinkID) []*cretov1.Counter {
	s.t.Helper()
	req := &cretov1.GetQuotaRequest{Tenant: s.id[:], Account: account[:]}
	if link != (nhi.LinkID{}) {
		req.LinkId = link[:]
	}
	resp, err := cretov1.NewMeterServiceClient(s.client).GetQuota(s.t.Context(), req)
	must(s.t, err)
	return resp.GetCounters()
}

// budget returns the charged and held amounts and the limit of an account's own budget.
func (s *scenario) budget(account nhi.ID, period string) (charged, held, limit int64) {
	s.t.Helper()
	for _, c := range s.counters(account, nhi.LinkID{}) {
		if nhi.ID(c.GetAccount()) == account && c.GetMeter() == moneyMeter && c.GetPeriod() == period {
			return int64(c.GetCharged() + c.GetExcess() + c.GetOver()), int64(c.GetOpen()), int64(c.GetLimit())
		}
	}
	s.t.Fatalf("account %s has no budget for the period %q", account, period)
	return 0, 0, 0
}

// checkBudgets checks that bill <= charged + held <= limit. It also holds while calls are running.
func (s *scenario) checkBudgets() {
	s.t.Helper()
	var bill int64
	for _, p := range s.providers {
		for _, billed := range p.Bill().Calls {
			if !isProbe(billed) { // no budget pays for those
				bill += billed.Cost
			}
		}
	}
	if charged, held, limit := s.budget(s.team, "total"); bill > charged+held || charged+held > limit {
		s.t.Errorf("got bill %d, charged %d, held %d and limit %d, want bill <= charged + held <= limit", bill, charged, held, limit)
	}
	for _, a := range s.agents {
		for _, c := range s.counters(a.account, a.link) {
			if c.GetMode() == "block" && c.GetCharged()+c.GetExcess()+c.GetOver()+c.GetOpen() > c.GetLimit() {
				s.t.Errorf("a limit of %s is exceeded: %v", a.name, c)
			}
		}
	}
}

// totals are the result of an audit. Amounts are in billionths of a dollar.
type totals struct {
	billedCalls, settledCalls, unresolvedCalls, unresolvedBilledCalls int
	bill, settled, held, unresolvedBill                               int64
}

// audit matches the providers' bills with the ledger call by call. Each billed request must be a
// settled call with the same request ID, tokens and cost, or an unresolved call that holds at least
// its cost. The ledger must charge nothing else.
func (s *scenario) audit() (sum totals) {
	t := s.t
	t.Helper()
	settled := map[string]*call{}
	var unresolved []*call
	for _, c := range s.calls() {
		switch {
		case c.open != nil:
			unresolved = append(unresolved, c)
			sum.unresolvedCalls, sum.held = sum.unresolvedCalls+1, sum.held+c.held()
		case c.settled.Cost > 0:
			if other := settled[c.settled.RequestID]; other != nil {
				t.Errorf("calls %d and %d both charge for request %q", other.id, c.id, c.settled.RequestID)
			}
			settled[c.settled.RequestID] = c
			sum.settledCalls, sum.settled = sum.settledCalls+1, sum.settled+int64(c.settled.Cost)
		}
	}
	// A spare without a request ID can cover many calls, so it is the last choice.
	vague := func(c *call) bool { return c.reserved.Spare > 0 && c.open.GetRequestId() == "" }
	unresolved = append(slices.DeleteFunc(slices.Clone(unresolved), vague), slices.DeleteFunc(unresolved, func(c *call) bool { return !vague(c) })...)
	for _, p := range s.providers {
		for _, billed := range p.Bill().Calls {
			if billed.Cost == 0 || isProbe(billed) {
				continue
			}
			sum.billedCalls, sum.bill = sum.billedCalls+1, sum.bill+billed.Cost
			if c := settled[billed.RequestID]; c != nil {
				delete(settled, billed.RequestID)
				equal(t, fmt.Sprint("tokens of call ", c.id), tokens(c.settled.Quantities), billed.Tokens)
				equal(t, fmt.Sprint("cost of call ", c.id), int64(c.settled.Cost), billed.Cost)
			} else if i := slices.IndexFunc(unresolved, func(c *call) bool { return c.covers(billed) }); i >= 0 {
				unresolved = slices.Delete(unresolved, i, i+1)
				sum.unresolvedBilledCalls, sum.unresolvedBill = sum.unresolvedBilledCalls+1, sum.unresolvedBill+billed.Cost
			} else {
				t.Errorf("request %s (%s, cost %d) is neither settled nor unresolved", billed.RequestID, billed.API, billed.Cost)
			}
		}
	}
	for id, c := range settled {
		t.Errorf("call %d charges %d for request %q, which no provider billed", c.id, c.settled.Cost, id)
	}
	charged, held, _ := s.budget(s.team, "total")
	equal(t, "charged to the team", charged, sum.settled)
	equal(t, "held in the team", held, sum.held)
	s.checkBudgets()
	return sum
}

// held returns the amount that an open call holds, which can be less than it reserved.
func (c *call) held() int64 {
	units, err := money.ParseUnits(c.open.GetMaxCost())
	if err != nil {
		panic(err)
	}
	return int64(units)
}

// covers reports whether an unresolved call can be the billed request and holds enough for it.
func (c *call) covers(billed provider.Call) bool {
	id, tagged := c.open.GetRequestId(), billed.Tag == tag(c.agent, int(c.reserved.Bounds[kind.TokensOutput]))
	if c.reserved.Spare > 0 { // its output limit is not the call's
		tagged = strings.HasPrefix(billed.Tag, c.agent.name+"/")
	}
	return (id == "" || id == billed.RequestID) && c.held() >= billed.Cost && (billed.Tag == "" || tagged)
}

func tokens(q map[string]uint64) provider.Tokens {
	return provider.Tokens{
		Input: int64(q[kind.TokensInput]), CacheRead: int64(q[kind.TokensCacheRead]), CacheWrite: int64(q[kind.TokensCacheWrite]),
		Output: int64(q[kind.TokensOutput] + q[kind.TokensReasoning]),
	}
}

// checkNothingSent checks that the ledger granted no reservation and no provider saw a request.
func (s *scenario) checkNothingSent() {
	s.t.Helper()
	equal(s.t, "reservations", len(s.calls()), 0)
	for _, p := range s.providers {
		equal(s.t, "requests at the provider", p.Bill().Requests, 0)
	}
}

// maxCost returns the amount that the gateway reserves for a request. It makes one call.
func (s *scenario) maxCost(g *gateway, r request) int64 {
	s.t.Helper()
	return int64(s.call(g.succeed(s.newAgent(0), r)).reserved.MaxCost)
}

// lastCall returns the newest request that a provider received.
func lastCall(p *provider.Server) provider.Call {
	calls := p.Bill().Calls
	return calls[len(calls)-1]
}

// paused returns the number of a provider's responses that are waiting to be released.
func paused(p *provider.Server) int {
	return len(slices.DeleteFunc(p.Bill().Calls, func(c provider.Call) bool { return !c.Paused }))
}
