package compat

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/internal/passphrase"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/server/datadir"
)

func (s *site) readRecoveryFile() string {
	s.t.Helper()
	secret := func() (string, error) { return readText(s.t, s.path("passphrase")), nil }
	plain, err := passphrase.Decrypt([]byte(readText(s.t, s.path("creto.recovery"))), secret)
	check(s.t, err)
	return string(plain)
}

// editRecoveryFile also lowers the file's work factor, which saves a second in each run of setup.
func (s *site) editRecoveryFile(e edit) {
	t := s.t
	t.Helper()
	const workFactor = 10
	encrypted, err := passphrase.Encrypt([]byte(e.apply(t, s.readRecoveryFile())), readText(t, s.path("passphrase")), workFactor)
	check(t, err)
	writeText(t, s.path("creto.recovery"), string(encrypted))
}

// writeKeys writes the directories of "creto setup --export keys" without a passphrase. That saves
// a run of scrypt for each key, and one in each command that signs.
func (s *site) writeKeys() {
	t := s.t
	t.Helper()
	var recovery struct {
		Authority keyfile.Key
		Admins    []keyfile.Key
		CACert    []byte `json:"ca_cert"`
		CAKey     []byte `json:"ca_key"`
	}
	check(t, json.Unmarshal([]byte(s.readRecoveryFile()), &recovery))
	ca, err := spiffe.ParseCA(recovery.CACert, recovery.CAKey, rand.Reader)
	check(t, err)
	bundle, err := ca.Bundle()
	check(t, err)
	write := func(key keyfile.Key, principal spiffe.Principal, settings string) {
		dir := s.path(filepath.Join("keys", key.Role))
		check(t, os.MkdirAll(dir, 0o700))
		svid, err := ca.NewSVID(spiffe.Order{Principal: principal, TTL: spiffe.DefaultTTL}, time.Now())
		check(t, err)
		files := datadir.SVIDFiles(dir)
		check(t, datadir.SaveSVID(files, svid, bundle))
		keyPath := filepath.Join(dir, key.Role+".key")
		check(t, keyfile.WritePlain(keyPath, key))
		writeText(t, filepath.Join(dir, "config.yaml"), fmt.Sprintf("addr: %s\nca: %s\ncert: %s\nkey: %s\ntrust: %s\n%s: %s\n%s",
			s.config().Listen.GRPC, files.Bundle, files.Cert, files.Key, s.path("cluster/trust.txt"), key.Role, keyPath, settings))
	}
	admin := recovery.Admins[0]
	write(admin, spiffe.SystemPrincipal(ca.TrustDomain(), spiffe.RoleAdmin, admin.ID), "")
	authority := recovery.Authority
	principal := spiffe.Principal{TrustDomain: ca.TrustDomain(), Tenant: authority.Tenant, Role: spiffe.RoleService, ID: authority.ID}
	write(authority, principal, "tenant: "+authority.Tenant.String())
}
