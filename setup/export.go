package setup

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/hosts"
)

// Export creates dir with a directory for each admin and for the authority. Each has the key under
// the recovery file's passphrase, a certificate for one day and a config.yaml for the CLI.
func (s *Setup) Export(dir string) error {
	if err := s.openRecovery(); err != nil {
		return err
	}
	if err := makeNewDir(dir); err != nil {
		return err
	}
	if s.File.WantsTwoAdmins() {
		s.Log("warning: the authority's key needs no second admin. Under the rule of two admins, each protected change that it signs "+
			"is an exception in the control record, and is mailed. Delete %s after use.", dir)
	}
	r := s.recovery
	return errors.Join(s.exportKey(dir, "admin", r.Admins[0]), s.exportKey(dir, "admin2", r.Admins[1]), s.exportKey(dir, "authority", r.Authority))
}

func (s *Setup) exportKey(parent, name string, key keyfile.Key) error {
	dir, err1 := filepath.Abs(filepath.Join(parent, name))
	svid, err2 := s.recovery.Certify(key)
	if err := errors.Join(err1, err2, os.Mkdir(dir, 0o700)); err != nil {
		return err
	}
	files, keyPath, trust := datadir.SVIDFiles(dir), filepath.Join(dir, key.Role+".key"), filepath.Join(dir, "trust.txt")
	config := s.clientConfig(files)
	config["trust"], config[key.Role] = trust, keyPath
	if !key.Tenant.IsZero() {
		config["tenant"] = key.Tenant.String()
	}
	text, err := yamlfile.MarshalConfig(config)
	err = errors.Join(err, keyfile.Write(keyPath, s.recovery.Passphrase, key), datadir.SaveSVID(files, svid, s.recovery.Source.Bundle()),
		datadir.WriteSecret(trust, []byte(s.recovery.Trust)), datadir.WriteSecret(filepath.Join(dir, "config.yaml"), text))
	if err == nil {
		s.Print("export CRETO_CONFIG=%s", s.Quote(filepath.Join(dir, "config.yaml")))
	}
	return err
}

func makeNewDir(dir string) error {
	if hosts.Exists(dir) {
		return fmt.Errorf("%s already exists; delete it, or name a new directory", dir)
	}
	return os.Mkdir(dir, 0o700)
}

// clientConfig returns the settings with which the CLI reaches the hosts.
func (s *Setup) clientConfig(files spiffe.Files) map[string]string {
	return map[string]string{"addr": strings.Join(s.File.GRPCAddrs(), ","), "ca": files.Bundle, "cert": files.Cert, "key": files.Key}
}

// ExportMonitor creates dir with a lasting certificate that only reads the nodes' metrics and status,
// and a config.yaml for `creto doctor`.
func (s *Setup) ExportMonitor(dir string) error {
	if err := s.openRecovery(); err != nil {
		return err
	}
	dir, err1 := filepath.Abs(dir)
	id, err2 := nhi.NewID(rand.Reader)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	principal := spiffe.SystemPrincipal(s.recovery.CA.TrustDomain(), spiffe.RoleMonitor, id)
	svid, err := s.recovery.CA.NewSVID(spiffe.Order{Principal: principal, TTL: spiffe.MonitorTTL}, time.Now())
	if err != nil {
		return err
	}
	files, config := datadir.SVIDFiles(dir), filepath.Join(dir, "config.yaml")
	text, err := yamlfile.MarshalConfig(s.clientConfig(files))
	if err := errors.Join(err, makeNewDir(dir)); err != nil {
		return err
	}
	if err := errors.Join(datadir.SaveSVID(files, svid, s.recovery.Source.Bundle()), datadir.WriteSecret(config, text)); err != nil {
		return err
	}
	s.Log("The certificate is valid until %s. To revoke it, add `node: {revoked_monitors: [%s]}` to %s.",
		svid.Certificate().NotAfter.UTC().Format(time.DateOnly), id, s.File.Path)
	s.Print("export CRETO_CONFIG=%s", s.Quote(config))
	return nil
}
