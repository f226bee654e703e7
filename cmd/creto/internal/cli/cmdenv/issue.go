package cmdenv

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/internal/ops/certs"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// IssueSVID issues a certificate into out from the CA in caDir, which the cluster must trust.
func (env *Env) IssueSVID(ctx context.Context, conn grpc.ClientConnInterface, caDir, out string, p spiffe.Principal, ttl time.Duration) (spiffe.Files, time.Time, error) {
	files, expires, err := datadir.IssueTrustedSVID(caDir, out, env.clusterBundle(ctx, conn), p, ttl, time.Now())
	if errors.Is(err, datadir.ErrOtherCA) {
		return files, expires, LocalError(err, "pass the cluster's current CA with --ca-dir; this one was retired, is not added yet, or belongs to another cluster")
	}
	return files, expires, LocalOr(err)
}

// clusterBundle returns the roots that the cluster trusts, or nil if they are unknown. It prefers
// the node's answer, which only operators get, because --ca may still have a retired root.
func (env *Env) clusterBundle(ctx context.Context, conn grpc.ClientConnInterface) *spiffe.Bundle {
	if status, err := cretov1.NewCertificateServiceClient(conn).GetCAStatus(ctx, &cretov1.GetCAStatusRequest{}); err == nil {
		if bundle, err := certs.ParseBundle(status.GetBundle()); err == nil {
			return bundle
		}
	}
	bundle, _ := spiffe.LoadBundle(env.Settings.CA) // a connection to the admin socket has none
	return bundle
}

// CheckTTLFlag checks the certificate lifetime in --ttl. Zero means the default.
func CheckTTLFlag(ttl time.Duration) error {
	if ttl != 0 && (ttl < spiffe.MinTTL || ttl > spiffe.MaxTTL) {
		return UsageError(fmt.Errorf("--ttl is %v, but must be from %.0fm to %.0fh", ttl, spiffe.MinTTL.Minutes(), spiffe.MaxTTL.Hours()))
	}
	return nil
}
