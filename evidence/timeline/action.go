package timeline

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/gateway/retryid"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/display"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// countWindow is how long after a tool call's start its gate can record the usage.
const countWindow = 2 * time.Minute

// action is an event and the later events that record its outcome.
type action struct {
	*event
	end    *event // a call's final settlement, or the usage of a tool call
	claim  *event
	report *event
	sent   int64 // when a call used its spare

	call      *cretov1.OpenCall
	approval  *cretov1.Approval
	sandbox   *cretov1.Sandbox
	arguments []byte
	withheld  string           // why there are no arguments
	omitted   int              // size of arguments that were too large to read
	summary   *display.Summary // replaces arguments, rules and memory once they are read

	rules       []display.Rule // that matched a request; they and its memory can declare units
	memory      []string
	names       map[string]string // by ID, of the identities that a request mentions
	accountName string            // of a request's resource
}

// throughGate reports whether an MCP gate made the request, and so counts the call. Hooks, which
// count nothing, name the call's ID.
func (a *action) throughGate() bool {
	return a.request != nil && a.accepted() && strings.HasPrefix(a.request.Action.Operation, "mcp.") && a.request.Call == nhi.Digest{}
}

// start is a tool call that has begun and whose usage has not been seen.
type start struct {
	*event          // the request or the claim
	request uint64  // index
	action  *action // nil if the request is not among the events
}

// withoutRetried removes the reservations that a budget refused and the gateway then tried again, so
// that a model call has one row.
func withoutRetried(events []*event) []*event {
	type attempt struct {
		agent nhi.ID
		id    [16]byte
	}
	attempts := make(map[attempt]bool)
	for _, e := range events {
		if e.Kind == meter.CallReserve && e.Assurance == verify.AssuranceGateway {
			attempts[attempt{e.Agent, e.ID}] = true
		}
	}
	return slices.DeleteFunc(events, func(e *event) bool {
		overBudget := e.Outcome.Code == verify.OutcomeQuotaExhausted || e.Outcome.Code == verify.OutcomeLimit
		return overBudget && e.Kind == meter.CallReserve && attempts[attempt{e.Agent, retryid.Next(e.ID)}]
	})
}

// merge groups events into actions, in log order. The events can repeat and be in any order.
func merge(events []*event) (actions []*action) {
	slices.SortFunc(events, func(a, b *event) int { return cmp.Compare(a.Index, b.Index) })
	events = slices.CompactFunc(slices.Clone(events), func(a, b *event) bool { return a.Index == b.Index })
	events = withoutRetried(events)
	byIndex := make(map[uint64]*action)
	var started []start
	for _, e := range events {
		started = slices.DeleteFunc(started, func(s start) bool { return time.Duration(e.Time-s.Time) > countWindow })
		if i := countedStart(started, e); i >= 0 {
			if a := started[i].action; a != nil {
				a.end = e
			}
			started = slices.Delete(started, i, i+1)
			continue
		}
		if !e.continues() {
			a := &action{event: e}
			actions, byIndex[e.Index] = append(actions, a), a
			if opened := e.opened(); a.throughGate() && opened != nil && (opened.Request == 0 || opened.Claimed != nil) {
				started = append(started, start{e, e.Index, a})
			}
			continue
		}
		switch a := byIndex[e.about]; {
		case e.settle != nil:
			if call := byIndex[e.settle.Call]; call != nil && e.accepted() {
				call.sent = max(call.sent, min(e.settle.Sent, e.Time)) // the gateway's clock may be ahead
				if !e.settle.Unresolved {
					call.end = e
				}
			}
		case e.about == 0:
		case e.Kind == oversight.Report:
			started = slices.DeleteFunc(started, func(s start) bool { return s.request == e.about })
			if a != nil {
				a.report = e
			}
		case a == nil:
			started = append(started, start{e, e.about, nil})
		case a.throughGate():
			a.claim, started = e, append(started, start{e, e.about, a})
		}
	}
	return actions
}

// countedStart returns the position of the tool call that a usage event counts, or -1. The event
// does not name its request, so it belongs to the agent's oldest uncounted call of that tool.
func countedStart(started []start, e *event) int {
	operation := e.countedOperation()
	if operation == "" {
		return -1
	}
	i := slices.IndexFunc(started, func(s start) bool {
		return s.Agent == e.Agent && s.action != nil && s.action.request.Action.Operation == operation
	})
	if i < 0 {
		i = slices.IndexFunc(started, func(s start) bool { return s.Agent == e.Agent && s.action == nil })
	}
	return i
}
