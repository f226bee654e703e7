package recovery

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/passphrase"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/server/datadir"
)

// WorkFactor is scrypt's cost, the same as for key files. Tests lower it.
var WorkFactor = passphrase.WorkFactor

// File is a recovery file. Open, Create and Save set its credentials.
type File struct {
	Data
	Path, Passphrase string

	CA       *spiffe.CA     // the newest that every node trusts
	Source   *spiffe.Source // the first admin's certificate, which exists only in memory
	AdminKey *nhi.PrivateKey
	// Token is an admin's login. It replaces the credentials above in a run without the file.
	Token string
}

// PathFor returns the name of a description's recovery file: creto.recovery for creto.yaml.
func PathFor(description string) string {
	return strings.TrimSuffix(description, filepath.Ext(description)) + ".recovery"
}

// Open reads and decrypts the file.
func (f *File) Open() error {
	data, err := datadir.ReadFile(f.Path, passphrase.MaxFileBytes)
	if err != nil {
		return err
	}
	plain, err := f.Decrypt(data)
	if err != nil && !errors.Is(err, passphrase.ErrDamaged) && !errors.Is(err, passphrase.ErrNotEncrypted) {
		return fmt.Errorf("%s: %w", f.Path, err)
	}
	defer clear(plain)
	if err == nil {
		err = json.Unmarshal(plain, &f.Data)
	}
	switch {
	case f.Version > rotatedVersion:
		return fmt.Errorf("%s needs a newer version of Creto", f.Path)
	case err != nil || len(f.Admins) < 2:
		return fmt.Errorf("%s is damaged or is not a recovery file; replace it with your stored copy", f.Path)
	}
	return f.loadCredentials()
}

// Create writes a new file, whole or not at all. It never replaces one.
func (f *File) Create() error {
	data, err := f.encode()
	if err != nil {
		return err
	}
	temp := f.Path + ".new"
	if err := durable.Replace(temp, data, 0o600); err != nil {
		return err
	}
	err = os.Link(temp, f.Path)
	if _, missing := os.Lstat(f.Path); err != nil && errors.Is(missing, fs.ErrNotExist) { // a file system without hard links
		err = durable.Rename(temp, f.Path)
	} else {
		err = errors.Join(err, os.Remove(temp), durable.SyncDir(filepath.Dir(f.Path)))
	}
	if err != nil {
		return err
	}
	return f.loadCredentials()
}

// Save replaces the file, whole or not at all.
func (f *File) Save() error {
	data, err := f.encode()
	if err != nil {
		return err
	}
	if err := durable.ReplaceAndSync(f.Path, data, 0o600); err != nil {
		return err
	}
	return f.loadCredentials()
}

// encode returns the file's content: JSON, encrypted like a key file.
func (f *File) encode() ([]byte, error) {
	plain, err := json.Marshal(&f.Data)
	if err != nil {
		return nil, err
	}
	defer clear(plain)
	return f.Encrypt(plain)
}

// Encrypt protects data with the file's passphrase.
func (f *File) Encrypt(plain []byte) ([]byte, error) {
	return passphrase.Encrypt(plain, f.Passphrase, WorkFactor)
}

// Decrypt undoes Encrypt.
func (f *File) Decrypt(data []byte) ([]byte, error) {
	return passphrase.Decrypt(data, func() (string, error) { return f.Passphrase, nil })
}

func (f *File) loadCredentials() (err error) {
	cert, key := f.issuer()
	if f.CA, err = spiffe.ParseCA(cert, key, rand.Reader); err != nil {
		return err
	}
	if f.AdminKey, err = f.Admins[0].Private(); err != nil {
		return err
	}
	svid, err := f.Certify(f.Admins[0])
	if err != nil {
		return err
	}
	bundle, err := spiffe.ParseBundle(f.CA.TrustDomain(), f.TrustedCAs())
	if err != nil {
		return err
	}
	f.Source, err = spiffe.NewSource(time.Now, svid, bundle)
	return err
}

// Certify issues a certificate for one day to an admin or to the authority.
func (f *File) Certify(key keyfile.Key) (*spiffe.SVID, error) {
	subject := spiffe.Principal{TrustDomain: f.CA.TrustDomain(), Tenant: key.Tenant, Role: spiffe.RoleService, ID: key.ID}
	if key.Tenant.IsZero() {
		subject = spiffe.SystemPrincipal(f.CA.TrustDomain(), spiffe.RoleAdmin, key.ID)
	}
	return f.CA.NewSVID(spiffe.Order{Principal: subject, TTL: spiffe.DefaultTTL}, time.Now())
}
