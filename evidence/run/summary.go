package run

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/evidence/sandbox"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Summary is what verified evidence says about a run. Its JSON form is stable. Amounts are exact
// decimals, and counts are strings.
type Summary struct {
	ID    uint64            `json:"id,string"`
	Names map[string]string `json:"unverified_names,omitempty"` // by ID
	Activity
	ModelCalls []*modelcall.Summary `json:"model_calls"`
	Sandbox    *sandbox.Summary     `json:"sandbox"`
	Budget     *Budget              `json:"budget,omitempty"` // nil if the run had none
	// MergeWarning says that the run's starter can merge its pull request alone, or that this is unknown.
	MergeWarning string `json:"merge_warning,omitempty"`
	// Restored means that the record can be incomplete, because the ledger was restored during the run.
	Restored bool `json:"restored,omitempty"`
}

// Activity is what a run's leaves say. Lists are in the log's order.
type Activity struct {
	Commands        []*Action `json:"commands"`
	Pushes          []*Action `json:"pushes"`
	ToolCalls       []*Action `json:"tool_calls"`
	OtherActions    []*Action `json:"other_actions"`
	Denials         []Denial  `json:"denials"` // refusals, then people's denials; without egress
	OmittedRefusals uint64    `json:"omitted_refusals,string,omitempty"`

	// Cost is that of the model calls, by currency. It excludes the sandbox's usage.
	Cost   map[string]Cost `json:"cost"`
	Models map[string]int  `json:"-"` // the number of calls of each
}

// Cost separates what was charged from what may still be.
type Cost struct {
	Settled   string `json:"settled"`
	OpenCalls int    `json:"open_calls,string"`
	Held      string `json:"held"` // for the open calls
}

func (r *record) activity() Activity {
	s := Activity{
		Commands: []*Action{}, Pushes: []*Action{}, ToolCalls: []*Action{}, OtherActions: []*Action{},
		Denials: append([]Denial{}, r.denials...), Cost: map[string]Cost{}, Models: map[string]int{},
	}
	for _, id := range slices.Sorted(maps.Keys(r.actions)) {
		a := r.actions[id]
		switch {
		case a.Operation == kind.ActionCommand:
			s.Commands = append(s.Commands, a)
		case a.Operation == kind.ActionPush:
			s.Pushes = append(s.Pushes, a)
		case strings.HasPrefix(a.Operation, "tool."):
			s.ToolCalls = append(s.ToolCalls, a)
		default:
			s.OtherActions = append(s.OtherActions, a)
		}
		if a.Decision == Denied {
			s.Denials = append(s.Denials, Denial{id, a.Operation, a.Subject(), a.Arguments, a.DecisionText()})
		}
	}
	settled, held := map[string]price.Decimal{}, map[string]price.Decimal{}
	for _, c := range r.calls {
		currency := c.held.Currency
		open := s.Cost[currency].OpenCalls
		if c.open() {
			held[currency] = held[currency].Add(money.Amount(c.held.MaxCost))
			open++
		} else {
			settled[currency] = settled[currency].Add(money.Amount(c.usage.Cost))
		}
		s.Cost[currency] = Cost{settled[currency].String(), open, held[currency].String()}
		s.Models[c.held.Model]++
	}
	return s
}

func formatTime(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339Nano) }
