package verify

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/nhi"
)

// Restore is a ledger's last restore or recovery, as its admins have signed it. [VerifyRestore] returns it.
type Restore struct {
	Recovery bool
	Signed   time.Time  // when the statement was prepared
	Size     uint64     // of the head from which the ledger continues
	Root     nhi.Digest // of that head

	cluster *Trust // the log keys and first nodes of the last restore; nil if there were only recoveries
	ended   []VKey // the log keys of the genesis and of earlier restores
}

// String describes the restore in a sentence without a period.
func (r *Restore) String() string {
	what := "restored from a backup"
	if r.Recovery {
		what = "recovered"
	}
	return fmt.Sprintf("the ledger was %s on %s, as its admins have signed; events after checkpoint %d may be lost",
		what, r.Signed.UTC().Format(time.RFC3339), r.Size)
}

// add takes the next statement.
func (r *Restore) add(c *keyContinuation, genesis *KeyHistory) error {
	r.Recovery, r.Signed, r.Size, r.Root = c.How == goesOnRecovered, time.Unix(0, c.Created), c.Epoch, c.SpineRoot
	if r.Recovery {
		return nil
	}
	key, err := ParseVKey(c.LogKey)
	if err != nil {
		return err
	}
	if key.Name != genesis.LogKey.Name {
		return errors.New("its log key is of another cluster")
	}
	h := NewKeyHistory(genesis.ledger)
	h.Cluster, h.Logs = genesis.Cluster, []LogSpan{{Key: key}}
	for _, n := range c.Nodes {
		if err := h.register(&keyNodeAdd{ID: n.ID, Suite: n.Suite, Public: n.Public, Ed: n.Ed, PQ: n.PQ}); err != nil {
			return err
		}
		if err := h.member(&keyMember{Op: memberPromote, Node: n.ID}, 0); err != nil {
			return err
		}
	}
	if r.cluster == nil {
		r.ended = []VKey{genesis.LogKey}
	} else {
		r.ended = append(r.ended, r.cluster.Logs[0].Key)
	}
	r.cluster = h.Trust()
	return nil
}

// Supersedes reports whether a checkpoint is from before the restore, so that the ledger need not
// extend it. The checkpoint must be one that the caller has verified earlier. A later one is not
// superseded, so a restore excuses no rollback that follows it.
func (r *Restore) Supersedes(n *Note) bool {
	if slices.ContainsFunc(r.ended, n.signedBy) {
		return true
	}
	if !r.Recovery && r.hasSigned(n) {
		return false
	}
	var newest uint64
	for _, s := range n.Signatures {
		if len(s.Blob) > ed25519SigSize { // a cosignature, which starts with its time
			newest = max(newest, binary.BigEndian.Uint64(s.Blob))
		}
	}
	return newest > 0 && newest <= uint64(r.Signed.Unix())
}

func (n *Note) signedBy(key VKey) bool { return slices.ContainsFunc(n.Signatures, key.Matches) }

// hasSigned reports whether a checkpoint names a log key of the restored cluster.
func (r *Restore) hasSigned(n *Note) bool {
	return r.cluster != nil && slices.ContainsFunc(r.cluster.Logs, func(l TrustLog) bool { return n.signedBy(l.Key) })
}

// CheckPrefix verifies that a head extends the one from which the ledger continues. prove returns the
// consistency proof from a smaller size to that head.
func (r *Restore) CheckPrefix(size uint64, root nhi.Digest, prove func(from uint64) ([]nhi.Digest, error)) (err error) {
	var path []nhi.Digest
	switch {
	case r.Size == 0, r.Size == size && r.Root == root:
		return nil
	case r.Size < size:
		if path, err = prove(r.Size); err != nil {
			return err
		}
	}
	if err := VerifyConsistency(r.Size, size, path, r.Root, root); err != nil {
		return fmt.Errorf("the ledger does not extend checkpoint %d, which its admins have signed: %w", r.Size, err)
	}
	return nil
}

// Continue returns t with the restored cluster's log key and nodes in place of the earlier ones, or t
// itself unless it is from before the restore. Outside witnesses stay required. saved is the caller's
// newest checkpoint, or nil.
//
// Like [Trust.FollowHandovers], it is for clients that follow a ledger, not for audits.
func (r *Restore) Continue(t *Trust, saved *Note) *Trust {
	if r.cluster == nil {
		return t
	}
	outdated := saved != nil && (r.Supersedes(saved) || r.hasSigned(saved))
	for _, l := range t.Logs {
		if slices.ContainsFunc(r.cluster.Logs, func(own TrustLog) bool { return own.Key == l.Key }) {
			return t
		}
		_, known := t.until(l.Key.String())
		outdated = outdated || !known && slices.Contains(r.ended, l.Key)
	}
	if !outdated {
		return t
	}
	next := *t
	next.Logs = r.cluster.Logs
	if i := slices.IndexFunc(t.Groups, isNodeQuorum); i >= 0 {
		next.Witnesses = slices.Concat(r.cluster.Witnesses, t.Witnesses)
		next.Groups = slices.Concat(r.cluster.Groups, t.Groups[:i], t.Groups[i+1:])
	}
	return &next
}

// isNodeQuorum reports whether a group is the quorum of nodes, without members that its reader has added.
func isNodeQuorum(g TrustGroup) bool {
	return g.Name == NodeQuorum && !slices.ContainsFunc(g.Members, func(name string) bool {
		_, err := nhi.ParseID(name)
		return err != nil
	})
}
