package signing

import (
	"context"
	"os"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/certs"
	"github.com/creto-systems/creto/server/datadir"
)

// Admin returns the actor as a signer of certificate requests.
func (w *Actor) Admin() certs.Admin {
	return certs.Admin{ID: w.Key.ID, Key: w.Signer, LedgerID: w.LedgerID()}
}

// renewAdminIfDue renews the connection's certificate while its admin's key is unlocked anyway. It
// keeps the TLS key and replaces one file, so concurrent commands never see a mismatched pair. After
// a failure, WarnOfExpiry names the manual command.
func renewAdminIfDue(ctx context.Context, env *cmdenv.Env, w *Actor) {
	old, path := env.Settings.DueAdminSVID(), env.Settings.Cert
	if old == nil || old.Principal().ID != w.Key.ID {
		return
	}
	// A link or a read-only file is managed by something else.
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&0o200 == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(2*time.Second, env.Settings.Timeout/4))
	defer cancel()
	svid, _, err := w.Admin().Renew(ctx, w.Client, old, true)
	if err != nil {
		return
	}
	// The same files must still connect if the cluster has moved to a CA that this bundle lacks.
	if bundle, err := spiffe.LoadBundle(env.Settings.CA); err != nil || certs.Describe(svid.Certificate(), bundle).GetIssuer() == "" {
		return
	}
	if datadir.ReplaceFile(path, certs.EncodePEM(svid.Certificate()), 0o644) == nil {
		env.Infof("renewed certificate %s; it now expires in %s", path, cmdenv.Remaining(time.Until(svid.Certificate().NotAfter)))
	}
}
