package sandbox

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/eventbody"
	"github.com/creto-systems/creto/sandbox/kind"
)

// budgetKinds need no right beyond that of the event that each completes.
func (s *Sandbox) budgetKinds() []ledger.Kind {
	partOf := func(action string) func(ledger.View, *nhi.Event) string {
		return func(ledger.View, *nhi.Event) string { return action }
	}
	return []ledger.Kind{{
		Name: kind.SetTemplateBudget, Since: level.RunBudgets, Class: ledger.Ask, Handler: s, Tokens: true,
		OtherAction: partOf(kind.SetTemplate), Check: eventbody.Check(kind.DecodeTemplateBudgetBody),
	}, {
		Name: kind.SetBudget, Since: level.RunBudgets, Class: ledger.Ask, Handler: s, Tokens: true,
		OtherAction: partOf(kind.Create), Check: eventbody.Check(kind.DecodeBudgetBody),
	}}
}

// RunCost is the budget and the spending of a run that was created at level.RunBudgets or later.
// Numbers are billionths of a currency.
type RunCost struct {
	Budget    kind.Amount `cbor:"1,keyasint,omitempty"`
	Requested bool        `cbor:"2,keyasint,omitempty"` // Budget is from a sandbox.budget
	AtMax     bool        `cbor:"3,keyasint,omitempty"` // the template allows no larger budget
	Held      uint64      `cbor:"4,keyasint,omitempty"` // by open calls; counted only under a budget
	// Settled has one entry unless the tenant has price books in several currencies.
	Settled []Spent `cbor:"5,keyasint,omitempty"`
}

// Spent is the cost of a run's settled calls in one currency.
type Spent struct {
	Currency string `cbor:"1,keyasint"`
	Units    uint64 `cbor:"2,keyasint,omitempty"`
}

// CostOfRun returns a run's cost, or false if the ledger does not count it.
func CostOfRun(v ledger.View, claim uint64) (*RunCost, bool) {
	return read[RunCost](v, TableRunCost, indexKey(claim))
}

// Write returns the write that stores c.
func (c *RunCost) Write(claim uint64) ledger.Write {
	return ledger.Write{Table: TableRunCost, Key: indexKey(claim), Value: canon.MustMarshal(c)}
}

// Charged returns what settled calls have taken from the budget.
func (c *RunCost) Charged() uint64 {
	if c.Budget == "" {
		return 0
	}
	return c.Settled[0].Units // a run with a budget has no other currency
}

// Room returns the most that the next call can hold. limited is false if the run has no budget.
func (c *RunCost) Room() (room uint64, limited bool) {
	limit, _ := c.Budget.Split()
	return limit - min(limit, c.Charged()+c.Held), c.Budget != ""
}

// Move changes one call's hold from before to after, and adds to the settled cost.
func (c *RunCost) Move(currency string, before, after, cost uint64) {
	if c.Budget != "" {
		c.Held = c.Held - before + after
	}
	i := slices.IndexFunc(c.Settled, func(s Spent) bool { return s.Currency == currency })
	if i < 0 {
		i = len(c.Settled)
		c.Settled = append(c.Settled, Spent{Currency: currency})
	}
	c.Settled[i].Units = min(c.Settled[i].Units+cost, math.MaxInt64)
}

// settledText is SandboxRun.cost.
func (c *RunCost) settledText() string {
	if len(c.Settled) == 0 {
		return "0"
	}
	var amounts []string
	for _, s := range c.Settled {
		amounts = append(amounts, string(kind.NewAmount(s.Units, s.Currency)))
	}
	return strings.Join(amounts, " + ")
}

func newRunCost(budget kind.Amount, t *Template) *RunCost {
	if budget == "" {
		return new(RunCost)
	}
	_, currency := budget.Split()
	return &RunCost{Budget: budget, AtMax: budget == t.Budget.Max, Settled: []Spent{{Currency: currency}}}
}

// BudgetProblem says why a run of the template cannot have a budget, or returns "". The text is
// replicated state.
func (t *Template) BudgetProblem(budget kind.Amount) string {
	if budget.Within(t.Budget.Max) {
		return ""
	}
	return fmt.Sprintf("template %q allows a budget of at most %s, not %s; lower the budget, or ask a tenant admin to raise the template's max_budget",
		t.Body.Name, t.Budget.Max, budget)
}

// decideBudget accepts only the token that created the run, because the jobs of a workload share one
// agent. The program in the sandbox never has that token.
func decideBudget(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeBudgetBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	row, refused := openSession(v, b.Claim, func(r *claimRow) bool {
		if ev.Gateway != nil {
			return r.Session.Token == ev.Gateway.Token
		}
		return r.Session.Token == (nhi.Digest{}) && r.Agent == ev.Agent && r.Account == ev.Account
	})
	if row == nil {
		return refused
	}
	cost, counted := CostOfRun(v, b.Claim)
	template := &row.Session.Template
	switch problem := template.BudgetProblem(b.Budget); {
	case !counted:
		return refuse(verify.OutcomeInvalid, "only a run that was created at feature level 7 or later can have a budget")
	case cost.Requested || readRun(v, b.Claim).Counts.Calls > 0:
		return refuse(verify.OutcomeInvalid, "a run's budget can be set only once, before its first model call; start a new run")
	case problem != "":
		return refuse(verify.OutcomeInvalid, problem)
	}
	cost = newRunCost(b.Budget, template)
	cost.Requested = true
	return ledger.Decision{Writes: []ledger.Write{cost.Write(b.Claim)}}
}

func decideTemplateBudget(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeTemplateBudgetBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	if !isAdmin(v, ev) {
		return refuse(verify.OutcomeUnauthorized, hintAdmin)
	}
	t, ok := GetTemplate(v, b.Name)
	if !ok {
		return refuseNoTemplate(b.Name)
	}
	t.Budget = *b
	return ledger.Decision{Writes: []ledger.Write{{Table: TableTemplate, Key: []byte(b.Name), Value: canon.MustMarshal(t)}}}
}
