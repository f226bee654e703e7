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

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/timekeeper"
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
// the wall clock.
func renew(t *testing.T, dir string) {
	t.Helper()
	caDir := filepath.Join(dir, "ca")
	renewCA(t, caDir, filepath.Join(dir, "node1/svid"), filepath.Join(dir, "admin"))
	configure(t, dir, func(c *datadir.Config) { c.CADir = caDir })
}

// renewCA gives a CA a new validity period with the same key, and reissues the SVIDs in directories.
func renewCA(t *testing.T, caDir string, svids ...string) {
	t.Helper()
	ca, err := tls.LoadX509KeyPair(filepath.Join(caDir, "ca.pem"), filepath.Join(caDir, "ca.key"))
	check(t, err)
	ca.Leaf.NotBefore, ca.Leaf.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, ca.Leaf, ca.Leaf, ca.Leaf.PublicKey, ca.PrivateKey)
	check(t, err)
	cert := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	writeText(t, filepath.Join(caDir, "ca.pem"), cert)
	writeText(t, filepath.Join(caDir, "bundle.pem"), cert)
	for _, svid := range svids {
		writeText(t, filepath.Join(svid, "bundle.pem"), cert)
		_, err := datadir.RenewSVID(caDir, svid, 0, time.Now())
		check(t, err)
	}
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
