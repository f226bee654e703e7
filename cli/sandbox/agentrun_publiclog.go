package sandbox

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/sandbox/daemon/forge"
)

// maxEvent is above GitHub's limit for the payload of an event.
const maxEvent = 32 << 20

// hasPublicLog reports whether the command runs in a CI job whose log and artifacts outsiders may read.
// GitHub and GitLab show them to the repository's readers. No other system says who reads them, so the
// user does, with saidPrivate.
func hasPublicLog(getenv func(string) string, saidPrivate bool) bool {
	switch {
	case getenv("GITLAB_CI") == "true":
		return getenv("CI_PROJECT_VISIBILITY") != "private"
	case getenv("GITEA_ACTIONS") == "true": // it sets GitHub's variables too
		return !saidPrivate
	case getenv("GITHUB_ACTIONS") == "true":
		var event struct{ Repository *forge.Repository }
		text, err := boundedfile.Read(getenv("GITHUB_EVENT_PATH"), maxEvent)
		return err != nil || json.Unmarshal(text, &event) != nil || !event.Repository.IsPrivate()
	}
	isCI := getenv("CI") != "" && getenv("CI") != "false" || getenv("TF_BUILD") != ""
	return isCI && !saidPrivate
}

const privateLogHint = "outside GitHub and GitLab, pass --private-log if only your company reads this job's log"

// A publicLog is an output that gets only a run's ID, branch, pull request and exit code.
type publicLog struct {
	*cmdenv.Env
	run uint64 // 0 until the sandbox exists
}

// started tells a public log the run's ID.
func (r *agentRun) started(id uint64) {
	if r.public != nil {
		r.public.run = id
		r.public.Infof("creto: run %d", id)
		r.public.Infof("creto: outsiders may read this job's log, so it gets no output or details; see the run's page")
		r.public.Infof("creto: %s", privateLogHint)
	}
}

// runInPublic runs without any output, and then prints what the repository's readers may see.
func (r *agentRun) runInPublic(ctx context.Context, a *agentClient) error {
	env, out, errOut := r.env, r.env.Out, r.env.Err
	r.public = &publicLog{Env: &cmdenv.Env{Out: out, Err: errOut, Settings: env.Settings}}
	env.Out, env.Err, r.Command.Stdout, r.Command.Stderr = io.Discard, io.Discard, io.Discard, io.Discard
	err := r.run(ctx, a)
	env.Out, env.Err = out, errOut
	if r.public.run == 0 {
		return publicError(err, false, "the run was refused; the agent's timeline in the console has the cause")
	}
	branch, pull := r.outcome.Delivered.GetBranch(), r.outcome.Delivered.GetPullRequest()
	for _, line := range [][2]string{{"branch", branch}, {"pull request", pull}} {
		if line[1] != "" {
			env.Infof("creto: %s: %s", line[0], oneLine(line[1]))
		}
	}
	if work := r.outcome.Record.GetSavedWork(); work != nil {
		env.Infof("creto: work that is not pushed is saved until %s; its owner or starter can get it with: creto sandbox fetch %d",
			time.Unix(0, work.GetExpiresNs()).UTC().Format(time.DateOnly), r.public.run)
	}
	var printed error
	if r.result != nil {
		printed = env.PrintObject(resultView{Claim: r.result.Claim, ExitCode: r.result.ExitCode, Reason: r.result.Reason, Branch: branch, PullRequest: pull})
	}
	if err == nil {
		return printed
	}
	failure := cmdenv.Explain(publicError(err, r.outcome.ProgramStarted, fmt.Sprintf("run %d has failed; see its page", r.public.run)))
	if failure.Silent { // the code is the program's, and has none of Creto's meanings
		env.Infof("creto: %v", failure.Err)
	}
	return failure
}

// publicError replaces an error's text if it can have words of the program, a policy or an approver.
// Any other error is about the job's own settings, and no page has it.
func publicError(err error, programStarted bool, instead string) error {
	if err == nil {
		return nil
	}
	failure := cmdenv.Explain(explain(err))
	isDecision := slices.Contains([]int{exit.Refused, exit.Quota, exit.Approval}, failure.Code)
	if !programStarted && !isDecision {
		return failure
	}
	return &exit.Failure{Code: failure.Code, Err: fmt.Errorf("%s (exit code %d)", instead, failure.Code), Silent: failure.Silent}
}
