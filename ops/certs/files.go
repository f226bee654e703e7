package certs

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/nhi/spiffe"
)

const (
	reloadInterval = 2 * time.Second
	maxFileSize    = 1 << 20
)

// BundleFile returns the path of the trust bundle in a CA directory.
func BundleFile(caDir string) string { return filepath.Join(caDir, "bundle.pem") }

// ParseBundle parses a trust bundle, whose trust domain its first root names.
func ParseBundle(text []byte) (*spiffe.Bundle, error) {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, errors.New("trust bundle is not PEM")
	}
	root, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("parse trust bundle: %w", err)
	}
	if len(root.URIs) != 1 {
		return nil, errors.New("trust bundle's root names no trust domain")
	}
	return spiffe.ParseBundle(root.URIs[0].Host, text)
}

// CreateCA creates a CA in dir, unless dir already has one for the trust domain.
func CreateCA(dir, trustDomain string, now time.Time) (*spiffe.CA, error) {
	ca, err := spiffe.LoadCA(dir, rand.Reader)
	if err == nil && ca.TrustDomain() != trustDomain {
		return nil, fmt.Errorf("%s already has a CA for trust domain %q, not %q", dir, ca.TrustDomain(), trustDomain)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return ca, err
	}
	if ca, err = spiffe.NewCA(rand.Reader, trustDomain, now); err != nil {
		return nil, err
	}
	return ca, SaveCA(dir, ca)
}

// SaveCA writes a CA to a new directory that only its owner can read.
func SaveCA(dir string, ca *spiffe.CA) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create CA directory: %w", err)
	}
	return ca.Save(dir)
}

// InstallCA replaces the CA in dir. It writes nothing if dir already has this CA, so an operator
// can replace a read-only directory beforehand.
func InstallCA(dir string, ca *spiffe.CA) error {
	if old, err := spiffe.LoadCA(dir, rand.Reader); err == nil && old.Certificate().Equal(ca.Certificate()) {
		return nil
	}
	return ca.Replace(dir)
}

// ClientBundle returns the roots that clients of the CA in dir should trust. During a replacement,
// the directory's bundle also has the other root.
func ClientBundle(dir string, ca *spiffe.CA) (*spiffe.Bundle, error) {
	if b, err := spiffe.LoadBundle(BundleFile(dir)); err == nil && b.Has(ca.Certificate()) {
		return b, nil
	}
	return ca.Bundle()
}

// watchFiles calls changed whenever the contents of the files change, until ctx ends. It compares
// contents because Kubernetes updates a Secret by swapping a symbolic link. The first check always
// counts as a change.
func watchFiles(ctx context.Context, changed func(), paths ...string) error {
	tick := time.NewTicker(reloadInterval)
	defer tick.Stop()
	var last [sha256.Size]byte
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		h := sha256.New()
		for _, path := range paths {
			data, err := boundedfile.Read(path, maxFileSize)
			fmt.Fprintf(h, "%v %d %s", err, len(data), data)
		}
		if sum := [sha256.Size]byte(h.Sum(nil)); sum != last {
			last = sum
			changed()
		}
	}
}
