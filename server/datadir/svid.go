package datadir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/certs"
)

// SVIDFiles are the SVID files of a directory that Init or JoinCluster has made.
func SVIDFiles(dir string) spiffe.Files {
	return spiffe.Files{
		Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), Bundle: filepath.Join(dir, "bundle.pem"),
	}
}

func SaveSVID(f spiffe.Files, svid *spiffe.SVID, bundle *spiffe.Bundle) error {
	if err := svid.Save(f); err != nil {
		return err
	}
	return ReplaceFile(f.Bundle, bundle.PEM(), 0o644)
}

// minTestTTL is the shortest certificate lifetime in a test cluster.
const minTestTTL = 5 * time.Second

// CheckTTL checks the certificate lifetime in the named setting. Zero means the default.
func CheckTTL(name string, ttl time.Duration, test bool) error {
	shortest := spiffe.MinTTL
	if test {
		shortest = minTestTTL
	}
	if ttl != 0 && (ttl < shortest || ttl > spiffe.MaxTTL) {
		return fmt.Errorf("%s is %v, but must be from %v to %v (from %v in a test cluster)", name, ttl, spiffe.MinTTL, spiffe.MaxTTL, minTestTTL)
	}
	return nil
}

// ErrOtherCA means that a directory's trust bundle does not contain the CA that should renew it.
var ErrOtherCA = errors.New("the CA is not in the trust bundle")

// ErrOlderCA means that a renewal would move a directory back to a CA that was probably retired.
var ErrOlderCA = errors.New("the CA is older than the one in the trust bundle")

// RenewSVID issues a new SVID, with a new key, for the principal of the SVID in a directory (a node's "svid", or "admin"),
// from the CA in another. A running node loads it within seconds.
func RenewSVID(ca, dir string, ttl time.Duration, now time.Time) (expires time.Time, err error) {
	return Renewal{TTL: ttl}.Run(ca, dir, now)
}

// Renewal is RenewSVID with options.
type Renewal struct {
	TTL time.Duration
	// ReplaceCA is for a directory that missed a CA replacement. It also replaces the trust bundle
	// with the CA's, and the CA in the node's directory if there is one.
	ReplaceCA bool
	// AllowOlderCA skips the check that returns ErrOlderCA.
	AllowOlderCA bool
}

// Run renews the SVID in dir from the CA in caDir.
func (r Renewal) Run(caDir, dir string, now time.Time) (_ time.Time, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("renew SVID: %w", err)
		}
	}()
	ca, err := spiffe.LoadCA(caDir, rand.Reader)
	if err != nil {
		return time.Time{}, err
	}
	if err := certs.CheckCA(caDir, ca, now); err != nil {
		return time.Time{}, err
	}
	f := SVIDFiles(dir)
	old, err := spiffe.LoadSVID(f)
	if err != nil {
		return time.Time{}, err
	}
	svid, err := ca.NewSVID(spiffe.OrderLike(old, r.TTL), now)
	if err != nil {
		return time.Time{}, err
	}
	offered, err := certs.ClientBundle(caDir, ca)
	if err != nil {
		return time.Time{}, err
	}
	if trusted, err := spiffe.LoadBundle(f.Bundle); err == nil {
		if err := r.checkCA(ca, offered, trusted, old); err != nil {
			return time.Time{}, fmt.Errorf("%s: %w %s", caDir, err, f.Bundle)
		}
	}
	if r.ReplaceCA {
		if err := installTrust(ca, offered, dir); err != nil {
			return time.Time{}, err
		}
	}
	return svid.Certificate().NotAfter, svid.Save(f)
}

// checkCA refuses a CA that would probably disconnect the directory. offered is the bundle in the
// CA's directory. It has the newer root too if an admin went back with `cluster ca activate`.
func (r Renewal) checkCA(ca *spiffe.CA, offered, trusted *spiffe.Bundle, old *spiffe.SVID) error {
	known := trusted.Has(ca.Certificate())
	for _, root := range trusted.Roots() {
		abandoned := r.ReplaceCA || !known || certs.SignedBy(old.Certificate(), root)
		if abandoned && certs.Older(ca.Certificate(), root) && !offered.Has(root) && !r.AllowOlderCA {
			return ErrOlderCA
		}
	}
	if !known && !r.ReplaceCA {
		return ErrOtherCA
	}
	return nil
}

// installTrust gives an SVID directory the bundle, and replaces the CA of the node it belongs to.
func installTrust(ca *spiffe.CA, bundle *spiffe.Bundle, dir string) error {
	if own := OwnCADir(dir); own != "" {
		if err := errors.Join(certs.InstallCA(own, ca), bundle.Save(certs.BundleFile(own))); err != nil {
			return err
		}
	}
	return bundle.Save(SVIDFiles(dir).Bundle)
}

// OwnCADir returns the CA directory next to a node's SVID directory, or "" if there is none.
func OwnCADir(svidDir string) string {
	own := filepath.Join(filepath.Dir(filepath.Clean(svidDir)), CADir)
	if _, err := os.Stat(own); err != nil || filepath.Base(svidDir) != SVIDDir {
		return ""
	}
	return own
}

// IssueSVID issues an SVID from the CA in one directory, with a new key, into another one, which must be empty. Who may have it
// is the caller's to decide.
func IssueSVID(ca, dir string, p spiffe.Principal, ttl time.Duration, now time.Time) (files spiffe.Files, expires time.Time, err error) {
	return IssueTrustedSVID(ca, dir, nil, p, ttl, now)
}

// IssueTrustedSVID is IssueSVID for a caller that knows the cluster's trust bundle. It returns
// ErrOtherCA unless the bundle has the CA, and writes that bundle. A nil bundle means the CA's own.
func IssueTrustedSVID(ca, dir string, bundle *spiffe.Bundle, p spiffe.Principal, ttl time.Duration, now time.Time) (files spiffe.Files, expires time.Time, err error) {
	fail := func(err error) (spiffe.Files, time.Time, error) {
		return spiffe.Files{}, time.Time{}, fmt.Errorf("issue SVID: %w", err)
	}
	c, err := spiffe.LoadCA(ca, rand.Reader)
	if err != nil {
		return fail(err)
	}
	if bundle == nil {
		if bundle, err = certs.ClientBundle(ca, c); err != nil {
			return fail(err)
		}
	}
	if !bundle.Has(c.Certificate()) {
		return fail(fmt.Errorf("%s: %w of the cluster", ca, ErrOtherCA))
	}
	svid, err := c.NewSVID(spiffe.Order{Principal: p, TTL: ttl}, now)
	if err != nil {
		return fail(err)
	}
	if err := emptyDir(dir); err != nil {
		return fail(err)
	}
	files = SVIDFiles(dir)
	if err := SaveSVID(files, svid, bundle); err != nil {
		return fail(err)
	}
	return files, svid.Certificate().NotAfter, nil
}
