package server

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/cmd/creto/internal/devcluster"
)

func newDevStopCmd(env *cmdenv.Env) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: "stop", Short: "Stop a development cluster",
		Long: `Stop your development cluster, detached or not, and wait until it has exited. Its data is deleted
unless it was started with --dir.

If a ready file or an address is configured, the command stops only that cluster. If several are
running, choose one with --ready FILE, or pass --all, which also succeeds if there is none.`,
		Example: "  creto dev stop\n  creto dev stop --ready dev.json\n  creto dev stop --all",
		Args:    cmdenv.NoArgs,
		PersistentPreRunE: func(c *cobra.Command, _ []string) error {
			if all && (c.Flag("ready").Changed || c.Flag("addr").Changed) {
				return cmdenv.UsageError(errors.New("--all cannot be combined with --ready or --addr"))
			}
			if all { // CRETO_READY may name a cluster that has ended
				c.Annotations[cmdenv.LocalOnly] = "1"
			}
			return env.Settings.Resolve(c, env.Getenv)
		},
		RunE: func(c *cobra.Command, _ []string) error {
			list, err := clustersToStop(env, all)
			if err != nil {
				return err
			}
			var errs []error
			for _, cluster := range list {
				err := cluster.Stop(c.Context())
				switch {
				case err != nil && cluster.LogFile != "":
					errs = append(errs, fmt.Errorf("%w; see %s", err, cluster.LogFile))
				case err != nil:
					errs = append(errs, err)
				case !env.Settings.Quiet:
					env.Infof("stopped the development cluster at %s", cluster.GRPC[0])
				}
			}
			return cmdenv.LocalOr(errors.Join(errs...))
		},
	}
	c.Flags().BoolVar(&all, "all", false, "stop all of your development clusters")
	return cmdenv.NoDiscovery(c)
}

func clustersToStop(env *cmdenv.Env, all bool) ([]*devcluster.Cluster, error) {
	s := &env.Settings
	if s.DiscoveryOff() && s.Ready == nil {
		return nil, cmdenv.LocalError(fmt.Errorf("%s turns discovery off", s.From["discovery"]), "name the cluster with --ready FILE")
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
	case s.Ready != nil:
		return nil, cmdenv.LocalError(fmt.Errorf("the cluster of %s is not one of your running development clusters", s.ReadyFile),
			"if it was started with another home directory or with discovery off, stop it with Ctrl-C or SIGTERM")
	case len(list) == 0:
		return nil, cmdenv.LocalError(cmdenv.ErrNoDevCluster, "`creto dev --detach` starts one")
	case len(s.Addrs) > 0:
		return nil, cmdenv.LocalError(fmt.Errorf("no development cluster is running at %s (from %s)", s.Addrs[0], s.From["addr"]),
			cmdenv.ClusterChoices(list)...)
	case len(list) > 1:
		return nil, cmdenv.LocalError(fmt.Errorf("%d development clusters are running", len(list)),
			append(cmdenv.ClusterChoices(list), "--all stops all of them")...)
	}
	return list, nil
}
