package identity

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/suites"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// NewAdminCmd returns the "admin" command group.
func NewAdminCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("admin", "Manage the cluster's admins",
		`Admins sign the events of the system log. They rotate their own keys with "creto key rotate". To
remove one, another admin runs "creto identity revoke ADMIN_ID --as admin.key".`,
		newAdminCreateCmd(env), newAdminListCmd(env))
}

func newAdminCreateCmd(env *cmdenv.Env) *cobra.Command {
	var caDir, out string
	var plain bool
	var suite nhi.Suite
	c := &cobra.Command{
		Use: "create", Short: "Create another admin",
		Long: `Register a new admin, and write its signing key and a 30-day client certificate to a new directory.
The admin gets the operator and security roles. To let it accept updates, see "creto update enroll".

Signed by an admin with the security role (--as or CRETO_ADMIN).`,
		Example: "  creto admin create --ca-dir cluster/ca --out admin2 --as cluster/admin/admin.key",
		Args:    cmdenv.NoArgs,
	}
	c.Flags().StringVar(&caDir, "ca-dir", "", "directory of the certificate authority")
	c.Flags().StringVar(&out, "out", "", "new directory for the keys and the certificate")
	c.Flags().BoolVar(&plain, "plain", false, "store the signing key without a passphrase")
	cmdenv.SuiteFlag(c, &suite)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if caDir == "" || out == "" {
			return exit.UsageError(errors.New("--ca-dir and --out are required"))
		}
		return signing.Act(c.Context(), env, signing.ByAdmin, func(ctx context.Context, w *signing.Actor) error {
			system := w.Tenant()
			if !system.IsZero() {
				return exit.UsageError(fmt.Errorf("the signing key has the role %q, not admin", w.Key.Role), "pass an admin's key with --as")
			}
			log, err := cretov1.NewIdentityServiceClient(w.Client).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: system[:]})
			if err != nil {
				return err
			}
			id, err := cmdenv.NewID()
			if err != nil {
				return err
			}
			key, err := suites.GenerateKey(ctx, w.Client, system, suite)
			if err != nil {
				return err
			}
			svid, _, err := issueSVID(ctx, env, w.Client, caDir, out, spiffe.SystemPrincipal(log.GetTrustDomain(), spiffe.RoleAdmin, id), spiffe.MaxTTL)
			if err != nil {
				return err
			}
			path := filepath.Join(out, "admin.key")
			err = env.WriteKey(c.Context(), path, keyfile.Key{Role: registry.Admin.String(), ID: id, Suite: key.Public().Suite(), Seed: key.Seed()}, plain)
			if err == nil {
				// The time at the prompt does not count against --timeout.
				ctx, cancel := context.WithTimeout(c.Context(), env.Settings.Timeout)
				defer cancel()
				err = dropRefused(register(ctx, env, w, key, id, registry.Admin, "", path), path,
					"the result is unknown and the files were kept; look for "+id.String()+" in `creto admin list`")
			}
			if _, missing := os.Lstat(path); missing != nil { // leave the directory empty for another try
				return errors.Join(err, os.Remove(svid.Cert), os.Remove(svid.Key), os.Remove(svid.Bundle))
			}
			return err
		})
	}
	return c
}

func newAdminListCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the cluster's admins", Args: cmdenv.NoArgs,
		Example: "  creto admin list",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.Call(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				var system nhi.ID
				return cmdenv.PrintPages(env, 0, func(size uint32, cursor string) ([]identityView, string, error) {
					r, err := cretov1.NewIdentityServiceClient(cl).ListIdentities(ctx, &cretov1.ListIdentitiesRequest{
						Tenant: system[:], Type: registry.Admin.String(), PageSize: size, Cursor: cursor,
					})
					return cmdenv.Map(r.GetIdentities(), identityOf), r.GetNextCursor(), err
				})
			})
		},
	}
}
