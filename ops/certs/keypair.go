package certs

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
)

// KeyPair is a certificate chain and its key from another issuer, in PEM files that may change.
type KeyPair struct {
	certFile, keyFile string
	current           atomic.Pointer[tls.Certificate]
}

// OpenKeyPair reads the files. It accepts an expired certificate, because that must not keep a node
// out of the cluster.
func OpenKeyPair(certFile, keyFile string) (*KeyPair, error) {
	p := &KeyPair{certFile: certFile, keyFile: keyFile}
	cert, err := p.read()
	if err != nil {
		return nil, err
	}
	p.current.Store(cert)
	return p, nil
}

// Leaf returns the certificate in use.
func (p *KeyPair) Leaf() *x509.Certificate { return p.current.Load().Leaf }

// TLS returns a server configuration that always presents the current certificate.
func (p *KeyPair) TLS() *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS13,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return p.current.Load(), nil },
	}
}

// Watch reloads the files when they change, until ctx ends. It reports each new certificate with a
// nil error. Invalid files are reported and leave the previous certificate in use.
func (p *KeyPair) Watch(ctx context.Context, report func(error)) error {
	return watchFiles(ctx, func() {
		before := p.Leaf()
		if err := p.Reload(); err != nil || !before.Equal(p.Leaf()) {
			report(err)
		}
	}, p.certFile, p.keyFile)
}

// Reload reads the files now. After an error, the previous certificate stays in use.
func (p *KeyPair) Reload() error {
	next, err := p.read()
	if err != nil {
		return err
	}
	if !next.Leaf.Equal(p.Leaf()) && time.Now().After(next.Leaf.NotAfter) {
		return fmt.Errorf("certificate %s expired at %s", p.certFile, next.Leaf.NotAfter.Format(time.RFC3339))
	}
	p.current.Store(next) // even with the same leaf, the intermediates may differ
	return nil
}

func (p *KeyPair) read() (*tls.Certificate, error) {
	certPEM, certErr := boundedfile.Read(p.certFile, maxFileSize)
	keyPEM, keyErr := boundedfile.Read(p.keyFile, maxFileSize)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	certPEM, keyPEM = storedtext.Decode(certPEM), storedtext.Decode(keyPEM)
	// crypto/tls ignores a truncated intermediate, which would break clients that need it.
	rest := certPEM
	for block := new(pem.Block); block != nil; {
		block, rest = pem.Decode(rest)
	}
	if bytes.Contains(rest, []byte("-----")) {
		return nil, fmt.Errorf("certificate %s ends with an incomplete PEM block", p.certFile)
	}
	cert, err := tls.X509KeyPair(certPEM, keyPEM)
	if err == nil {
		cert.Leaf, err = x509.ParseCertificate(cert.Certificate[0])
	}
	if err != nil {
		return nil, fmt.Errorf("%s and %s are not a PEM certificate and its unencrypted key: %w", p.certFile, p.keyFile, err)
	}
	return &cert, nil
}
