package datadir

import (
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/certs"
)

// InitNode are the addresses of one of the first voters.
type InitNode struct {
	Peer    string // host:port of its Raft listener, as the others dial it; required
	GRPC    string // host:port of its gRPC listener; required
	Read    string // optional
	Metrics string // optional
	API     string // optional
}

// InitConfig says what cluster to make. Empty fields mean their defaults.
type InitConfig struct {
	Dir         string // where the directories go: node1 …, admin, ca; must be empty
	Cluster     string // name, the first part of every origin; default "creto"
	TrustDomain string // of SPIFFE ids; default the cluster's name followed by ".internal"
	Cell        uint64 // default 1
	Test        bool   // the ledger's clock can be moved, and every stamp says so
	Nodes       []InitNode
	Plain       bool          // read and metrics listeners speak plain HTTP (loopback only)
	CAOnNodes   bool          // each node gets a copy of the CA and renews its own certificate
	Passphrase  string        // protects the admin's key; empty = the key lies in the open
	TTL         time.Duration // of the first SVIDs; default 30 days
	RenewalTTL  time.Duration // of later SVIDs; default 30 days
	Raft        RaftConfig
	Admins      int       // founding admins, each in a directory of their own: admin, admin2, …; default 1
	Threshold   int       // how many of them must agree to a recovery or a restore; default 1
	Suite       nhi.Suite // of the admins' and nodes' keys; default the first

	Random io.Reader // default crypto/rand
	Now    time.Time // default now

	KEKs []KEKConfig // of every node; nil: the file keys/kek
	// NodeConfig names a YAML file with settings for every node.yaml; optional.
	NodeConfig string
}

// InitResult says what Init has made.
type InitResult struct {
	LedgerID  nhi.Digest
	Genesis   *ledger.Genesis
	NodeDirs  []string
	NodeIDs   []nhi.ID
	Admin     nhi.ID
	AdminKey  string       // keyfile of the admin
	AdminKeys []string     // keyfiles of all admins, this one first
	AdminSVID spiffe.Files // certificate, key and trust bundle
	CADir     string
}

// Init makes a new cluster: genesis, certificate authority, log key, and one directory for each of the first voters, to be
// taken to its machine. Nothing of it is on a network yet. The CA's key is in Dir/ca, and with CAOnNodes in each
// node's directory; it never enters the log. An interrupted Init leaves a directory that is not empty and is to be deleted.
func Init(c InitConfig) (*InitResult, error) {
	c.ensureDefaults()
	if err := c.validate(); err != nil {
		return nil, fmt.Errorf("init: %w", err)
	}
	r, err := c.make()
	if err != nil {
		return nil, fmt.Errorf("init: %w", err)
	}
	return r, nil
}

func (c *InitConfig) ensureDefaults() {
	if c.Cluster == "" {
		c.Cluster = "creto"
	}
	if c.TrustDomain == "" {
		c.TrustDomain = strings.ReplaceAll(c.Cluster, "/", ".") + ".internal"
	}
	if c.Cell == 0 {
		c.Cell = 1
	}
	if c.TTL == 0 {
		c.TTL = spiffe.MaxTTL
	}
	c.Admins, c.Threshold = max(c.Admins, 1), max(c.Threshold, 1)
	if c.Random == nil {
		c.Random = rand.Reader
	}
	if c.Now.IsZero() {
		c.Now = time.Now()
	}
}

