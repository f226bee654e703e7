package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/server/datadir"
)

type renewView struct {
	Dir     string         `json:"dir"`
	Expires cmdenv.Instant `json:"expires"`
}

func (r renewView) QuietID() string { return r.Dir }

func newClusterRenewCmd(env *cmdenv.Env) *cobra.Command {
	var ca string
	var r datadir.Renewal
	c := &cobra.Command{
		Use: "renew DIR", Short: "Renew a node or admin certificate",
		Long: `Issue a new certificate and key for the SVID in DIR. A running node loads them within seconds.

With --ca-dir, or in a node's directory that has ca/, the command runs offline and also renews an
expired certificate.

Without the CA, an admin whose certificate is still valid gets one with the same lifetime from the
cluster at --addr. The request is signed with DIR/admin.key, or with the key in --as.`,
		Example: `  creto cluster renew cluster/node1 --ca-dir cluster/ca
  creto cluster renew cluster/admin --ca-dir cluster/ca --ttl 168h
  creto cluster renew admin --addr 10.0.0.1:7401`,
		Args:        cmdenv.ExactArgs("DIR"),
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(c *cobra.Command, args []string) error {
			if err := cmdenv.CheckTTLFlag(r.TTL); err != nil {
				return err
			}
			dir := args[0]
			if svid := filepath.Join(dir, datadir.SVIDDir); isDir(svid) {
				dir = svid
			}
			var expires time.Time
			var err error
			switch caDir := cmp.Or(ca, datadir.OwnCADir(dir)); {
			case r.ReplaceCA && ca == "":
				return exit.UsageError(errors.New("--replace-ca needs the new CA"), "pass its directory with --ca-dir")
			case caDir != "":
				expires, err = renewOffline(caDir, dir, r)
			case r.TTL != 0 || len(env.Settings.Addrs) == 0:
				return exit.UsageError(errors.New("no certificate authority"), "pass its directory with --ca-dir",
					"an admin with a valid certificate can pass --addr instead, without --ttl")
			default:
				expires, err = renewOnline(c.Context(), env, dir)
			}
			if err != nil {
				return err
			}
			return env.PrintObject(renewView{dir, cmdenv.InstantNs(expires.UnixNano())})
		},
	}
	c.Flags().StringVar(&ca, "ca-dir", "", "directory of the certificate authority")
	c.Flags().DurationVar(&r.TTL, "ttl", 0, "certificate lifetime (default 30 days)")
	c.Flags().BoolVar(&r.ReplaceCA, "replace-ca", false, "also replace DIR's trust bundle and CA with those in --ca-dir")
	c.Flags().BoolVar(&r.AllowOlderCA, "allow-older-ca", false, "accept a CA that is older than the one that DIR trusts")
	return c
}

func renewOffline(ca, dir string, r datadir.Renewal) (time.Time, error) {
	expires, err := r.Run(ca, dir, time.Now())
	switch {
	case errors.Is(err, datadir.ErrOlderCA):
		return expires, exit.LocalError(err, "this CA was probably retired; pass the cluster's current CA with --ca-dir",
			"only if the cluster went back to this CA, add --allow-older-ca")
	case errors.Is(err, datadir.ErrOtherCA):
		return expires, exit.LocalError(err, "check that the CA belongs to this cluster; if it replaced the previous CA, add --replace-ca")
	}
	return expires, exit.LocalOr(err)
}

func renewOnline(ctx context.Context, env *cmdenv.Env, dir string) (expires time.Time, err error) {
	files := datadir.SVIDFiles(dir)
	old, err := spiffe.LoadSVID(files)
	if err != nil {
		return expires, exit.LocalError(err)
	}
	if old.Principal().Role != spiffe.RoleAdmin {
		return expires, exit.UsageError(fmt.Errorf("%s is not an admin certificate", files.Cert), "pass the CA's directory with --ca-dir")
	}
	env.Settings.PrepareRenewal(dir)
	err = signing.Act(ctx, env, signing.ByAdmin, func(ctx context.Context, w *signing.Actor) error {
		svid, bundle, err := w.Admin().Renew(ctx, w.Client, old, false)
		if err != nil {
			return err
		}
		expires = svid.Certificate().NotAfter
		return exit.LocalOr(datadir.SaveSVID(files, svid, bundle))
	})
	return expires, err
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
