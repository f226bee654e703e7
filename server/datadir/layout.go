package datadir

import (
	"crypto/ed25519"
	"fmt"
	"os"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
)

// Names in a node's directory. server/DESIGN.md describes each file and how to recover it.
const (
	GenesisFile    = "genesis.cbor"
	FirstStartFile = "first-start"
	adminSocket    = "admin.sock"
	KeysDir        = "keys"
	NodeKeyFile    = "keys/node.key"
	EdSeedFile     = "keys/cosign-ed25519.seed"
	PQSeedFile     = "keys/cosign-mldsa44.seed"
	LogSeedFile    = "keys/log.seed"
	KEKFile        = "keys/kek"
	SVIDDir        = "svid"
	CADir          = "ca"
	StateDir       = "state"
	LocalDir       = "local"
	RollupsDir     = "local/rollups"
	RunWorkDir     = "local/work"
	BookFile       = "local/addresses.json"
	AlertsFile     = "local/alerts.pb"
	DiskGrowthFile = "local/disk-growth.json"
	// Where `creto setup` puts scheduled backups by default.
	BackupDir  = "backups/state"
	KeyringDir = "backups/keyrings"

	GatewayConfigFile = "gateway.yaml"
	GatewayKeyFile    = "keys/gateway.key"
	MCPConfigFile     = "mcp.yaml"
	// ServedDir has a node's own copies of its providers and MCP servers; see package served.
	ServedDir  = KeysDir + "/served"
	MCPDir     = "mcp"       // the keys of tool calls that wait for approval
	GatewayDir = "inference" // the gateway's spool
)

// What a first-start file says. It is there until the node has a Raft log: a node that has lost its log must not begin anew,
// because it has voted before.
const (
	FirstBootstrap = "bootstrap\n" // a founder: it begins the log
	FirstJoin      = "join\n"      // it gets the log from the others
	FirstRestore   = "restore\n"   // FinishRestore begins the log
)

// Identity is what a node is, from its directory.
type Identity struct {
	ID       nhi.ID
	Key      *nhi.PrivateKey
	Genesis  *ledger.Genesis
	Raw      []byte // of genesis
	LedgerID nhi.Digest
	Keys     publish.Keys
	KEKs     []keyring.KEK
	Founder  bool // stands in the genesis
}

// LoadIdentity reads genesis and keys. A node of role sandbox has no directory of this kind.
func (c *Config) LoadIdentity() (*Identity, error) {
	raw, err := os.ReadFile(c.Path(GenesisFile))
	if err != nil {
		return nil, fmt.Errorf("load genesis: %w", err)
	}
	id := &Identity{Raw: raw, LedgerID: ledger.LedgerID(raw)}
	if id.Genesis, err = ledger.DecodeGenesis(raw); err != nil {
		return nil, fmt.Errorf("load genesis: %w", err)
	}
	k, _, err := keyfile.Read(c.Path(NodeKeyFile), nil)
	if err != nil {
		return nil, fmt.Errorf("load node key: %w", err)
	}
	if id.Key, err = k.Private(); err != nil {
		return nil, fmt.Errorf("load node key: %w", err)
	}
	id.ID = k.ID
	for _, n := range id.Genesis.Nodes {
		if n.ID == id.ID {
			id.Founder = true
		}
	}
	ed, err := ReadSecret(c.Path(EdSeedFile), ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	id.Keys.Ed = ed25519.NewKeyFromSeed(ed)
	pq, err := ReadSecret(c.Path(PQSeedFile), nhi.MLDSA44SeedSize)
	if err != nil {
		return nil, err
	}
	if id.Keys.PQ, err = nhi.NewMLDSA44(pq); err != nil {
		return nil, fmt.Errorf("load cosigning key: %w", err)
	}
	log, err := ReadSecret(c.Path(LogSeedFile), ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	id.Keys.Log = ed25519.NewKeyFromSeed(log)
	if id.KEKs, err = c.OpenKEKs(); err != nil {
		return nil, err
	}
	return id, nil
}