func (c *InitConfig) validate() error {
	var errs []error
	if c.Dir == "" {
		errs = append(errs, errors.New("directory is missing"))
	}
	if n := len(c.Nodes); n < 1 || n > 9 || n%2 == 0 {
		errs = append(errs, fmt.Errorf("%d nodes: the node count must be odd and between 1 and 9", n))
	}
	if c.Threshold > c.Admins {
		errs = append(errs, fmt.Errorf("threshold %d exceeds the number of admins (%d)", c.Threshold, c.Admins))
	}
	errs = append(errs, CheckTTL("the certificate lifetime", c.TTL, c.Test), CheckTTL("the renewal lifetime", c.RenewalTTL, c.Test))
	seen := make(map[string]bool)
	for i, n := range c.Nodes {
		for _, a := range []string{n.Peer, n.GRPC} {
			if !isAddress(a) {
				errs = append(errs, fmt.Errorf("address %q of node %d is not host:port", a, i+1))
			} else if seen[a] {
				errs = append(errs, fmt.Errorf("address %q is used twice", a))
			}
			seen[a] = true
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	for _, n := range c.Nodes {
		cfg := Config{Listen: n.listen()}
		if c.CAOnNodes {
			cfg.CADir = CADir
		}
		if err := c.applyNodeConfig(&cfg); err != nil {
			return err
		}
	}
	return nil
}

func (c *InitConfig) make() (*InitResult, error) {
	if err := emptyDir(c.Dir); err != nil {
		return nil, err
	}
	r := &InitResult{CADir: filepath.Join(c.Dir, CADir)}
	ca, err := c.writeCA(r.CADir)
	if err != nil {
		return nil, err
	}
	logSeed, kek := make([]byte, ed25519.SeedSize), make([]byte, 32)
	for _, b := range [][]byte{logSeed, kek} {
		if _, err := io.ReadFull(c.Random, b); err != nil {
			return nil, fmt.Errorf("draw key: %w", err)
		}
	}
	logPublic := ed25519.NewKeyFromSeed(logSeed).Public().(ed25519.PublicKey)
	logKey, err := verify.NewVKey(verify.SpineOrigin(c.Cluster), verify.KeyEd25519, logPublic)
	if err != nil {
		return nil, err
	}
	g := &ledger.Genesis{
		V: 1, Cluster: c.Cluster, Cell: c.Cell, TrustDomain: c.TrustDomain, Test: c.Test, Threshold: uint64(c.Threshold), LogKey: logKey.String(),
		Created: c.Now.UnixNano(),
	}
	if _, err := io.ReadFull(c.Random, g.Nonce[:]); err != nil {
		return nil, fmt.Errorf("draw nonce: %w", err)
	}
	admins := make([]*NodeKeys, c.Admins)
	for i := range admins {
		if admins[i], err = newNodeKeys(c.Random, c.Suite); err != nil {
			return nil, err
		}
		pk := admins[i].Key.Public()
		g.Admins = append(g.Admins, ledger.GenesisAdmin{ID: admins[i].ID, Suite: pk.Suite(), Public: pk.Bytes()})
	}
	nodes := make([]*NodeKeys, len(c.Nodes))
	for i := range c.Nodes {
		if nodes[i], err = newNodeKeys(c.Random, c.Suite); err != nil {
			return nil, err
		}
		k := nodes[i]
		g.Nodes = append(g.Nodes, k.public(c.Nodes[i].Peer))
		r.NodeIDs = append(r.NodeIDs, k.ID)
	}
	raw, err := g.Encode()
	if err != nil {
		return nil, err
	}
	r.LedgerID, r.Genesis, r.Admin = ledger.LedgerID(raw), g, admins[0].ID
	bundle, err := ca.Bundle()
	if err != nil {
		return nil, err
	}
	for i, admin := range admins {
		key, svid, err := c.writeAdmin(filepath.Join(c.Dir, adminDir(i)), ca, bundle, admin)
		if err != nil {
			return nil, err
		}
		if r.AdminKeys = append(r.AdminKeys, key); i == 0 {
			r.AdminKey, r.AdminSVID = key, svid
		}
	}
	for i, k := range nodes {
		dir := filepath.Join(c.Dir, fmt.Sprintf("node%d", i+1))
		r.NodeDirs = append(r.NodeDirs, dir)
		if err := c.writeNode(dir, i, FirstBootstrap, r, ca, bundle, k, raw, logSeed, kek); err != nil {
			return nil, fmt.Errorf("node %d: %w", i+1, err)
		}
	}
	return r, nil
}

func (c *InitConfig) writeCA(dir string) (*spiffe.CA, error) {
	ca, err := spiffe.NewCA(c.Random, c.TrustDomain, c.Now)
	if err != nil {
		return nil, err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create directory: %w", err)
	}
	return ca, ca.Save(dir)
}

func (c *InitConfig) writeAdmin(dir string, ca *spiffe.CA, bundle *spiffe.Bundle, admin *NodeKeys) (key string, files spiffe.Files, err error) {
	fail := func(err error) (string, spiffe.Files, error) { return "", spiffe.Files{}, err }
	if err := os.Mkdir(dir, 0o700); err != nil {
		return fail(fmt.Errorf("create directory: %w", err))
	}
	key = filepath.Join(dir, "admin.key")
	k := keyfile.Key{Role: "admin", ID: admin.ID, Suite: admin.Key.Public().Suite(), Seed: admin.Key.Seed()}
	write := func() error { return keyfile.WritePlain(key, k) }
	if c.Passphrase != "" {
		write = func() error { return keyfile.Write(key, c.Passphrase, k) }
	}
	if err := write(); err != nil {
		return fail(err)
	}
	files = SVIDFiles(dir)
	svid, err := ca.NewSVID(spiffe.Order{Principal: spiffe.SystemPrincipal(c.TrustDomain, spiffe.RoleAdmin, admin.ID), TTL: c.TTL, ShortLived: c.Test}, c.Now)
	if err != nil {
		return fail(err)
	}
	return key, files, SaveSVID(files, svid, bundle)
}

// adminDir is the directory of founding admin i, from 0.
func adminDir(i int) string {
	if i == 0 {
		return "admin"
	}
	return fmt.Sprintf("admin%d", i+1)
}

// writeNode makes the directory of node i, with what it is to do at its first start.
func (c *InitConfig) writeNode(dir string, i int, start string, r *InitResult, ca *spiffe.CA, bundle *spiffe.Bundle, k *NodeKeys, genesis, logSeed, kek []byte) error {
	n := c.Nodes[i]
	cfg := Config{
		Listen:    n.listen(),
		APIMinTLS: TLS12,
		PlainRead: c.Plain, PlainMetrics: c.Plain, Raft: c.Raft, KEKs: c.KEKs,
	}
	if c.Test {
		// A laptop's disk may be nearly full for good.
		cfg.Disk = DiskConfig{MinFreePercent: 1, BallastBytes: -1}
	}
	cfg.Certificates.TTL = c.RenewalTTL
	var ownCA *spiffe.CA
	if c.CAOnNodes {
		ownCA = ca
	}
	for j, p := range c.Nodes {
		if j != i {
			cfg.Peers = append(cfg.Peers, PeerConfig{ID: r.NodeIDs[j], Peer: p.Peer, GRPC: p.GRPC})
		}
	}
	if err := c.applyNodeConfig(&cfg); err != nil {
		return err
	}
	order := spiffe.Order{Principal: spiffe.SystemPrincipal(c.TrustDomain, spiffe.RoleNode, k.ID), TTL: c.TTL, ShortLived: c.Test}
	order.DNSNames, order.IPs = spiffe.HostsOf(n.Peer, n.GRPC, n.Read)
	svid, err := ca.NewSVID(order, c.Now)
	if err != nil {
		return err
	}
	return writeNodeDir(dir, &cfg, start, k, genesis, logSeed, kek, svid, bundle, ownCA)
}

// writeNodeDir makes the directory of a voter. The configuration comes last: with it, the directory is complete.
func writeNodeDir(dir string, cfg *Config, start string, k *NodeKeys, genesis, logSeed, kek []byte, svid *spiffe.SVID, bundle *spiffe.Bundle, ca *spiffe.CA) error {
	if err := emptyDir(dir, pendingFile); err != nil {
		return err
	}
	for _, d := range []string{KeysDir, SVIDDir, LocalDir} {
		if err := os.Mkdir(filepath.Join(dir, d), 0o700); err != nil {
			return fmt.Errorf("create directory: %w", err)
		}
	}
	if err := CreateFile(filepath.Join(dir, GenesisFile), genesis, 0o600); err != nil {
		return err
	}
	key := keyfile.Key{Role: "node", ID: k.ID, Suite: k.Key.Public().Suite(), Seed: k.Key.Seed()}
	if err := keyfile.WritePlain(filepath.Join(dir, NodeKeyFile), key); err != nil {
		return err
	}
	for _, s := range []struct {
		name string
		data []byte
	}{{EdSeedFile, k.Ed.Seed()}, {PQSeedFile, k.PQ.Seed()}, {LogSeedFile, logSeed}, {KEKFile, kek}} {
		if len(s.data) == 0 {
			continue // the key-encryption key lies elsewhere
		}
		if err := WriteSecret(filepath.Join(dir, s.name), s.data); err != nil {
			return err
		}
	}
	if svid != nil { // otherwise it comes from a Workload API
		if err := SaveSVID(SVIDFiles(filepath.Join(dir, SVIDDir)), svid, bundle); err != nil {
			return err
		}
	}
	if ca != nil {
		if err := certs.SaveCA(filepath.Join(dir, CADir), ca); err != nil {
			return err
		}
		cfg.CADir, cfg.Certificates.ShareCA = CADir, true
	}
	if start != "" {
		if err := CreateFile(filepath.Join(dir, FirstStartFile), []byte(start), 0o600); err != nil {
			return err
		}
	}
	text, err := cfg.YAML()
	if err != nil {
		return err
	}
	return CreateFile(filepath.Join(dir, ConfigFile), text, 0o600)
}
