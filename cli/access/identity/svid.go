package identity

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/certs"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
)

type svidView struct {
	ID      string         `json:"id"`
	SPIFFE  string         `json:"spiffe_id"`
	Cert    string         `json:"cert"`
	CertKey string         `json:"cert_key"`
	CA      string         `json:"ca"`
	Expires cmdenv.Instant `json:"expires"`
}

func (s svidView) QuietID() string { return s.SPIFFE }

func newIdentitySVIDCmd(env *cmdenv.Env) *cobra.Command {
	var ca, out string
	var ttl time.Duration
	c := &cobra.Command{
		Use: "svid IDENTITY", Short: "Issue a client certificate (SVID) to an identity",
		Long: `Issue an SVID: a TLS client certificate with the identity's SPIFFE ID and a new key. This requires
the cluster's CA directory. A cluster admin cannot look up a tenant's names, and passes the
identity's ID instead.

A connection with the SVID has the identity's roles while the identity is active. Signing events
still requires the identity's own key.`,
		Example: `  creto identity svid bot --ca-dir cluster/ca --out svid --ttl 24h
  creto event list --cert svid/cert.pem --key svid/key.pem --ca svid/bundle.pem`,
		Args: cmdenv.ExactArgs("ID"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := cmdenv.CheckTTLFlag(ttl); err != nil {
				return err
			}
			id, err := env.ResolveIdentity(c.Context(), args[0])
			if err != nil {
				return err
			}
			switch {
			case ca == "":
				return exit.UsageError(errors.New("no certificate authority"), "pass --ca-dir DIR")
			case out == "":
				return exit.UsageError(errors.New("no directory for the certificate"), "pass --out with a new directory")
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				p, err := svidPrincipal(ctx, cl, nhi.ID(tenant), id)
				if err != nil {
					return err
				}
				files, expires, err := issueSVID(ctx, env, cl, ca, out, p, ttl)
				if err != nil {
					return err
				}
				text, err := spiffe.FormatID(p)
				if err != nil {
					return exit.LocalError(err)
				}
				return env.PrintObject(svidView{id.String(), text, files.Cert, files.Key, files.Bundle, cmdenv.InstantNs(expires.UnixNano())})
			})
		},
	}
	c.Flags().StringVar(&ca, "ca-dir", "", "directory of the certificate authority")
	c.Flags().StringVar(&out, "out", "", "new directory for certificate, key and trust bundle")
	c.Flags().DurationVar(&ttl, "ttl", 0, "certificate lifetime (default 24 hours, at most 30 days)")
	return c
}

// svidPrincipal is whom the SVID of an identity names. Only an active one gets one.
func svidPrincipal(ctx context.Context, cl *creto.Client, tenant, id nhi.ID) (spiffe.Principal, error) {
	ids := cretov1.NewIdentityServiceClient(cl)
	t, err := ids.GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]})
	if err != nil {
		return spiffe.Principal{}, err
	}
	r, err := ids.GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: tenant[:], Id: id[:]})
	if err != nil {
		return spiffe.Principal{}, err
	}
	if s := r.GetIdentity().GetStatus(); s != registry.Active.String() {
		return spiffe.Principal{}, exit.LocalError(fmt.Errorf("%s is %s", id, s), "only an active identity gets a certificate")
	}
	typ, _ := registry.ParseType(r.GetIdentity().GetType())
	role := server.SVIDRole(typ)
	if role == "" {
		return spiffe.Principal{}, exit.LocalError(fmt.Errorf("%s is of type %q", id, r.GetIdentity().GetType()), "only humans, agents and services can get an SVID with this command")
	}
	return spiffe.Principal{TrustDomain: t.GetTrustDomain(), Tenant: tenant, Role: role, ID: id}, nil
}

// issueSVID issues a certificate into out from the CA in caDir, which the cluster must trust.
func issueSVID(ctx context.Context, env *cmdenv.Env, conn grpc.ClientConnInterface, caDir, out string, p spiffe.Principal, ttl time.Duration) (spiffe.Files, time.Time, error) {
	files, expires, err := datadir.IssueTrustedSVID(caDir, out, clusterBundle(ctx, env, conn), p, ttl, time.Now())
	if errors.Is(err, datadir.ErrOtherCA) {
		return files, expires, exit.LocalError(err, "pass the cluster's current CA with --ca-dir; this one was retired, is not added yet, or belongs to another cluster")
	}
	return files, expires, exit.LocalOr(err)
}

// clusterBundle returns the roots that the cluster trusts, or nil if they are unknown. It prefers
// the node's answer, which only operators get, because --ca may still have a retired root.
func clusterBundle(ctx context.Context, env *cmdenv.Env, conn grpc.ClientConnInterface) *spiffe.Bundle {
	if status, err := cretov1.NewCertificateServiceClient(conn).GetCAStatus(ctx, &cretov1.GetCAStatusRequest{}); err == nil {
		if bundle, err := certs.ParseBundle(status.GetBundle()); err == nil {
			return bundle
		}
	}
	bundle, _ := spiffe.LoadBundle(env.Settings.CA) // a connection to the admin socket has none
	return bundle
}
