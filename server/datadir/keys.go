package datadir

import (
	"cmp"
	"crypto/ed25519"
	"fmt"
	"io"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

// NodeKeys are the private keys of a new node (or admin, who uses only the first).
type NodeKeys struct {
	ID  nhi.ID
	Key *nhi.PrivateKey
	Ed  ed25519.PrivateKey
	PQ  *nhi.MLDSA44PrivateKey
}

func newNodeKeys(random io.Reader, suite nhi.Suite) (*NodeKeys, error) {
	k := new(NodeKeys)
	var err error
	if k.ID, err = nhi.NewID(random); err != nil {
		return nil, err
	}
	if k.Key, err = cmp.Or(suite, nhi.SuiteMLDSA65Ed25519).GenerateKey(random); err != nil {
		return nil, err
	}
	seed := make([]byte, ed25519.SeedSize)
	if _, err := io.ReadFull(random, seed); err != nil {
		return nil, fmt.Errorf("draw key: %w", err)
	}
	k.Ed = ed25519.NewKeyFromSeed(seed)
	if k.PQ, err = nhi.GenerateMLDSA44(random); err != nil {
		return nil, err
	}
	return k, nil
}

func (k *NodeKeys) EdPublic() []byte { return k.Ed.Public().(ed25519.PublicKey) }

// public is what a genesis, or the statement of a restore, says of a node with these keys.
func (k *NodeKeys) public(address string) ledger.GenesisNode {
	pk := k.Key.Public()
	return ledger.GenesisNode{ID: k.ID, Suite: pk.Suite(), Public: pk.Bytes(), Ed: k.EdPublic(), PQ: k.PQ.Public(), Address: address}
}
