package cmdenv

import (
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/certs"
	"github.com/creto-systems/creto/server/datadir"
)

// CertFiles returns the connection's certificate, key and trust bundle.
func (s *Settings) CertFiles() spiffe.Files {
	return spiffe.Files{Cert: s.Cert, Key: s.key, Bundle: s.CA}
}

// PrepareRenewal connects with the certificate in an admin's directory, which the command will renew.
// It also signs with the key there, unless --as names one.
func (s *Settings) PrepareRenewal(dir string) {
	s.renewing = true
	f := datadir.SVIDFiles(dir)
	s.Cert, s.key, s.CA = f.Cert, f.Key, f.Bundle
	if key := filepath.Join(dir, "admin.key"); s.From["as"] != "--as" && exists(key) {
		s.As = key
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// DueAdminSVID returns the connection's certificate if it is an admin's and past half of its life.
func (s *Settings) DueAdminSVID() *spiffe.SVID {
	if s.Cert == "" || s.renewing {
		return nil
	}
	svid, err := spiffe.LoadSVID(s.CertFiles())
	if err != nil || svid.Principal().Role != spiffe.RoleAdmin || !svid.RenewalDue(time.Now()) {
		return nil
	}
	return svid
}

// WarnOfExpiry warns if the command connected with an admin certificate that is due for renewal.
func (env *Env) WarnOfExpiry() {
	if !env.connected.Load() {
		return
	}
	if svid := env.Settings.DueAdminSVID(); svid != nil {
		path := env.Settings.Cert
		env.Infof("warning: certificate %s expires in %s; renew it with `creto cluster renew %s`",
			path, Remaining(time.Until(svid.Certificate().NotAfter)), shellword.Quote(filepath.Dir(path)))
	}
}

// Remaining formats a remaining lifetime in the largest unit that keeps it accurate. It rounds down.
func Remaining(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= 2*day:
		return fmt.Sprintf("%d days", d/day)
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d hours", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%d minutes", d/time.Minute)
	}
	return max(d, 0).Truncate(time.Second).String()
}

// hintOfCertificate returns the fix for an expired certificate or CA, or for a certificate from
// another CA. It returns "" for other errors.
func hintOfCertificate(err error) string {
	if _, foreign := errors.AsType[x509.UnknownAuthorityError](err); foreign && errors.Is(err, spiffe.ErrBadSVID) {
		return "the certificate is not from a CA in the trust bundle (--ca), as happens after a restore or a CA replacement; " +
			"get the current bundle.pem and a new certificate from a cluster admin, who runs `creto identity svid ID --ca-dir CA --out DIR`"
	}
	if errors.Is(err, certs.ErrCAExpired) || errors.Is(err, spiffe.ErrNoBundle) {
		return "if the CA has expired, run `creto cluster ca create --ca-dir NEW --ca BUNDLE`, then `creto cluster renew DIR --ca-dir NEW --replace-ca` for every node and admin"
	}
	expired, ok := errors.AsType[*spiffe.ExpiredError](err)
	if !ok {
		return ""
	}
	dir := filepath.Dir(expired.File)
	// The CA is in a node's directory, or beside the directories that "creto init" wrote.
	for _, ca := range []string{filepath.Join(dir, "..", datadir.CADir), filepath.Join(dir, "..", "..", datadir.CADir)} {
		if exists(filepath.Join(ca, "ca.key")) {
			return fmt.Sprintf("run `creto cluster renew %s --ca-dir %s`", shellword.Quote(dir), shellword.Quote(ca))
		}
	}
	return fmt.Sprintf("run `creto cluster renew %s --ca-dir CA`, where CA is the cluster's CA directory: ca/ from `creto init`, or a node's ca/", shellword.Quote(dir))
}

// hintOfHandshake explains a failed TLS handshake. gRPC reports it only as text.
func hintOfHandshake(message string) string {
	switch {
	case strings.Contains(message, "tls: internal error"):
		return "the node has no valid certificate; on its machine, run `creto cluster renew NODE_DIR --ca-dir CA`"
	case strings.Contains(message, "certificate signed by unknown authority"):
		return "the trust bundle (--ca) is for another cluster, or the CA was replaced; get the current bundle.pem from an admin; " +
			"after a restore, run `creto setup FILE --export keys` again"
	case strings.Contains(message, "tls: bad certificate"):
		return "the node refused the client certificate (--cert); if the CA was replaced, run `creto cluster renew DIR --ca-dir NEW --replace-ca`"
	case strings.Contains(message, "certificate has expired or is not yet valid"):
		return "the node's certificate is not valid by this machine's clock; check the clocks of both machines"
	}
	return ""
}

// CheckTTLFlag checks the certificate lifetime in --ttl. Zero means the default.
func CheckTTLFlag(ttl time.Duration) error {
	if ttl != 0 && (ttl < spiffe.MinTTL || ttl > spiffe.MaxTTL) {
		return exit.UsageError(fmt.Errorf("--ttl is %v, but must be from %.0fm to %.0fh", ttl, spiffe.MinTTL.Minutes(), spiffe.MaxTTL.Hours()))
	}
	return nil
}
