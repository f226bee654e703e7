package setup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/internal/lib/durable"
	encryption "github.com/creto-systems/creto/internal/lib/passphrase"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
)

const (
	recoveryVersion = 1
	// rotatedVersion keeps release 0.5 from rewriting a file without its retired keys.
	rotatedVersion = 2
)

// workFactor is scrypt's cost, the same as for key files. Tests lower it.
var workFactor = encryption.WorkFactor

// Recovery is the content of the recovery file: every secret that exists outside the nodes.
type Recovery struct {
	Version   int                  `json:"version"`
	Tenant    nhi.ID               `json:"tenant"`
	Authority keyfile.Key          `json:"authority"`
	Admins    []keyfile.Key        `json:"admins"`  // two cluster admins
	Gateway   keyfile.Key          `json:"gateway"` // the gateway's service identity
	CACert    []byte               `json:"ca_cert"` // PEM
	CAKey     []byte               `json:"ca_key"`  // PEM
	KEK       []byte               `json:"kek"`
	Trust     string               `json:"trust"`             // verifies backups
	Founders  []datadir.PeerConfig `json:"founders"`          // the first nodes, or those of the last restore
	OldCAs    [][]byte             `json:"old_cas,omitempty"` // certificates and keys from before a restore
	Voters    []string             `json:"voters,omitempty"`  // gRPC addresses, if they are no longer the founders'
	// Restored is set by a restore, but not by one of release 0.5.
	Restored bool `json:"restored,omitempty"`
	// NewDefaults is set if the cluster was created after release 0.5. An older one keeps its behavior
	// unless its file asks for hosted search, strict routing or TLS 1.2.
	NewDefaults bool `json:"new_defaults,omitempty"`

	Retired []RetiredKeys `json:"retired,omitempty"` // oldest first
	// Rotation is set until the cluster has the keys above, and refuses the retired ones.
	Rotation *Rotation `json:"rotation,omitempty"`
}

// trustedCAs returns the certificates of the CAs that the nodes can be using, in PEM.
func (r *Recovery) trustedCAs() []byte {
	if r.Rotation == nil {
		return r.CACert
	}
	return slices.Concat(r.Rotation.CACert, r.CACert)
}

// issuer returns the newest CA that every node trusts.
func (r *Recovery) issuer() (cert, key []byte) {
	if old := r.Rotation; old != nil && old.CACert != nil && !old.CAAdded {
		return old.CACert, old.CAKey
	}
	return r.CACert, r.CAKey
}

// voters returns the gRPC addresses that the voters had at the last run, sorted.
func (r *Recovery) voters() []string {
	addrs := slices.Clone(r.Voters)
	if len(addrs) == 0 {
		for _, p := range r.Founders {
			addrs = append(addrs, p.GRPC)
		}
	}
	slices.Sort(addrs)
	return addrs
}

// NewRecovery chooses the tenant's ID, and makes the authority's and the gateway's keys.
func NewRecovery(random io.Reader) (*Recovery, error) {
	tenant, err1 := nhi.NewID(random)
	authority, err2 := newKey(random, "authority", tenant)
	gateway, err3 := newKey(random, "service", tenant)
	return &Recovery{Version: recoveryVersion, Tenant: tenant, Authority: authority, Gateway: gateway, NewDefaults: true}, errors.Join(err1, err2, err3)
}

func newKey(random io.Reader, role string, tenant nhi.ID) (keyfile.Key, error) {
	id, idErr := nhi.NewID(random)
	key, err := nhi.SuiteMLDSA65Ed25519.GenerateKey(random)
	if err != nil {
		return keyfile.Key{}, err
	}
	return keyfile.Key{Role: role, Tenant: tenant, ID: id, Suite: key.Public().Suite(), Seed: key.Seed()}, idErr
}

// RecoveryPath returns the name of a description's recovery file: creto.recovery for creto.yaml.
func RecoveryPath(description string) string {
	return strings.TrimSuffix(description, filepath.Ext(description)) + ".recovery"
}

// Encrypt returns the recovery file: JSON under a passphrase, encrypted like a key file.
func (r *Recovery) Encrypt(passphrase string) ([]byte, error) {
	plain, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	defer clear(plain)
	return encryption.Encrypt(plain, passphrase, workFactor)
}

// Create writes a new recovery file, whole or not at all. It never replaces one.
func (r *Recovery) Create(path, passphrase string) error {
	data, err := r.Encrypt(passphrase)
	if err != nil {
		return err
	}
	temp := path + ".new"
	if err := durable.Replace(temp, data, 0o600); err != nil {
		return err
	}
	if err = os.Link(temp, path); err != nil && !exists(path) { // a file system without hard links
		return durable.Rename(temp, path)
	}
	return errors.Join(err, os.Remove(temp), durable.SyncDir(filepath.Dir(path)))
}

// replace writes the recovery file again, whole or not at all.
func (r *Recovery) replace(path, passphrase string) error {
	data, err := r.Encrypt(passphrase)
	if err != nil {
		return err
	}
	return durable.ReplaceAndSync(path, data, 0o600)
}

// ReadRecovery decrypts a recovery file.
func ReadRecovery(path, passphrase string) (*Recovery, error) {
	data, err := datadir.ReadFile(path, encryption.MaxFileBytes)
	if err != nil {
		return nil, err
	}
	plain, err := encryption.Decrypt(data, func() (string, error) { return passphrase, nil })
	if err != nil && !errors.Is(err, encryption.ErrDamaged) && !errors.Is(err, encryption.ErrNotEncrypted) {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	defer clear(plain)
	r := new(Recovery)
	if err == nil {
		err = json.Unmarshal(plain, r)
	}
	switch {
	case r.Version > rotatedVersion:
		return nil, fmt.Errorf("%s needs a newer version of Creto", path)
	case err != nil || len(r.Admins) < 2:
		return nil, fmt.Errorf("%s is damaged or is not a recovery file; replace it with your stored copy", path)
	}
	return r, nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
