package datadir

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
)

// pendingFile holds the keys of a node that has asked to join, from before it asks until its directory is complete.
const pendingFile = "join-pending"

const maxPending = 4096

// JoinKeys are what a request to join is made from.
type JoinKeys struct {
	*NodeKeys
	TLS *ecdsa.PrivateKey

	path  string // of pendingFile
	token nhi.Digest
}

// pendingRow is the content of pendingFile.
type pendingRow struct {
	V     uint64     `cbor:"1,keyasint"`
	Token nhi.Digest `cbor:"2,keyasint"` // SHA-256 of the token that the keys are offered with
	ID    nhi.ID     `cbor:"3,keyasint"`
	Key   []byte     `cbor:"4,keyasint"` // seeds
	Ed    []byte     `cbor:"5,keyasint"`
	PQ    []byte     `cbor:"6,keyasint"`
	TLS   []byte     `cbor:"7,keyasint"`          // PKCS #8
	Suite nhi.Suite  `cbor:"8,keyasint,omitzero"` // of Key; zero means the first
}

// OpenJoin returns the keys of a join that began in dir with this token, or draws new ones and keeps them there before anybody
// hears of them. Other than such a join's remains, nothing may be in dir.
func OpenJoin(random io.Reader, dir string, token nhi.Digest) (*JoinKeys, error) {
	path := filepath.Join(dir, pendingFile)
	raw, err := readPending(path)
	if errors.Is(err, fs.ErrNotExist) {
		if err := emptyDir(dir); err != nil {
			return nil, err
		}
		return newJoinKeys(random, path, token)
	}
	if err != nil {
		return nil, err
	}
	if err := clearJoin(dir); err != nil {
		return nil, err
	}
	row := new(pendingRow)
	// A file that a crash has cut is of keys that nobody has heard of.
	if err := canon.Unmarshal(raw, row); err != nil || row.V != 1 || row.Token != token {
		if err := os.Remove(path); err != nil {
			return nil, fmt.Errorf("remove keys of a previous join: %w", err)
		}
		return newJoinKeys(random, path, token)
	}
	k, err := row.keys()
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	k.path, k.token = path, token
	return k, nil
}

func newJoinKeys(random io.Reader, path string, token nhi.Digest) (*JoinKeys, error) {
	k, err := newNodeKeys(random, 0)
	if err != nil {
		return nil, err
	}
	tls, err := ecdsa.GenerateKey(elliptic.P256(), random)
	if err != nil {
		return nil, fmt.Errorf("generate TLS key: %w", err)
	}
	keys := &JoinKeys{NodeKeys: k, TLS: tls, path: path, token: token}
	return keys, keys.save()
}

func (k *JoinKeys) save() error {
	der, err := x509.MarshalPKCS8PrivateKey(k.TLS)
	if err != nil {
		return fmt.Errorf("encode TLS key: %w", err)
	}
	raw, err := canon.Marshal(&pendingRow{
		V: 1, Token: k.token, ID: k.ID, Key: k.Key.Seed(), Ed: k.Ed.Seed(), PQ: k.PQ.Seed(), TLS: der, Suite: k.Key.Public().Suite(),
	})
	if err != nil {
		return err
	}
	return WriteSecret(k.path, raw)
}

// UseSuite replaces the node's signing key with one of a suite, unless it is at least as strong.
// Call it before the keys are offered.
func (k *JoinKeys) UseSuite(random io.Reader, suite nhi.Suite) (err error) {
	if k.Key.Public().Suite() >= suite {
		return nil
	}
	if k.Key, err = suite.GenerateKey(random); err != nil {
		return err
	}
	if err := os.Remove(k.path); err != nil {
		return fmt.Errorf("replace pending join keys: %w", err)
	}
	return k.save()
}

func readPending(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read keys of a join: %w", err)
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, maxPending))
	if err != nil {
		return nil, fmt.Errorf("read keys of a join: %w", err)
	}
	return raw, nil
}

