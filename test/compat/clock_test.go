package compat

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/cmd/creto/node/timekeeper"
)

// resumeClock returns a ledger clock that continues where the release stopped, so that tokens and
// deadlines have the same time left on any date.
func resumeClock(t *testing.T, release string) *timekeeper.TestClock {
	t.Helper()
	clock := new(timekeeper.TestClock)
	if stopped := readAbout(t, release).Time; stopped.IsZero() {
		clock.Advance(3 * time.Hour) // v0.1.0 ran ahead of the wall clock and left no deadline open
	} else {
		clock.Advance(time.Until(stopped) + time.Minute) // backwards, before any node has read it
	}
	return clock
}

// renew reissues the certificates in a copy of a cluster directory, because TLS checks them against
// the wall clock. The CA expires too: it keeps its key and gets a new validity period.
func renew(t *testing.T, dir string) {
	t.Helper()
	caDir := filepath.Join(dir, "ca")
	ca, err := tls.LoadX509KeyPair(filepath.Join(caDir, "ca.pem"), filepath.Join(caDir, "ca.key"))
	check(t, err)
	ca.Leaf.NotBefore, ca.Leaf.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, ca.Leaf, ca.Leaf, ca.Leaf.PublicKey, ca.PrivateKey)
	check(t, err)
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	for _, name := range []string{"ca/ca.pem", "ca/bundle.pem", "node1/svid/bundle.pem", "admin/bundle.pem"} {
		check(t, os.WriteFile(filepath.Join(dir, name), cert, 0o600))
	}
	for _, svid := range []string{"node1/svid", "admin"} {
		_, err := datadir.RenewSVID(caDir, filepath.Join(dir, svid), 0, time.Now())
		check(t, err)
	}
	configure(t, dir, func(c *datadir.Config) { c.CADir = caDir })
}

// configure edits the node.yaml in a copy of a cluster directory.
func configure(t *testing.T, dir string, edit func(*datadir.Config)) {
	t.Helper()
	path := filepath.Join(dir, "node1", datadir.ConfigFile)
	cfg, err := datadir.LoadConfig(path)
	check(t, err)
	cfg.DataDir = ""
	edit(cfg)
	text, err := cfg.YAML()
	check(t, err)
	check(t, os.WriteFile(path, text, 0o600))
}
