// Package runapi lets people find and stop runs. It serves RunService and the console.
package runapi

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	approvalkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/mergerule"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// How many of its agent's requests are searched for a run's result, in a list and for one run.
const (
	listScan = 400
	runScan  = 10_000
)

// Viewer is who reads or stops runs.
type Viewer struct {
	Person nhi.ID // zero if the caller is not a person
	Login  bool   // the caller has the person's login, which their agent can also use

	// The agent role covers the runs of Agent. If Account is set, it covers only those at that account.
	Agent, Account nhi.ID

	Token *registry.Token // the caller's agent or service token, or nil

	All      bool // a role permits reading every sandbox
	Requests bool // a role permits reading every request
}

// reader reads runs from one state.
type reader struct {
	*approvalapi.State
	Viewer
	owners map[nhi.LinkID]nhi.ID
	calls  OpenCalls
}

func newReader(state *approvalapi.State, v Viewer) *reader {
	return &reader{state, v, make(map[nhi.LinkID]nhi.ID), OpenCalls{View: state.View, Now: state.Info.GetTimeNs()}}
}

func isRun(i *sandbox.Info) bool { return i.Session != nil && i.Session.Run }

// owns reports whether a run is the viewer's own, or that of a CI job that they started.
func (r *reader) owns(run *sandbox.Info) bool {
	if run.Agent == r.Agent && (r.Account.IsZero() || run.Account == r.Account) {
		return true
	}
	if r.Person.IsZero() {
		return false
	}
	if _, known := r.owners[run.Link]; !known {
		r.owners[run.Link] = sandbox.OwnerOf(r.View, run.Link)
	}
	return r.owners[run.Link] == r.Person || slices.Contains(sandbox.Starters(r.View, run.Claim), r.Person)
}

// isInvolved is owns, or one of the run's requests asks the viewer. A login cannot read such requests.
func (r *reader) isInvolved(run *sandbox.Info) bool {
	return r.owns(run) || !r.Person.IsZero() && !r.Login && r.AskedInRun(run, r.Person)
}

// Opens reports whether a viewer can read a run.
func Opens(state *approvalapi.State, v Viewer, claim uint64) bool {
	run, ok := sandbox.Get(state.View, claim)
	return ok && isRun(run) && (v.All || newReader(state, v).isInvolved(run))
}

func (r *reader) stopBody(claim uint64) *kind.StopBody {
	return &kind.StopBody{Claim: claim, Human: r.Person, Login: r.Login}
}

// describe returns a run. texts adds what people and agents wrote.
func (r *reader) describe(run *sandbox.Info, texts bool, scan int) (*cretov1.Run, error) {
	box, err := sandbox.Describe(r.Log(), r.Tenant(), run, false)
	if err != nil {
		return nil, err
	}
	r.calls.Describe(box)
	p := &cretov1.Run{Sandbox: box, State: stateOf(run)}
	p.Stoppable = run.Session.End == "" && sandbox.MayStop(r.View, r.stopBody(run.Claim))
	r.addApprovals(p, run, texts)
	if texts {
		box.Reason = run.Reason
		p.AgentName = r.Name(run.Agent)
		p.Task = r.RunTask(run)
		r.addResult(p, run, scan)
		for _, person := range sandbox.Starters(r.View, run.Claim) {
			p.Starters = append(p.Starters, r.Name(person))
		}
		if person := run.Session.StoppedBy; !person.IsZero() {
			p.StoppedBy = r.Name(person)
		}
	}
	return p, nil
}

// addApprovals says whether a run waits for a decision. names adds who has approved its requests.
func (r *reader) addApprovals(p *cretov1.Run, run *sandbox.Info, names bool) {
	var approvers []nhi.ID
	for a := range r.RunApprovals(run) {
		if a.State == approvalkind.StatePending && p.State == "running" {
			p.Waiting = true
		}
		for _, v := range a.Votes {
			approves := v.Choice == approvalkind.Approve || v.Choice == approvalkind.BreakGlass
			if names && approves && v.Counted && v.Withdrawn == 0 && !slices.Contains(approvers, v.Human) {
				approvers = append(approvers, v.Human)
				p.Approvers = append(p.Approvers, r.Name(v.Human))
			}
		}
	}
}

// mergeWarning says that a run's starter can merge its pull request alone, or that this is unknown. A
// run's task is among its first requests, and its pull request among the last.
func (r *reader) mergeWarning(p *cretov1.Run, run *sandbox.Info) string {
	const maxRequests = 200
	var latest mergerule.Latest
	for _, newestFirst := range []bool{false, true} {
		seen := 0
		for a := range r.RunRequests(run, newestFirst, runScan) {
			if seen++; a == nil || seen > maxRequests {
				break
			}
			operation := a.Action.Operation
			if operation == kind.ActionTask || operation == kind.ActionPullRequest {
				latest.Add(a.ID, operation, r.Arguments(a.ID, &a.Action))
			}
		}
	}
	if p.PullRequest != "" {
		latest.AddUnrecorded()
	}
	return latest.Warning()
}

func stateOf(run *sandbox.Info) string {
	switch session := run.Session; {
	case run.State.Done() && !session.StoppedBy.IsZero():
		return "stopped"
	case run.State == sandbox.Finished && run.Reason != "" && run.Reason != runspec.ExitMessage(0):
		return "failed"
	case run.State.Done():
		return run.State.String()
	case session.End != "":
		return "stopping"
	case run.State == sandbox.Waiting:
		return "queued"
	case session.Receipt == 0:
		return "starting"
	}
	return "running"
}

// addResult adds a run's run.result, and the branches of its executed pushes if that names none.
func (r *reader) addResult(p *cretov1.Run, run *sandbox.Info, scan int) {
	seen := make(map[string]bool) // a branch's last push decides whether it exists
	for a := range r.RunRequests(run, true, scan) {
		var result runspec.Result
		var push runspec.Push
		switch {
		case a == nil:
			p.Partial = true
		case a.Action.Operation == kind.ActionResult && r.DecodeArguments(a, &result):
			p.PullRequest = result.PullRequest
			p.Undelivered = result.Undelivered
			if result.Branch != "" {
				p.Branches = []string{result.Branch}
				return
			}
		case a.Action.Operation == kind.ActionPush && a.State == approvalkind.StateExecuted && r.DecodeArguments(a, &push):
			for _, u := range push.Updates {
				name, isBranch := strings.CutPrefix(u.Ref, "refs/heads/")
				if isBranch && !seen[u.Ref] && strings.Trim(u.New, "0") != "" {
					p.Branches = append(p.Branches, name)
				}
				seen[u.Ref] = true
			}
		}
	}
	slices.Sort(p.Branches)
}
