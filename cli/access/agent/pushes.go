package agent

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/launch"
	"github.com/creto-systems/creto/oversight/githook"
	"github.com/creto-systems/creto/oversight/hook"
	"github.com/creto-systems/creto/oversight/toolcheck"
)

// lastPushesTimeout limits the reports about pushes after a program has ended.
const lastPushesTimeout = 30 * time.Second

// installGitHook makes git check the program's pushes, and returns their session. Without one, the
// program's own hook records a gap.
func installGitHook(ctx context.Context, env *cmdenv.Env, command *launch.Command, client, self string) githook.Session {
	cache, err := os.UserCacheDir()
	stateDir := filepath.Join(cache, hook.CacheSubdir)
	var session githook.Session
	if err == nil {
		session, err = command.InstallGitHook(client, self, stateDir)
	}
	if err != nil {
		env.Infof("warning: cannot install git's hook, so the ledger will record that this session's pushes are not observed: %v", err)
		return ""
	}
	// A push can end after the last tool call, or be interrupted with it.
	command.OnEnd = func(client string) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastPushesTimeout)
		defer cancel()
		h := &hook.Hook{Client: hook.Client(client), Connect: func(ctx context.Context) (*toolcheck.Checker, error) {
			cluster, tenant, err := env.DialAsAgent(ctx)
			if err != nil {
				return nil, err
			}
			context.AfterFunc(ctx, func() { _ = cluster.Close() }) // the reports are committed
			return &toolcheck.Checker{Cluster: cluster, Tenant: tenant, StateDir: stateDir, Timeout: env.Settings.Timeout}, nil
		}}
		if err := h.RecordPushes(ctx, session, true); err != nil {
			env.Infof("warning: the ledger lacks a push of this session, so tell your administrator: %v", err)
		}
	}
	return session
}
