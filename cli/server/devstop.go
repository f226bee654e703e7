package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/devcluster"
	"github.com/creto-systems/creto/cli/exit"
)

// stoppedView is a cluster that "creto dev stop" has stopped or cleaned up after.
type stoppedView struct {
	Addr        string `json:"addr"`
	PID         int    `json:"pid"`
	State       string `json:"state"` // "stopped" or "crashed"
	DataDir     string `json:"data_dir"`
	DataDeleted bool   `json:"data_deleted"`
}

func (v stoppedView) QuietID() string { return v.Addr }

func viewStopped(c *devcluster.Cluster, state string, deleted bool) stoppedView {
	return stoppedView{c.GRPC[0], c.PID, state, c.DataDir, deleted}
}

func newDevStopCmd(env *cmdenv.Env) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: "stop", Short: "Stop a development cluster",
		Long: `Stop your development cluster, detached or not, and wait until it has exited. Its data is deleted
unless it was started with --dir. The command also deletes the temporary directories of clusters
that ended unexpectedly. With -o json, it lists the clusters of both kinds.

If a ready file or an address is configured, the command stops only that cluster. If several are
running, choose one with --ready FILE, or pass --all, which also succeeds if there is none.`,
		Example: "  creto dev stop\n  creto dev stop --ready dev.json\n  creto dev stop --all",
		Args:    cmdenv.NoArgs,
		PersistentPreRunE: func(c *cobra.Command, _ []string) error {
			if all && (c.Flag("ready").Changed || c.Flag("addr").Changed) {
				return exit.UsageError(errors.New("--all cannot be combined with --ready or --addr"))
			}
			if all { // CRETO_READY may name a cluster that has ended
				c.Annotations[cmdenv.LocalOnly] = "1"
			}
			return env.Settings.Resolve(c, env.Getenv)
		},
		RunE: func(c *cobra.Command, _ []string) error { return stopDev(c.Context(), env, all) },
	}
	c.Flags().BoolVar(&all, "all", false, "stop all of your development clusters")
	return cmdenv.NoDiscovery(c)
}

func stopDev(ctx context.Context, env *cmdenv.Env, all bool) error {
	s := &env.Settings
	crashed := cmdenv.CrashedDevClusters(env.Getenv)
	if s.DiscoveryOff() {
		crashed = slices.DeleteFunc(crashed, func(c *devcluster.Cluster) bool { return s.Ready == nil || !s.Selects(c) })
	}
	done, cleanErr := cleanUpCrashed(env, crashed)
	list, err := clustersToStop(env, all, crashed)
	errs := []error{err, cleanErr}
	for _, cluster := range list {
		switch err := cluster.Stop(ctx); {
		case err != nil && cluster.LogFile != "":
			errs = append(errs, fmt.Errorf("%w; see %s", err, cluster.LogFile))
		case err != nil:
			errs = append(errs, err)
		default:
			done = append(done, viewStopped(cluster, "stopped", cluster.Temporary))
			if !s.Quiet {
				env.Infof("stopped the development cluster at %s", cluster.GRPC[0])
			}
		}
	}
	err = errors.Join(errs...)
	if s.Output != "table" && !s.Quiet && (err == nil || len(done) > 0) {
		err = errors.Join(err, cmdenv.PrintList(env, done))
	}
	return exit.LocalOr(err)
}

// clustersToStop returns no cluster and no error if the one that the user means has crashed.
func clustersToStop(env *cmdenv.Env, all bool, crashed []*devcluster.Cluster) ([]*devcluster.Cluster, error) {
	s := &env.Settings
	if s.DiscoveryOff() && s.Ready == nil {
		return nil, exit.LocalError(fmt.Errorf("%s turns discovery off", s.From["discovery"]), "name the cluster with --ready FILE")
	}
	list, err := cmdenv.DevClusters(env.Getenv)
	if err != nil {
		env.Infof("warning: development cluster ignored: %v", err)
	}
	switch i := slices.IndexFunc(list, s.Selects); {
	case all:
		return list, nil
	case i >= 0:
		return list[i : i+1], nil
	case slices.ContainsFunc(crashed, s.Selects), len(crashed) > 0 && len(list) == 0 && len(s.Addrs) == 0:
		return nil, nil
	case s.Ready != nil:
		return nil, exit.LocalError(fmt.Errorf("the cluster of %s is not one of your running development clusters", s.ReadyFile),
			"if it was started with another home directory or with discovery off, stop it with Ctrl-C or SIGTERM")
	case len(list) == 0:
		return nil, exit.LocalError(cmdenv.ErrNoDevCluster, "`creto dev --detach` starts one")
	case len(s.Addrs) > 0:
		return nil, exit.LocalError(fmt.Errorf("no development cluster is running at %s (from %s)", s.Addrs[0], s.From["addr"]),
			cmdenv.ClusterChoices(list)...)
	case len(list) > 1:
		return nil, exit.LocalError(fmt.Errorf("%d development clusters are running", len(list)),
			append(cmdenv.ClusterChoices(list), "--all stops all of them")...)
	}
	return list, nil
}
