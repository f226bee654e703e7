// Package lineage derives a ledger's trust file from a system log that is not trusted yet.
//
// The ledger's ID is the hash of its genesis, which names the first admins and nodes. Every later key
// must come in an event that an earlier one has signed, and an admin's key needs an admin's signature.
// So the ID alone is enough to authenticate a backup from any time. The result is weaker than a
// current trust file, because it also accepts the signatures of admins and nodes that were removed.
package lineage

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/logquery"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// Trust returns the trust file that the cluster had at the end of a snapshot, without witnesses.
func Trust(snap *ledger.Snapshot, id nhi.Digest) (*verify.Trust, error) {
	events, err := keyEvents(snap)
	if err != nil {
		return nil, fmt.Errorf("read the system log: %w", err)
	}
	return follow(snap, id, events)
}

func follow(snap *ledger.Snapshot, id nhi.Digest, events []*ledger.StoredEvent) (*verify.Trust, error) {
	if len(events) == 0 || events[0].Leaf.Kind != ledger.KindGenesis {
		return nil, errors.New("the system log has no genesis")
	}
	c, history := newChain(snap), verify.NewKeyHistory(id)
	for _, e := range events {
		if err := history.Add(e.Leaf, e.Payload); err != nil { // this checks the genesis against the ID
			return nil, err
		}
		if err := c.add(e); err != nil {
			return nil, fmt.Errorf("leaf %d (%s) of the system log: %w", e.Index, e.Leaf.Kind, err)
		}
	}
	trust := history.Trust()
	trust.Receipts = nil
	for _, voter := range history.Voters() {
		for _, key := range c.nodes[voter.ID] {
			trust.Receipts = append(trust.Receipts, verify.TrustReceiptKey{Node: voter.ID, Key: key.ID()})
		}
	}
	return trust, nil
}

// keyEvents returns the accepted events that can introduce a key, in order.
func keyEvents(snap *ledger.Snapshot) ([]*ledger.StoredEvent, error) {
	return acceptedEvents(snap, append(verify.KeyLeafKinds(), registry.KindRegister, registry.KindRotate)...)
}

// acceptedEvents returns the system log's accepted events of some kinds, in order.
func acceptedEvents(snap *ledger.Snapshot, kinds ...string) (events []*ledger.StoredEvent, _ error) {
	for _, kind := range kinds {
		for e, err := range logquery.Events(snap, ledger.SystemSlot, ledger.Query{Kind: kind}) {
			if err != nil {
				return nil, err
			}
			if e.Leaf.Outcome.Code.Accepted() {
				events = append(events, e)
			}
		}
	}
	slices.SortFunc(events, func(a, b *ledger.StoredEvent) int { return cmp.Compare(a.Index, b.Index) })
	return events, nil
}

// chain holds the keys of the admins and voting nodes that descend from the genesis. It has none of
// a sandbox node, which is not trusted.
type chain struct {
	snap          *ledger.Snapshot
	admins, nodes keySet
	threshold     uint64 // of admins who must sign a restore
}

func newChain(snap *ledger.Snapshot) *chain {
	return &chain{snap: snap, admins: keySet{}, nodes: keySet{}}
}

// keySet has every key of each identity.
type keySet map[nhi.ID][]*nhi.PublicKey

func (s keySet) accept(id nhi.ID, suite nhi.Suite, public []byte) error {
	key, err := nhi.ParsePublicKey(suite, public)
	if err != nil {
		return err
	}
	s[id] = append(s[id], key)
	return nil
}

func (c *chain) acceptNodes(nodes []ledger.GenesisNode) (err error) {
	for _, n := range nodes {
		err = errors.Join(err, c.nodes.accept(n.ID, n.Suite, n.Public))
	}
	return err
}

func (c *chain) add(e *ledger.StoredEvent) error {
	switch e.Leaf.Kind {
	case ledger.KindGenesis:
		return c.addGenesis(e.Payload)
	case ledger.KindRestored, ledger.KindRecovered:
		return c.addContinuation(e.Payload)
	}
	event, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return err
	}
	if event.Kind != e.Leaf.Kind {
		return fmt.Errorf("its event has the kind %q", event.Kind)
	}
	unsigned := c.checkSignature(e, c.admins[event.Agent])
	byAdmin := unsigned == nil
	if !byAdmin {
		unsigned = c.checkSignature(e, c.nodes[event.Agent])
	}
	switch event.Kind {
	case registry.KindRegister:
		var b registry.RegisterBody
		if err := canon.Unmarshal(event.Body, &b); err != nil || b.Type != registry.Admin || !byAdmin {
			return err
		}
		return c.admins.accept(b.ID, b.Suite, b.Public)
	case registry.KindRotate:
		var b registry.RotateBody
		switch err := canon.Unmarshal(event.Body, &b); {
		case err != nil:
			return err
		case c.admins[b.ID] != nil && byAdmin:
			return c.admins.accept(b.ID, b.Suite, b.Public)
		case c.nodes[b.ID] != nil && (byAdmin || unsigned == nil && event.Agent == b.ID):
			return c.nodes.accept(b.ID, b.Suite, b.Public)
		}
		return nil // a sandbox node signs its own
	case ledger.KindNodeAdd:
		var b ledger.NodeAddBody
		if err := cmp.Or(unsigned, canon.Unmarshal(event.Body, &b)); err != nil || b.Role != registry.RoleVoter {
			return err
		}
		return c.nodes.accept(b.ID, b.Suite, b.Public)
	}
	return unsigned
}

func (c *chain) addGenesis(payload []byte) error {
	g, err := ledger.DecodeGenesis(payload)
	if err != nil {
		return err
	}
	c.threshold = g.Threshold
	for _, a := range g.Admins {
		err = errors.Join(err, c.admins.accept(a.ID, a.Suite, a.Public))
	}
	return errors.Join(err, c.acceptNodes(g.Nodes))
}

func (c *chain) addContinuation(payload []byte) error {
	signed, statement, err := ledger.DecodeSignedContinuation(payload)
	if err != nil {
		return err
	}
	var valid uint64
	for _, s := range signed.Signatures { // each admin appears once
		verifies := func(key *nhi.PublicKey) bool {
			return key.Verify(nhi.CtxContinue, signed.Statement, s.Signature) == nil
		}
		if slices.ContainsFunc(c.admins[s.Admin], verifies) {
			valid++
		}
	}
	if valid < c.threshold {
		return fmt.Errorf("%d of the required %d admins have signed it", valid, c.threshold)
	}
	return c.acceptNodes(statement.Nodes)
}

// checkSignature returns nil if one of the keys has signed an event.
func (c *chain) checkSignature(e *ledger.StoredEvent, keys []*nhi.PublicKey) error {
	s := e.Signature
	i := slices.IndexFunc(keys, func(key *nhi.PublicKey) bool { return s != nil && key.ID() == s.Key })
	if i < 0 {
		return errors.New("no earlier admin or node has signed it")
	}
	key := keys[i]
	if !s.Batch {
		_, err := (&nhi.Envelope{KeyID: s.Key, Payloads: [][]byte{e.Payload}, Signature: s.Signature}).Verify(key)
		return err
	}
	proof, err := c.snap.BatchProof(ledger.Tenant{Slot: ledger.SystemSlot}, s, e.Position)
	if err != nil {
		return err
	}
	_, err = proof.Verify(key, e.Payload, s.Signature)
	return err
}
