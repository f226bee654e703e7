package server

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/devcluster"
	"github.com/creto-systems/creto/cli/exit"
)

// cleanUpBeforeStart cleans up after crashed clusters, but keeps dir even if it was temporary.
func cleanUpBeforeStart(env *cmdenv.Env, dir string) error {
	if dir != "" {
		if err := devcluster.Keep(dir); err != nil {
			return exit.LocalError(fmt.Errorf("--dir: %w", err))
		}
	}
	if !env.Settings.DiscoveryOff() {
		if _, err := cleanUpCrashed(env, cmdenv.CrashedDevClusters(env.Getenv)); err != nil {
			env.Infof("warning: %v", err)
		}
	}
	return nil
}

// cleanUpCrashed deletes the records and temporary directories of crashed clusters, and says so.
func cleanUpCrashed(env *cmdenv.Env, crashed []*devcluster.Cluster) (done []stoppedView, err error) {
	for _, c := range crashed {
		deleted, cleanErr := c.CleanUp()
		if !env.Settings.Quiet {
			env.Infof("%s", cmdenv.DescribeCrash(c))
			if deleted {
				env.Infof("deleted its temporary directory %s", c.DataDir)
			}
		}
		if err = errors.Join(err, cleanErr); cleanErr == nil {
			done = append(done, viewStopped(c, "crashed", deleted))
		}
	}
	return done, err
}
