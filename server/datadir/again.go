package datadir

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/spiffe"
)

// ErrUnfinished says that a node was made by PrepareRestore and the admins' word is missing.
var ErrUnfinished = errors.New("this node was restored from a backup and cannot start until enough admins sign the restore statement (creto restore finish)")

// Again says what InitAgain has made.
type Again struct {
	CADir     string
	NodeDirs  []string
	Nodes     []ledger.GenesisNode // in the order of the directories
	LogKey    verify.VKey
	AdminSVID []spiffe.Files // of the founding admins, in the genesis's order; their keys are their own
}

// InitAgain makes the directories of new nodes for a ledger that there is already, whose genesis this is: with keys, a log key and a
// certificate authority of their own. Name, trust domain and cell are the genesis's. The nodes do not begin before they have been
// given the ledger's state (firstRestore). kek becomes keys/kek; nil where c.KEKs says where the keys are.
func InitAgain(c InitConfig, genesis, kek []byte) (_ *Again, err error) {
	g, err := ledger.DecodeGenesis(genesis)
	if err != nil {
		return nil, err
	}
	c.Cluster, c.TrustDomain, c.Cell, c.Test = g.Cluster, g.TrustDomain, g.Cell, g.Test
	c.ensureDefaults()
	if err := c.validate(); err != nil {
		return nil, err
	}
	if err := emptyDir(c.Dir); err != nil {
		return nil, err
	}
	// Half a cluster is none: it was empty before.
	defer func() {
		if err != nil {
			err = errors.Join(err, ClearDir(c.Dir))
		}
	}()
	return c.again(g, genesis, kek)
}

func (c *InitConfig) again(g *ledger.Genesis, genesis, kek []byte) (*Again, error) {
	r := &Again{CADir: filepath.Join(c.Dir, CADir)}
	ca, err := c.writeCA(r.CADir)
	if err != nil {
		return nil, err
	}
	bundle, err := ca.Bundle()
	if err != nil {
		return nil, err
	}
	logSeed := make([]byte, ed25519.SeedSize)
	if _, err := io.ReadFull(c.Random, logSeed); err != nil {
		return nil, fmt.Errorf("draw key: %w", err)
	}
	logPublic := ed25519.NewKeyFromSeed(logSeed).Public().(ed25519.PublicKey)
	if r.LogKey, err = verify.NewVKey(verify.SpineOrigin(g.Cluster), verify.KeyEd25519, logPublic); err != nil {
		return nil, err
	}
	made, nodes := &InitResult{CADir: r.CADir}, make([]*NodeKeys, len(c.Nodes))
	for i := range nodes {
		if nodes[i], err = newNodeKeys(c.Random, c.Suite); err != nil {
			return nil, err
		}
		made.NodeIDs = append(made.NodeIDs, nodes[i].ID)
		r.Nodes = append(r.Nodes, nodes[i].public(c.Nodes[i].Peer))
	}
	for i, k := range nodes {
		dir := filepath.Join(c.Dir, fmt.Sprintf("node%d", i+1))
		r.NodeDirs = append(r.NodeDirs, dir)
		if err := c.writeNode(dir, i, FirstRestore, made, ca, bundle, k, genesis, logSeed, kek); err != nil {
			return nil, fmt.Errorf("node %d: %w", i+1, err)
		}
	}
	for i, a := range g.Admins {
		dir := filepath.Join(c.Dir, adminDir(i))
		files, _, err := IssueSVID(r.CADir, dir, spiffe.SystemPrincipal(g.TrustDomain, spiffe.RoleAdmin, a.ID), c.TTL, c.Now)
		if err != nil {
			return nil, err
		}
		r.AdminSVID = append(r.AdminSVID, files)
	}
	return r, nil
}

// UseSuite gives the new nodes keys of a suite, unless theirs are at least as strong. A restore
// learns the ledger's minimum suite only after it has made the directories.
func (r *Again) UseSuite(random io.Reader, suite nhi.Suite) error {
	for i, dir := range r.NodeDirs {
		n := &r.Nodes[i]
		if n.Suite >= suite {
			continue
		}
		key, err := suite.GenerateKey(random)
		if err != nil {
			return err
		}
		path := filepath.Join(dir, NodeKeyFile)
		if err := os.Remove(path); err != nil {
			return err
		}
		if err := keyfile.WritePlain(path, keyfile.Key{Role: "node", ID: n.ID, Suite: suite, Seed: key.Seed()}); err != nil {
			return err
		}
		n.Suite, n.Public = suite, key.Public().Bytes()
	}
	return nil
}
