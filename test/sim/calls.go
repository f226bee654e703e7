package sim

import (
	"context"
	"crypto/sha256"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	mkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// A run's calls use up callBudget far enough for the ledger to refuse spares.
const (
	callBudget  = 2000
	maxCallCost = 100
)

// gateway is what a run with model calls adds to its base.
type gateway struct {
	*ledgertest.Identity
	agent       actor
	account     nhi.ID
	token, book nhi.Digest
	commands    [][]byte
}

// buildGateway adds a gateway, a price book, a budget and an agent's token to the tenant.
func buildGateway(f *ledgertest.Fixture, agent actor, clerk *ledgertest.Identity) *gateway {
	first := len(f.Entries)
	g := &gateway{
		Identity: f.Register("gateway", registry.Service), agent: agent, account: ledgertest.ID("model calls"),
		token: nhi.Digest{1}, book: sha256.Sum256([]byte("{}")),
	}
	do := func(by *ledgertest.Identity, kind string, body any) { f.Accepted(f.Submit(f.Event(by, kind, body))...) }
	do(f.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: g.ID, Roles: []roles.Role{roles.Inference}})
	do(f.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: clerk.ID, Roles: []roles.Role{roles.Billing}})
	book := mkind.BookBody{SHA256: g.book, ID: "models", Currency: "USD"}
	do(f.Authority, mkind.BookPropose, book)
	do(f.Authority, mkind.BookStore, mkind.BookTextBody{SHA256: g.book, Parts: 1, Text: []byte("{}")})
	do(clerk, mkind.BookActivate, book)
	do(f.Authority, mkind.Account, mkind.AccountBody{ID: g.account, Type: "team"})
	do(f.Authority, mkind.Set, mkind.QuotaBody{Account: g.account, Meter: mkind.MoneyMeter("USD"), Period: mkind.Total, Limit: callBudget, Mode: mkind.Block})
	do(f.Authority, registry.KindTokenCreate, &registry.TokenCreateBody{
		Token: g.token, Agent: agent.ID, Link: agent.link, Account: g.account, Actions: []string{"inference.*"},
		Expires: ledgertest.Start.AddDate(0, 6, 0).UnixNano(),
	})
	for _, e := range f.Entries[first:] {
		g.commands = append(g.commands, e.Data)
	}
	return g
}

// openCall is a reservation that the ledger has acknowledged.
type openCall struct {
	id, maxCost uint64
	reserved    int64
	spare       bool
}

// callModels reserves and settles model calls as a gateway does, until ctx ends. It never learns of
// some reservations, and those stay held.
func (c *client) callModels(ctx context.Context) {
	var open []openCall
	for sleep(ctx, time.Duration(c.random.Int64N(int64(2*time.Second)))) == nil {
		switch {
		case c.w.paused():
		case c.random.IntN(4) < len(open):
			c.settleCall(open[0])
			open = open[1:]
		default:
			b := mkind.CallReserveBody{
				Deployment: "main", Model: "m", DataClass: mkind.DataRestricted, Book: c.w.base.gateway.book, Currency: "USD",
				MaxCost: 1 + c.random.Uint64N(maxCallCost), Timeout: int64(mkind.CallLease),
			}
			if c.random.IntN(4) > 0 {
				b.Spare = uint16(len(open) + 1)
			}
			if r, ok := c.relay(mkind.CallReserve, &b); ok && r.Outcome.Accepted() {
				open = append(open, openCall{id: r.Index, maxCost: b.MaxCost, reserved: r.Time, spare: b.Spare > 0})
			}
		}
	}
}

// settleCall checks that no fault loses an acknowledged reservation, and that it is used once.
func (c *client) settleCall(call openCall) {
	used := mkind.CallSettleBody{
		Call: call.id, Reserved: call.reserved, Quantities: map[string]uint64{mkind.TokensOutput: 1}, Cost: 1 + c.random.Uint64N(call.maxCost),
	}
	if call.spare {
		used.Sent = call.reserved + 1
	}
	first := used
	if call.spare && c.random.IntN(3) == 0 {
		first = mkind.CallSettleBody{Call: call.id, Reserved: call.reserved, Unused: true}
	}
	r, ok := c.relay(mkind.CallSettle, &first)
	if !ok {
		return
	}
	if c.w.record.saw("calls", 1); !r.Outcome.Accepted() {
		c.w.found("I1", "client", "the settlement of acknowledged call %d is %s", call.id, r.Outcome)
	}
	if first.Unused {
		if r, ok := c.relay(mkind.CallSettle, &used); ok && r.Outcome != verify.OutcomeNotFound {
			c.w.found("I5", "client", "the use of returned spare %d is %s", call.id, r.Outcome)
		}
	}
}

// relay submits an event that the gateway signs for its agent's token.
func (c *client) relay(kind string, body interface{ Encode() ([]byte, error) }) (ledger.EventResult, bool) {
	g := c.w.base.gateway
	ev := c.event(g.agent.Identity, g.agent.link, g.account, kind, body)
	ev.Gateway = &nhi.Gateway{Token: g.token, Intent: sha256.Sum256(ev.ID[:])}
	return c.submit(g.Identity, ev)
}
