package inference

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2/maybe"
	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/internal/pemfile"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

type registerOptions struct {
	name, dir, authority string
	suite                nhi.Suite
}

type registeredView struct {
	ID      nhi.ID         `json:"id"`
	Config  string         `json:"config"`
	Expires cmdenv.Instant `json:"token_expires"`
}

func (v registeredView) QuietID() string { return v.ID.String() }

func newRegisterCmd(env *cmdenv.Env) *cobra.Command {
	var o registerOptions
	c := &cobra.Command{
		Use: "register", Short: "Create a gateway's identity, credentials and configuration",
		Long: `Register a service with the inference role. The directory gets its key, a token for 365 days,
the cluster's CA certificate and, unless it exists, a gateway.yaml to which you add deployments.

Replicas of one gateway share these files. To renew the token, repeat the command and
reload or restart them.

Signed by the tenant's authority or a tenant admin (--authority).`,
		Example: "  creto inference register --dir gateway",
		Args:    cmdenv.NoArgs,
		RunE:    func(c *cobra.Command, _ []string) error { return register(c.Context(), env, &o) },
	}
	c.Flags().StringVar(&o.name, "name", "gateway", "name of the gateway's identity")
	c.Flags().StringVar(&o.dir, "dir", "gateway", "directory for the files")
	c.Flags().StringVar(&o.authority, "authority", "", "key file of the tenant's authority or a tenant admin [CRETO_AUTHORITY]")
	cmdenv.SuiteFlag(c, &o.suite)
	return c
}

func register(ctx context.Context, env *cmdenv.Env, o *registerOptions) error {
	if err := agents.CheckName(o.name); err != nil {
		return exit.UsageError(err)
	}
	path := cmp.Or(o.authority, env.Settings.Authority)
	if path == "" {
		return exit.UsageError(errors.New("the key of the tenant's authority or a tenant admin is required"), "pass --authority KEYFILE or set CRETO_AUTHORITY")
	}
	file, key, err := env.ReadKey(ctx, path)
	if err != nil {
		return err
	}
	if env.Settings.UsesURL() && env.Settings.CA == "" {
		return exit.UsageError(errors.New("a separate gateway needs the cluster's CA"), "pass --addr HOST:PORT and --ca FILE")
	}
	return env.TenantCall(ctx, func(ctx context.Context, client *creto.Client, tenant []byte) error {
		m := agents.Manager{Client: client, Tenant: nhi.ID(tenant), Store: agents.Store{Dir: o.dir}, Authority: agents.Signer{ID: file.ID, Key: key}, Suite: o.suite}
		g, err := m.RegisterGateway(ctx, o.name)
		if err != nil {
			return err
		}
		view := registeredView{g.ID, filepath.Join(o.dir, "gateway.yaml"), cmdenv.InstantNs(g.Expires.UnixNano())}
		ca, err := pemfile.Read(env.Settings.CA)
		if err == nil {
			err = maybe.WriteFile(filepath.Join(o.dir, "ca.pem"), ca, 0o644)
		}
		if _, statErr := os.Lstat(view.Config); err == nil && errors.Is(statErr, fs.ErrNotExist) {
			err = maybe.WriteFile(view.Config, gateway.StarterConfig(env.Settings.Addrs), 0o644)
		}
		if err != nil {
			return exit.LocalError(err)
		}
		return env.PrintObject(view)
	})
}
