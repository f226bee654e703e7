package cluster

import (
	"errors"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/gofrs/flock"
	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/setup/nodeupdate"
)

func newUpdateNodeCmd(env *cmdenv.Env) *cobra.Command {
	cfg := nodeupdate.Config{AsOwner: cmdenv.AsOwner, Log: env.Infof}
	c := &cobra.Command{
		Use: "update-node", Short: "Apply settings from creto setup on this host", Args: cmdenv.NoArgs,
		Long: `Give the node in creto.service the settings in the tar archive on standard input. "creto setup" prints
this command, and runs it with --ssh. It needs root.

The node reloads the settings if it can. Otherwise, or if it runs another build than this program,
it is drained and restarted. The command returns when the node is healthy. If it is not within a
minute, the command restores the previous settings and program, and fails. It refuses a restart that
would cost the cluster its quorum, and it continues if your connection breaks.`,
		Example:     "  creto cluster update-node --dir /var/lib/creto < settings.tar",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
	}
	c.Flags().StringVar(&cfg.Dir, "dir", "", "node directory that contains node.yaml")
	drainFlags(c, &cfg.Wait, &cfg.Delay, nodeupdate.DefaultWait)
	c.RunE = func(c *cobra.Command, _ []string) (err error) {
		if cfg.Dir == "" || cmdenv.IsTerminal(env.In) {
			return exit.UsageError(errors.New("--dir and a tar archive on standard input are required"), "`creto setup FILE` prints the whole command")
		}
		if cfg.Wait <= 0 || cfg.Delay < 0 {
			return exit.UsageError(errors.New("--wait must be positive, and --delay must not be negative"))
		}
		if cfg.Files, err = nodeupdate.ReadArchive(env.In); err != nil {
			return exit.LocalError(err)
		}
		signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE) // a lost connection must not leave the node drained
		lock := flock.New(filepath.Join(cfg.Dir, "update.lock"))
		defer lock.Close()
		err = cmdenv.AsOwner(cfg.Dir, func() error {
			if locked, err := lock.TryLock(); locked || err != nil {
				return err
			}
			env.Infof("Waiting for an earlier update of this node.")
			_, err := lock.TryLockContext(c.Context(), time.Second)
			return err
		})
		if err != nil {
			return exit.LocalError(err)
		}
		cfg.Version = cmdenv.BuildVersion().Version
		return exit.LocalOr(nodeupdate.Run(c.Context(), cfg))
	}
	return c
}
