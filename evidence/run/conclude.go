package run

import (
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/evidence/modelcall"
)

const restoredText = "the ledger was restored during the run, and can have lost some of its calls and actions"

// conclude states what the evidence does and does not prove.
func (v *verifier) conclude() {
	r := v.report
	r.Statement = append([]string{
		"the run has ended, and the file has every model call, request and claim that the ledger accepted with its tokens",
		"if the sandbox node is honest, no accepted model call, command from the client, push or reported tool call is missing",
	}, aboutSandbox(v.sandbox.Statement)...)
	r.NotProved = []string{
		"that the program reported every tool call, or ran it as reported: the hook's client is inside the sandbox",
		"that every denial and refusal is listed: the closing leaf does not count them",
		"what other egress carried, including changes to a repository through an API",
		"that providers counted these tokens, or the content of prompts and replies: usage is the gateway's statement",
		"which rules allowed an action: the signers of the checkpoints vouch for each decision",
	}
	if v.end.Restored {
		r.Statement = aboutSandbox(v.sandbox.Statement)
		r.NotProved = slices.Insert(r.NotProved, 0, "that the record is complete: "+restoredText)
	}
	doesNotProve := func(n int, text string) {
		if n > 0 {
			r.NotProved = append(r.NotProved, fmt.Sprintf(text, n))
		}
	}
	doesNotProve(count(v.summary.ModelCalls, func(c *modelcall.Summary) bool { return c.Cost == "" }),
		"the cost of open calls (%d): each costs at most its hold, unless that was an estimate or the provider exceeded it")
	doesNotProve(count(v.summary.ModelCalls, func(c *modelcall.Summary) bool { return c.Status == modelcall.Resolved }),
		"the usage of resolved calls (%d): an admin or billing clerk stated it")
	doesNotProve(v.countActions(func(a *Action) bool { return a.Outcome == Unknown }),
		"the outcome of actions without a report (%d): they may have happened")
	doesNotProve(v.countActions(func(a *Action) bool { return a.Arguments == nil && a.Masked == nil }),
		"what actions with absent arguments (%d) did, or whether the arguments were erased or left out")
	doesNotProve(v.countActions(func(a *Action) bool { return a.Masked != nil }),
		"what actions with masked arguments (%d) did: the file withholds the originals, and anyone who holds it could change a copy")
	doesNotProve(v.countActions(func(a *Action) bool { return a.Decision != Allowed && a.Approval == nil }),
		"who decided the requests without votes (%d): a download with the owner's login or by an auditor has them")
	doesNotProve(v.countActions(hasVotes), "the voters' identity beyond each vote's assurance (requests: %d): see `creto approval evidence`")
	r.NotProved = append(r.NotProved, aboutSandbox(v.sandbox.NotProved)...)
}

func hasVotes(a *Action) bool { return a.Approval != nil && len(a.Approval.Votes) > 0 }

func aboutSandbox(statements []string) (labeled []string) {
	for _, s := range statements {
		labeled = append(labeled, "(sandbox) "+s)
	}
	return labeled
}

func (v *verifier) countActions(match func(*Action) bool) int {
	return count(slices.Collect(maps.Values(v.record.actions)), match)
}

func count[T any](list []T, match func(T) bool) (n int) {
	for _, item := range list {
		if match(item) {
			n++
		}
	}
	return n
}
