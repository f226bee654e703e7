package sandbox

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	hintNewSandbox = "try again with a new sandbox; unless this one was a run, its files are lost"
	hintNodeLog    = "`creto sandbox template list` shows the nodes' problems; on a node, run `creto sandbox doctor`"
)

// reasonHints say what to do about each error.
var reasonHints = map[creto.SandboxReason]string{
	creto.ErrNoTemplate:           "`creto sandbox template list` shows the templates, and `creto sandbox template set` adds one",
	creto.ErrNoCapacity:           "kill other sandboxes or try again; `creto sandbox template list` shows whether a node serves the template",
	creto.ErrIsolationUnavailable: "add a node with that isolation, or ask for less with --isolation and in the template",
	creto.ErrStartFailed:          hintNodeLog,
	creto.ErrSandboxDenied:        "the agent's scope and the tenant's policies must allow the action; see `creto agent show`, or ask an administrator or approver, who can run `creto policy explain`",
	creto.ErrSandboxQuota:         "`creto budget get` and `creto quota get` show the limits; an administrator can lift one with `creto budget raise` or `creto quota raise`",
	creto.ErrNoSandbox:            "pass the --agent that created it; `creto sandbox list` shows the sandboxes, and `creto sandbox runs` your runs",
	creto.ErrSandboxKilled:        hintNewSandbox,
	creto.ErrSandboxTimeout:       "create the sandbox with a longer --timeout (--wall for run), or use `creto sandbox extend` before it ends",
	creto.ErrSandboxIdle:          "create the sandbox with a longer --idle-timeout",
	creto.ErrSandboxRevoked:       "the agent was revoked, its delegation ended, the identity provider refused one of its owner's logins or a kill switch is set; see `creto agent show`, or ask an administrator or approver, who can run `creto kill-switch list`",
	creto.ErrSandboxCrashed:       hintNewSandbox + "; the node's log has the cause",
	creto.ErrMemoryLimit:          "raise --memory, here or with `creto sandbox template set`; files count toward the limit",
	creto.ErrNodeStopped:          hintNewSandbox,
	creto.ErrNodeLost:             hintNewSandbox,
	creto.ErrCommandTimeout:       "raise --timeout",
	creto.ErrOutputLimit:          "omit -o to stream the output, or write it to a file and download that",
	creto.ErrProcessLimit:         "end other commands, or raise --processes with `creto sandbox template set`",
	creto.ErrDiskLimit:            "delete files, or raise --disk with `creto sandbox template set`",
	creto.ErrNoProgram:            "the program must be in the image's PATH; for shell syntax, run sh -c '...'",
	creto.ErrNoProcess:            "`creto sandbox ps` lists the commands",
	creto.ErrNoFile:               "paths are relative to the working directory; `creto sandbox ls` lists a directory",
	creto.ErrReadOnly:             "write below /home/sandbox or /tmp",
	creto.ErrFile:                 "check the path; pass --recursive to copy a directory, and end the path with / to upload into one",
}

// startHints replace the hint of ErrStartFailed. A sandbox node reports the cause only as text.
var startHints = []struct{ message, hint string }{
	{kind.ActionSecret, "a policy must permit secret.use on the secret for this agent; ask an administrator or approver, who can run `creto policy explain`"},
	{"the node has no secret", "check the name in --secret"},
	{runspec.NoGateway, "start a development cluster with `creto dev --sandbox --upstream URL --prices FILE`"},
}

// hintFor returns the hint for e, which err wraps.
func hintFor(e *creto.SandboxError, err error) string {
	switch e.Reason {
	case creto.ErrSandboxDenied, creto.ErrNoCapacity: // the server knows which of their causes applies
		return cmp.Or(refusal.HintOf(err), reasonHints[e.Reason])
	case creto.ErrFile:
		if !strings.Contains(e.Message, "not a regular file") {
			return "the sandbox is still running; fix the cause and try again"
		}
	case creto.ErrStartFailed:
		for _, h := range startHints {
			if strings.Contains(e.Message, h.message) {
				return h.hint
			}
		}
	}
	return reasonHints[e.Reason]
}

// explainCreate replaces the server's advice to renew an agent, which a login cannot follow.
func explainCreate(err error, login bool) error {
	if !login || !errors.Is(err, creto.ErrSandboxDenied) || !strings.Contains(err.Error(), "the token does not allow") {
		return err
	}
	const hint = "run `creto login` again; if that does not help, ask an operator to add the template to your team's `sandboxes` in the set-up file"
	return &exit.Failure{Code: exit.Refused, Err: errors.New("your login does not allow sandbox.create (denied)"), Hints: []string{hint}}
}

// explainEndedLogin is explain for a command whose login was refused while it ran. The server sees only
// the effects: a revoked delegation, an expired token or a caller that is gone.
func explainEndedLogin(infof func(string, ...any), err, refusal error) error {
	if errors.Is(err, creto.ErrSandboxRevoked) {
		err = fmt.Errorf("the sandbox was stopped because your login ended: %v (%s)", refusal, string(creto.ErrSandboxRevoked))
		return &exit.Failure{Code: exit.Refused, Err: err}
	}
	infof("creto: your login ended while this command ran: %v", refusal)
	return explain(err)
}

// explain adds the exit code and the hint to an error that has a reason.
func explain(err error) error {
	e, ok := errors.AsType[*creto.SandboxError](err)
	if !ok || reasonHints[e.Reason] == "" {
		return err
	}
	code := exit.Refused
	switch e.Reason {
	case creto.ErrNoTemplate, creto.ErrNoSandbox, creto.ErrNoProgram, creto.ErrNoProcess, creto.ErrNoFile:
		code = exit.NotFound
	case creto.ErrSandboxQuota:
		code = exit.Quota
	case creto.ErrNoCapacity:
		code = exit.Unavailable
	}
	// The message can come from the sandbox, which must not add lines that look like creto's.
	text := strings.Join(strings.Fields(err.Error()), " ")
	return &exit.Failure{Code: code, Err: errors.New(text), Hints: []string{hintFor(e, err)}}
}
