package doctor

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/nhi/spiffe"
)

const (
	// How long before its expiry a certificate that nothing renews is reported.
	caNotice      = 180 * day
	apiTLSNotice  = 14 * day
	monitorNotice = 30 * day

	maxPEMSize = 1 << 20

	fixNoCA = "copy the CA directory to NODE_DIR/ca on every voter and restart them one at a time, or run `creto cluster renew NODE_DIR --ca-dir CA` before each expiry"
	fixCA   = "replace the CA with `creto cluster ca create`, `add`, `activate` and `retire`"
)

// checkExpiry reports a certificate that has expired or has less than notice left.
func (c check) checkExpiry(what string, expires time.Time, notice time.Duration, fix string) {
	switch left := expires.Sub(c.report.Now); {
	case left <= 0:
		c.fail(fix, "%s expired on %s", what, date(expires))
	case left < notice/7:
		c.fail(fix, "%s expires in %s, on %s", what, span(left), date(expires))
	case left < notice:
		c.warn(fix, "%s expires in %s, on %s", what, span(left), date(expires))
	default:
		c.ok("%s is valid for %s", what, span(left))
	}
}

// checkSVID checks a certificate that is due for renewal halfway through its life. With a quarter
// left, renewal is overdue.
func (c check) checkSVID(what string, issued, expires time.Time, fix string) {
	if issued.After(c.report.Now) {
		c.fail("correct the clock of this machine or of the issuer (`chronyc tracking`)", "%s is not valid before %s", what, date(issued))
		return
	}
	c.checkExpiry(what, expires, expires.Sub(issued)/4, fix)
}

func (r *Report) checkNodeCertificate(n Node, issued, expires time.Time) {
	fix := fmt.Sprintf("run `creto cluster renew %s --ca-dir CA`; a running node loads the new certificate within a minute", cmp.Or(n.Dir, "NODE_DIR"))
	if n.Status.GetHasCa() {
		fix = "restart the node with `systemctl restart creto`, which renews an expired certificate; or " + fix
	} else if current(n) && n.Status.GetCaExpiresNs() == 0 {
		fix = "check the SPIFFE agent at `spiffe.endpoint_socket`"
	}
	r.check("certificate", "certificate-expires", n).checkSVID("the node certificate", issued, expires, fix)
}

func (r *Report) checkCertificates(n Node) {
	if ns := n.Status.GetCertificateExpiresNs(); ns != 0 {
		r.checkNodeCertificate(n, time.Unix(0, n.Status.GetCertificateIssuedNs()), time.Unix(0, ns))
	}
	if ns := n.Status.GetCaExpiresNs(); ns != 0 { // nodes with the same CA produce one finding
		r.check("ca", "certificate-expires", Node{}).failing().checkExpiry("the CA", time.Unix(0, ns), caNotice, fixCA)
	}
	if ns := n.Status.GetApiCertificateExpiresNs(); ns != 0 {
		r.check("api_tls", "certificate-expires", n).checkExpiry("the API certificate", time.Unix(0, ns), apiTLSNotice,
			"get a new certificate from its issuer, replace the files under `tls` in creto.yaml and run `creto setup`; "+
				"without setup, replace the files `api_tls.cert` and `api_tls.key`, which Creto reloads")
	}
}

// CheckCaller checks the caller's trust bundle and, if certFile is not empty, its certificate. It
// returns the trusted CAs.
func (r *Report) CheckCaller(bundleFile, certFile string) []*x509.Certificate {
	c := r.check("client", "certificate-expires", Node{})
	const fixBundle = "pass the cluster's current bundle.pem with `--ca`"
	roots, err := ReadCertificates(bundleFile)
	if err != nil {
		c.fail(fixBundle, "cannot read your trust bundle: %v", err)
		return nil
	}
	if certFile == "" {
		return roots
	}
	chain, err := ReadCertificates(certFile)
	if err != nil {
		c.fail("pass an admin's cert.pem with `--cert`", "cannot read your certificate: %v", err)
		return roots
	}
	cert, dir := chain[0], filepath.Dir(certFile)
	fix := fmt.Sprintf("run `creto setup FILE --export keys` again; without setup, run `creto cluster renew %s --ca-dir CA`", dir)
	if isMonitor(cert) {
		fix = fmt.Sprintf("get a new one with `creto setup FILE --monitor DIR`, and copy it to %s", dir)
	}
	switch issuer := Issuer(chain[len(chain)-1], roots); {
	case issuer == nil:
		c.fail(fix+"; if only the bundle is out of date, "+fixBundle, "your certificate %s is not from a CA in %s", certFile, bundleFile)
	case issuer.NotAfter.Before(r.Now):
		r.check("ca", "certificate-expires", Node{}).failing().checkExpiry("the CA", issuer.NotAfter, caNotice, fixCA)
	case isMonitor(cert) && !cert.NotBefore.After(r.Now):
		c.checkExpiry("your monitoring certificate "+certFile, cert.NotAfter, monitorNotice, fix)
	default:
		c.checkSVID("your certificate "+certFile, cert.NotBefore, cert.NotAfter, fix)
	}
	return roots
}

func isMonitor(cert *x509.Certificate) bool {
	if len(cert.URIs) != 1 {
		return false
	}
	p, err := spiffe.ParseID(cert.URIs[0].String())
	return err == nil && p.Role == spiffe.RoleMonitor
}

// Issuer returns the root that signed cert, whether or not either has expired, or nil.
func Issuer(cert *x509.Certificate, roots []*x509.Certificate) *x509.Certificate {
	for _, root := range roots {
		if cert.CheckSignatureFrom(root) == nil {
			return root
		}
	}
	return nil
}

// ReadCertificates returns the certificates in a PEM file, at least one, without validating them.
func ReadCertificates(path string) ([]*x509.Certificate, error) {
	text, err := textfile.Read(path, maxPEMSize)
	if err != nil {
		return nil, err
	}
	var certs []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		certs = append(certs, cert)
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	}
	return certs, nil
}
