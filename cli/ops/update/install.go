package update

import (
	"context"
	"errors"
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/update"
	bundle "github.com/creto-systems/creto/ops/update"
	creto "github.com/creto-systems/creto/sdk/go"
)

type installView struct {
	Version string   `json:"version"`
	Path    string   `json:"path"`
	Files   []string `json:"files"`
	Changed bool     `json:"changed"`
}

func (v installView) QuietID() string { return v.Path }

func newInstallCmd(env *cmdenv.Env) *cobra.Command {
	var dir, binary, name string
	c := &cobra.Command{
		Use: "install BUNDLE", Short: "Install the accepted update bundle on this machine",
		Long: `Check that the bundle is the newest one that the cluster has accepted, then write its files. Nothing
is installed unless the whole bundle verifies. Connect with a node's or an admin's certificate.

--dir writes the files to a new directory, for a package manager to install. --binary replaces one
executable atomically and keeps the old one as PATH.previous. It installs the bundle's
creto_VERSION_OS_ARCH for this machine, or else creto. This command restarts nothing.`,
		Example: `  creto update install 1.4.0.creto-update --binary /usr/local/bin/creto
  creto update install 1.4.0.creto-update --dir packages --file creto_1.4.0_amd64.deb`,
		Args: cmdenv.ExactArgs("BUNDLE"),
	}
	c.Flags().StringVar(&dir, "dir", "", "new directory to write the files to")
	c.Flags().StringVar(&binary, "binary", "", "path of the executable to replace")
	c.Flags().StringVar(&name, "file", "", "install only this file of the bundle")
	c.RunE = func(c *cobra.Command, args []string) error {
		if (dir == "") == (binary == "") {
			return exit.UsageError(errors.New("pass either --dir or --binary"))
		}
		in, err := env.Open(args[0])
		if err != nil {
			return err
		}
		defer in.Close()
		r, err := bundle.NewReader(in)
		if err != nil {
			return bundleError(args[0], err)
		}
		err = env.Call(c.Context(), func(ctx context.Context, cl *creto.Client) error { return bundle.CheckAccepted(ctx, cl, &r.Release) })
		if err != nil {
			return bundleError(args[0], err)
		}
		files, err := selectFiles(&r.Release, name, binary != "")
		if err != nil {
			return exit.LocalError(err, "choose one with --file")
		}
		v := installView{Version: r.Version, Path: dir, Changed: true, Files: cmdenv.Map(files, func(f update.File) string { return f.Name })}
		if binary == "" {
			err = r.Extract(dir, files)
		} else {
			v.Path = binary
			v.Changed, err = r.Replace(binary, files[0])
		}
		if err != nil {
			return bundleError(args[0], err)
		}
		return env.PrintObject(v)
	}
	return cmdenv.NoDiscovery(c) // a development cluster must not authorize an installation
}

func selectFiles(r *bundle.Release, name string, binary bool) ([]update.File, error) {
	names := []string{name}
	if name == "" {
		if !binary {
			return r.Files, nil
		}
		names = []string{fmt.Sprintf("creto_%s_%s_%s", r.Version, runtime.GOOS, runtime.GOARCH), "creto"}
	}
	f, err := r.Find(names...)
	return []update.File{f}, err
}