func (r *pendingRow) keys() (*JoinKeys, error) {
	k := &NodeKeys{ID: r.ID}
	var err error
	if k.Key, err = cmp.Or(r.Suite, nhi.SuiteMLDSA65Ed25519).NewPrivateKey(r.Key); err != nil {
		return nil, err
	}
	if len(r.Ed) != ed25519.SeedSize {
		return nil, fmt.Errorf("Ed25519 seed of %d bytes", len(r.Ed))
	}
	k.Ed = ed25519.NewKeyFromSeed(r.Ed)
	if k.PQ, err = nhi.NewMLDSA44(r.PQ); err != nil {
		return nil, err
	}
	key, err := x509.ParsePKCS8PrivateKey(r.TLS)
	if err != nil {
		return nil, fmt.Errorf("parse TLS key: %w", err)
	}
	tls, ok := key.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("TLS key is of type %T", key)
	}
	return &JoinKeys{NodeKeys: k, TLS: tls}, nil
}

// CSR makes the certificate request of these keys. Its signature differs each time.
func (k *JoinKeys) CSR(random io.Reader) ([]byte, error) {
	csr, err := x509.CreateCertificateRequest(random, &x509.CertificateRequest{}, k.TLS)
	if err != nil {
		return nil, fmt.Errorf("make certificate request: %w", err)
	}
	return csr, nil
}

// clearJoin removes what an interrupted join has written besides its keys. A directory that holds anything else, such as one
// that a node has run in, is refused and left as it is.
func clearJoin(dir string) error {
	written := []string{GenesisFile, FirstStartFile, KeysDir, SVIDDir, CADir, LocalDir, ConfigFile}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read directory: %w", err)
	}
	for _, e := range entries {
		if name := e.Name(); name != pendingFile && !slices.Contains(written, name) {
			return fmt.Errorf("directory %s already contains %s: %w", dir, name, fs.ErrExist)
		}
	}
	for _, name := range written {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("clear directory: %w", err)
		}
	}
	return nil
}

// Joined is what a cluster has given to a node that joins.
type Joined struct {
	Genesis, LogSeed, KEK []byte // the last two for voters; no KEK where the key-encryption keys lie elsewhere
	SVID                  *spiffe.SVID
	Bundle                *spiffe.Bundle
	Peers                 []PeerConfig  // by id and gRPC address
	CA                    *spiffe.CA    // for voters, if the cluster shares it
	CertificateTTL        time.Duration // 0 means the default
}

// Complete writes the directory of a node that has joined, and then gives up the means to ask again.
func (k *JoinKeys) Complete(dir string, role registry.Role, cfg Config, a *Joined) error {
	write := func() error { return k.writeSandbox(dir, a) }
	if role == registry.RoleVoter {
		cfg.Peers = append(cfg.Peers, a.Peers...)
		cfg.Certificates.TTL = a.CertificateTTL
		write = func() error {
			return writeNodeDir(dir, &cfg, FirstJoin, k.NodeKeys, a.Genesis, a.LogSeed, a.KEK, a.SVID, a.Bundle, a.CA)
		}
	}
	if err := write(); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(dir, pendingFile)); err != nil {
		return fmt.Errorf("remove pending join keys: %w", err)
	}
	return nil
}

// writeSandbox makes the directory of a sandbox node, which has no log and no state.
func (k *JoinKeys) writeSandbox(dir string, a *Joined) error {
	known := make(map[nhi.ID]string)
	for _, p := range a.Peers {
		known[p.ID] = p.GRPC
	}
	for _, d := range []string{KeysDir, SVIDDir, LocalDir} {
		if err := os.Mkdir(filepath.Join(dir, d), 0o700); err != nil {
			return fmt.Errorf("create directory: %w", err)
		}
	}
	if err := CreateFile(filepath.Join(dir, GenesisFile), a.Genesis, 0o600); err != nil {
		return err
	}
	key := keyfile.Key{Role: "node", ID: k.ID, Suite: k.Key.Public().Suite(), Seed: k.Key.Seed()}
	if err := keyfile.WritePlain(filepath.Join(dir, NodeKeyFile), key); err != nil {
		return err
	}
	raw, err := json.Marshal(known)
	if err != nil {
		return fmt.Errorf("encode addresses: %w", err)
	}
	if err := CreateFile(filepath.Join(dir, BookFile), raw, 0o600); err != nil {
		return err
	}
	return SaveSVID(SVIDFiles(filepath.Join(dir, SVIDDir)), a.SVID, a.Bundle)
}
