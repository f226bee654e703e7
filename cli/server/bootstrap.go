package server

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/setup/bootstrap"
)

type bootstrapOptions struct{ dir, from, settings, update, address, copyFrom, copyTo string }

// NewBootstrapCmd returns the "creto bootstrap" command.
func NewBootstrapCmd(env *cmdenv.Env) *cobra.Command {
	var o bootstrapOptions
	c := &cobra.Command{
		Use: "bootstrap", Short: "Prepare the volumes of a Kubernetes pod",
		Long: `Prepare the volumes of a Kubernetes pod. The Helm chart runs this command in an init container.

If --dir does not exist, the command creates it from the key node.tar.gz of the Secret --from, and
deletes that Secret so that a node cannot start twice from the same keys. It exits with 3 if there
is no such Secret. At every start, it removes group access from the node's keys and writes
node.yaml from the node's original configuration and --settings.`,
		Example: `  creto bootstrap --dir /var/lib/creto/node --from creto-0-seed --settings /etc/creto/node.yaml
  creto bootstrap --copy-from /mnt/secrets --copy-to /run/creto`,
		Args:        cmdenv.NoArgs,
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE:        func(c *cobra.Command, _ []string) error { return runBootstrap(c.Context(), env, &o) },
	}
	f := c.Flags()
	f.StringVar(&o.dir, "dir", "", "the node's directory, below the root of its volume")
	f.StringVar(&o.from, "from", "", "name of the Secret with the node's directory, in the pod's namespace")
	f.StringVar(&o.settings, "settings", "", "file with settings that override the node's original node.yaml")
	f.StringVar(&o.update, "update", "", "archive of settings from creto setup that replace the node's original ones; needs --settings")
	f.StringVar(&o.address, "peer-address", "", "refuse a node that was created for another Raft address")
	f.StringVar(&o.copyFrom, "copy-from", "", "directory of mounted Secrets to copy")
	f.StringVar(&o.copyTo, "copy-to", "", "directory for the copies, which only their owner can read")
	return c
}

func runBootstrap(ctx context.Context, env *cmdenv.Env, o *bootstrapOptions) error {
	if (o.dir == "") != (o.from == "") || (o.copyFrom == "") != (o.copyTo == "") || o.dir == "" && (o.copyFrom == "" || o.settings != "") {
		return exit.UsageError(errors.New("missing flags"), "pass --dir with --from, --copy-from with --copy-to, or all four")
	}
	if o.update != "" && o.settings == "" {
		return exit.UsageError(errors.New("missing flags"), "pass --update with --settings")
	}
	var err error
	if o.copyFrom != "" {
		err = bootstrap.CopySecrets(o.copyFrom, o.copyTo)
	}
	if err == nil && o.dir != "" {
		err = prepareNode(ctx, env, o)
	}
	if errors.Is(err, bootstrap.ErrNoSeed) {
		return &exit.Failure{Code: exit.NotFound, Err: err, Hints: []string{
			"for a new node, create the Secret from its directory; see docs/guides/kubernetes.md",
			"if this pod's volume was lost, join a new node instead: the old node must not vote again",
		}}
	}
	if err != nil {
		return exit.LocalError(err)
	}
	return nil
}

func prepareNode(ctx context.Context, env *cmdenv.Env, o *bootstrapOptions) error {
	dir := filepath.Clean(o.dir)
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		api, err := bootstrap.InCluster(env.Getenv)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
		defer cancel()
		if err := bootstrap.Seed(ctx, api, o.from, dir, o.address); err != nil {
			return err
		}
		env.Infof("created %s and deleted the Secret %s", dir, o.from)
	}
	if o.update != "" {
		if err := bootstrap.Update(dir, o.update, o.address); err != nil {
			return err
		}
	}
	if err := bootstrap.RestrictKeys(dir); err != nil || o.settings == "" {
		return err
	}
	return bootstrap.Configure(dir, o.settings, o.address)
}
