package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/devcluster"
	"github.com/creto-systems/creto/cli/exit"
)

// entryVariable tells the process that "creto dev --detach" starts which registry entry is its own.
const entryVariable = "CRETO_DEV_ENTRY"

// detach runs the same command line in a background process, and returns when its cluster is ready.
func detach(ctx context.Context, env *cmdenv.Env, sample bool) error {
	begun := time.Now()
	entry, err := newDevEntry(env)
	if err != nil {
		return exit.LocalError(fmt.Errorf("--detach needs a directory for the cluster's record and log: %w", err),
			"set XDG_STATE_HOME to a directory that only you can write to, or omit --detach")
	}
	cmd, err := startDetached(env, entry)
	if err != nil {
		entry.Remove()
		return exit.LocalError(fmt.Errorf("start the background process: %w", err))
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	abort := func(cause error) error {
		if entry.RequestStop() != nil {
			_ = cmd.Process.Kill() // fails only if it has exited
		}
		<-exited
		entry.Remove()
		return cause
	}
	for {
		select {
		case <-ctx.Done():
			return abort(ctx.Err())
		case err := <-exited:
			copyLog(env, entry)
			entry.Remove()
			if code := cmd.ProcessState.ExitCode(); code > 0 { // it has printed its error
				return &exit.Failure{Code: code, Err: err, Silent: true}
			}
			return exit.LocalError(fmt.Errorf("the cluster ended before it was ready: %w", cmp.Or(err, errors.New("it was stopped"))))
		case <-time.After(20 * time.Millisecond):
		}
		cluster, err := entry.Cluster()
		if err != nil {
			return abort(exit.LocalError(err))
		}
		if cluster != nil {
			copyLog(env, entry)
			if err := welcome(env, &cluster.Record, time.Since(begun), sample); err != nil {
				return abort(err)
			}
			return nil
		}
	}
}

func startDetached(env *cmdenv.Env, entry devcluster.Entry) (*exec.Cmd, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	log, err := os.OpenFile(entry.LogFile(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.Command(program, env.Args...) //nolint:gosec // our own program
	cmd.Env = append(env.Environ(), entryVariable+"="+entry.Name())
	cmd.Stdout, cmd.Stderr = log, log
	stdin, _ := env.In.(*os.File)
	devcluster.Detach(cmd, stdin)
	return cmd, cmd.Start()
}

// copyLog shows the warnings and errors that the background process has printed so far.
func copyLog(env *cmdenv.Env, entry devcluster.Entry) {
	if log, err := os.Open(entry.LogFile()); err == nil {
		defer log.Close()
		_, _ = io.Copy(env.Err, log) // stderr is the only place to report a failure
	}
}

func newDevEntry(env *cmdenv.Env) (devcluster.Entry, error) {
	registry, err := cmdenv.DevRegistry(env.Getenv)
	if err != nil {
		return devcluster.Entry{}, err
	}
	return registry.NewEntry()
}

// claimDevEntry locks this process's registry entry. A foreground cluster can do without one, and
// then gets nil.
func claimDevEntry(env *cmdenv.Env, detached bool) (*devcluster.Claim, error) {
	if detached {
		registry, err := cmdenv.DevRegistry(env.Getenv)
		if err != nil {
			return nil, err
		}
		return registry.Entry(env.Getenv(entryVariable)).Claim()
	}
	if env.Settings.DiscoveryOff() {
		return nil, nil
	}
	entry, err := newDevEntry(env)
	if err != nil {
		return nil, nil //nolint:nilerr // the welcome text then says how to connect
	}
	claim, err := entry.Claim()
	if err != nil {
		entry.Remove()
	}
	return claim, nil
}
