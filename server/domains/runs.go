package domains

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight"
	approval "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/sandbox"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/sandboxtoken"
)

// withRuns makes the ledger count what a run's tokens start.
func withRuns(kinds []ledger.Kind) []ledger.Kind {
	counted := map[string]sandboxkind.RunCounts{
		meterkind.CallReserve: {Calls: 1},
		approval.Request:      {Requests: 1},
		approval.Claim:        {Claims: 1},
	}
	for i := range kinds {
		k := &kinds[i]
		switch k.Name {
		case meterkind.CallReserve, meterkind.CallSettle, meterkind.CallResolve:
			k.Handler = runBudget{k.Handler}
		}
		if one, ok := counted[k.Name]; ok {
			k.Handler = runCounter{k.Handler, one}
		}
		switch k.Name {
		case approval.Request, approval.Claim, approval.Report, approval.Cancel:
			k.OtherAction = permittedToRun
		}
	}
	return kinds
}

// permittedToRun lets the right to create a sandbox cover the recording of a run's actions. That
// right already allows any command there. The token for model calls lacks the approval kinds, and
// has no sandbox.create either.
func permittedToRun(v ledger.View, ev *nhi.Event) string {
	if !inRun(v, ev) {
		return ""
	}
	return sandboxkind.Create
}

func inRun(v ledger.View, ev *nhi.Event) bool { return sandbox.RunOfEvent(v, ev) != 0 }

// isSandboxOperation reports whether an operation takes effect only in or through a sandbox.
func isSandboxOperation(v ledger.View, operation string) bool {
	switch operation {
	case sandboxkind.ActionTask, sandboxkind.ActionPullRequest, sandboxkind.ActionResult:
		return v.Active() >= level.RunDelivery
	}
	return operation == sandboxkind.ActionCommand || operation == sandboxkind.ActionPush ||
		strings.HasPrefix(operation, "tool.") || authz.IsSandboxAction(operation)
}

// runCounter is a handler whose accepted events count for the run that made them.
type runCounter struct {
	ledger.Handler
	one sandboxkind.RunCounts
}

func (h runCounter) Tables() []ledger.Table {
	return append(slices.Clone(h.Handler.Tables()), sandbox.TableRun)
}

func (h runCounter) Restored(v ledger.View, r ledger.Restore) ledger.Decision {
	return passRestore(h.Handler, v, r)
}

// passRestore passes a restore on to a wrapped handler. Embedding hides its optional methods.
func passRestore(wrapped ledger.Handler, v ledger.View, r ledger.Restore) ledger.Decision {
	restorer, ok := wrapped.(ledger.Restorer)
	if !ok {
		return ledger.Decision{}
	}
	return restorer.Restored(v, r)
}

func (h runCounter) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	if v.Active() >= level.Runs && ev.Token != nil && slices.Contains(ev.Token.Actions, sandboxkind.ActionsMark) && !aboutSandbox(v, ev) {
		return ledger.Decision{Outcome: verify.OutcomeUnauthorized}
	}
	run := sandbox.RunOfEvent(v, ev.Event)
	if run == 0 {
		return h.Handler.Decide(v, ev, at)
	}
	count, open := sandbox.CountInRun(v, run, h.one)
	if !open {
		return ledger.Decision{Outcome: verify.OutcomeExpired}
	}
	if isSpare(ev) { // each counted reservation must be a call
		return ledger.Decision{Outcome: verify.OutcomeUnauthorized}
	}
	d := h.Handler.Decide(v, ev, at)
	if d.Outcome.Accepted() {
		d.Writes = append(d.Writes, count)
	}
	return d
}

func isSpare(ev *ledger.Event) bool {
	if ev.Kind != meterkind.CallReserve {
		return false
	}
	b, err := meterkind.DecodeCallReserveBody(ev.Body)
	return err == nil && b.Spare != 0
}

// aboutSandbox reports whether a request or claim is one that a sandbox node has a reason to make.
func aboutSandbox(v ledger.View, ev *ledger.Event) bool {
	allowed := func(operation string) bool {
		return isSandboxOperation(v, operation) || sandboxtoken.AllowsTool(v, ev.Token, operation)
	}
	if ev.Kind == approval.Request {
		b, err := approval.DecodeRequestBody(ev.Body)
		return err == nil && allowed(b.Action.Operation) && len(b.Reserve) == 0
	}
	b, err := approval.DecodeClaimBody(ev.Body)
	if err != nil {
		return false
	}
	request, ok := oversight.GetApproval(v, b.Request)
	return ok && allowed(request.Action.Operation)
}
