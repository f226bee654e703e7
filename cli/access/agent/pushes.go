package agent

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/launch"
	"github.com/creto-systems/creto/oversight/githook"
	"github.com/creto-systems/creto/oversight/hook"
	"github.com/creto-systems/creto/oversight/toolcheck"
)

// lastPushesTimeout limits the reports about the pushes of a run that has ended.
const lastPushesTimeout = 30 * time.Second

// installGitHook makes git check the program's pushes, and returns their session. Without one, the
// program's own hook records a gap.
func installGitHook(ctx context.Context, env *cmdenv.Env, command *launch.Command, client, self string) githook.Session {
	cache, err := os.UserCacheDir()
	stateDir := filepath.Join(cache, hook.CacheSubdir)
	agent := fmt.Sprintf("%q %q", command.Env["CRETO_TENANT"], command.Env["CRETO_TOKEN"]) // a login has no fixed token
	var run *githook.Run
	if err == nil {
		run, err = command.InstallGitHook(client, self, stateDir, agent)
	}
	if err != nil {
		env.Infof("warning: cannot install git's hook, so the ledger will record that this session's pushes are not observed: %v", err)
		return ""
	}
	for _, abandoned := range githook.AbandonedRuns(stateDir, agent) {
		endRun(ctx, env, abandoned, stateDir)
	}
	command.OnEnd = func() { endRun(context.WithoutCancel(ctx), env, run, stateDir) }
	return run.Session
}

// endRun records the pushes that have ended after a run's last tool call, or were interrupted with it.
func endRun(ctx context.Context, env *cmdenv.Env, run *githook.Run, stateDir string) {
	ctx, cancel := context.WithTimeout(ctx, lastPushesTimeout)
	defer cancel()
	h := &hook.Hook{Client: hook.Client(run.Client), StateDir: stateDir, Connect: func(ctx context.Context) (*toolcheck.Checker, error) {
		cluster, tenant, err := env.DialAsAgent(ctx)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = cluster.Close() }) // the reports are committed
		return &toolcheck.Checker{Cluster: cluster, Tenant: tenant, StateDir: stateDir, Timeout: env.Settings.Timeout}, nil
	}}
	stopErr := run.Session.StopPushes(stateDir)
	if stopErr != nil { // the trace stays for the agent's next run
		env.Infof("warning: cannot stop the pushes of the processes that outlive this run: %v", stopErr)
	}
	err := h.RecordPushes(ctx, run.Session, true)
	if err != nil {
		env.Infof("warning: the ledger lacks a push, and the agent's next `creto run` will try again: %v", err)
	}
	run.End(err == nil && stopErr == nil)
}
