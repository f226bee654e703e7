package approvalapi

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"iter"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// A run's task is among its first taskRequests requests. Its agent's other runs can come in between.
const (
	taskRequests = 16
	taskScan     = 2000
	maxCommand   = 4 << 10 // bytes
)

// RunOf returns the run with whose token a request was made, or 0. The arguments prove nothing,
// because any agent can write them.
func (s *State) RunOf(request uint64) uint64 {
	leaf, ok := s.Leaf(request)
	if !ok {
		return 0
	}
	return sandbox.RunOfToken(s.View, leaf.Token)
}

// RunRequests yields the requests of a run that are among the first or the last limit requests that its
// agent made during the run. It ends with nil if there can be more.
func (s *State) RunRequests(run *sandbox.Info, newestFirst bool, limit int) iter.Seq[*oversight.Approval] {
	return func(yield func(*oversight.Approval) bool) {
		q := ledger.Query{Kind: kind.Request, Agent: run.Agent, FromIndex: run.Claim, NewestFirst: newestFirst, Limit: taskRequests}
		if run.Session.Ended != 0 {
			q.ToTime = run.Session.Ended + 1
		}
		for left := limit; left > 0; left -= q.Limit {
			page, err := s.snap.List(s.Tenant().Slot, q)
			if err != nil { // an unavailable archive must not hide the request or the run itself
				break
			}
			for _, e := range page.Events {
				if sandbox.RunOfToken(s.View, e.Leaf.Token) != run.Claim {
					continue
				}
				if a, ok := oversight.GetApproval(s.View, e.Index); ok && !yield(a) {
					return
				}
			}
			if q.Cursor = page.Next; q.Cursor == "" {
				return
			}
		}
		yield(nil)
	}
}

// DecodeArguments reads a request's masked arguments into v. It returns false if they were erased.
func (s *State) DecodeArguments(a *oversight.Approval, v any) bool {
	return json.Unmarshal(s.Arguments(a.ID, &a.Action), v) == nil
}

// RunTask returns a run's run.task, or else the last of its first commands that is not git. It returns
// nil if there is neither.
func (s *State) RunTask(run *sandbox.Info) (task *cretov1.RunTask) {
	seen := 0
	var repository string
	for a := range s.RunRequests(run, false, taskScan) {
		if seen++; a == nil || seen > taskRequests {
			break
		}
		var recorded runspec.Task
		var command runspec.Command
		switch a.Action.Operation {
		case sandboxkind.ActionTask:
			if !s.DecodeArguments(a, &recorded) {
				continue
			}
			task = &cretov1.RunTask{Command: cutCommand(recorded.Command), Repository: recorded.Repository}
			for _, source := range recorded.Sources {
				task.Sources = append(task.Sources, &cretov1.RunSource{Url: source.URL, Title: source.Title, Authors: source.MarkedAuthors()})
			}
			return task
		case sandboxkind.ActionCommand:
			if !s.DecodeArguments(a, &command) {
				continue
			}
			repository = cmp.Or(repository, command.Repository())
			if len(command.Argv) > 0 && command.Argv[0] != "git" {
				task = &cretov1.RunTask{Command: cutCommand(display.CommandLine(command.Argv)), Repository: repository}
			}
		}
	}
	return task
}

func cutCommand(text string) string {
	if len(text) <= maxCommand {
		return text
	}
	return strings.ToValidUTF8(text[:maxCommand], "") + "…"
}

// AddRun sets the run of a request, with its task and deadline, if it has one.
func (s *State) AddRun(d *cretov1.ApprovalDetail, a *oversight.Approval) {
	if d.SandboxRun = s.RunOf(a.ID); d.SandboxRun == 0 {
		return
	}
	d.RunDeadlineNs = int64(s.RunDeadline(a))
	if run, ok := sandbox.Get(s.View, d.SandboxRun); ok {
		d.RunTask = s.RunTask(run)
	}
}

// RunApprovals yields the first requests of a run that needed approval, oldest first.
func (s *State) RunApprovals(run *sandbox.Info) iter.Seq[*oversight.Approval] {
	const maxRequests = 5000
	return func(yield func(*oversight.Approval) bool) {
		var requests []uint64 // the index has no allowed actions
		from := binary.BigEndian.AppendUint64(slices.Clone(run.Agent[:]), run.Claim)
		s.Scan(oversight.TableByAgent, run.Agent[:], from, false, func(key, _ []byte) bool {
			requests = append(requests, binary.BigEndian.Uint64(key[len(run.Agent):]))
			return len(requests) < maxRequests
		})
		for _, id := range requests {
			a, ok := oversight.GetApproval(s.View, id)
			switch {
			case !ok:
			case run.Session.Ended != 0 && a.Created > run.Session.Ended:
				return
			case s.RunOf(id) == run.Claim && !yield(a):
				return
			}
		}
	}
}

// AskedInRun reports whether a request of a run needed approval and involves a person.
func (s *State) AskedInRun(run *sandbox.Info, person nhi.ID) bool {
	for a := range s.RunApprovals(run) {
		if a.Involves(person) {
			return true
		}
	}
	return false
}

// TaskFacts describes a run's task: the issue and the pull request, if it has them, and the command.
func TaskFacts(task *cretov1.RunTask) (facts []display.Fact) {
	for _, source := range task.GetSources() {
		facts = append(facts, display.NewFact("Task", source.GetTitle(), source.GetUrl()))
		if len(source.GetAuthors()) > 0 {
			facts = append(facts, display.NewFact("Written by", strings.Join(source.GetAuthors(), ", "), ""))
		}
	}
	if task.GetCommand() != "" {
		facts = append(facts, display.NewFact("Command", task.GetCommand(), ""))
	}
	return facts
}

// TaskTitle returns one short line about a task, with the markers of display.Line.
func TaskTitle(task *cretov1.RunTask) string {
	const maxTitle = 100 // bytes
	if sources := task.GetSources(); len(sources) > 0 {
		return display.Excerpt(sources[0].GetTitle(), maxTitle)
	}
	return display.Excerpt(task.GetCommand(), maxTitle)
}
