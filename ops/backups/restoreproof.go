package backups

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// A restored or recovered cluster writes its [verify.RestoreProof] before its first backup:
//
//	ledger-ID/state/proof-restored-ID.creto-restore
//
// Only this object tells another cluster that it was replaced, because the admins have signed it.
const proofSuffix = ".creto-restore"

func proofName(l Ledger) string {
	return ledgerDir(l.ID) + stateDir + "/proof-restored-" + l.Restore + proofSuffix
}

// restoreID returns Ledger.Restore for the hash of a statement.
func restoreID(statement nhi.Digest) string { return hex.EncodeToString(statement[:4]) }

// signedRestore is the last restore or recovery of a verified proof.
type signedRestore struct {
	signed time.Time
	ids    []string // of all restores that lead to it, and then its own
}

func (s *signedRestore) id() string { return s.ids[len(s.ids)-1] }

// verifyProof returns nil unless the ledger's admins have signed a restore or recovery.
func verifyProof(proof []byte, id nhi.Digest) *signedRestore {
	var p verify.RestoreProof
	r, err := verify.VerifyRestore(proof, id)
	if err != nil || canon.UnmarshalMax(proof, &p, verify.MaxRestoreProof) != nil {
		return nil
	}
	s := &signedRestore{signed: r.Signed}
	for _, step := range p.Steps {
		if step.Signature != nil {
			continue
		}
		signed, _, err := ledger.DecodeSignedContinuation(step.Payload)
		if err != nil {
			return nil
		}
		s.ids = append(s.ids, restoreID(sha256.Sum256(signed.Statement)))
	}
	return s
}

// replaces reports whether s is later than own, which is nil for a cluster that was never restored.
// Times decide only between two restores of which neither continues the other.
func (s *signedRestore) replaces(own *signedRestore) bool {
	switch {
	case own == nil:
		return true
	case slices.Contains(own.ids, s.id()):
		return false
	}
	return slices.Contains(s.ids, own.id()) || s.signed.After(own.signed)
}

// proofs verifies the proofs in the bucket, each once for as long as it is listed.
type proofs struct {
	bucket  bucket.Bucket
	cluster Cluster

	mu       sync.Mutex
	verified map[bucket.Object]*signedRestore // nil for an object that is no valid proof
	own      *signedRestore                   // nil before the first restore
	encoded  []byte                           // of own
}

// refresh reads the cluster's own proof and the new ones of a listing. The caller holds mu.
func (p *proofs) refresh(ctx context.Context, listed *listing, l Ledger) (err error) {
	if l.Restore != "" && (p.own == nil || p.own.id() != l.Restore) {
		if p.encoded, err = p.cluster.RestoreProof(); err != nil {
			return fmt.Errorf("read the cluster's restore proof: %w", err)
		}
		p.own = verifyProof(p.encoded, l.ID)
	}
	verified := map[bucket.Object]*signedRestore{}
	for _, o := range listed.states {
		if !strings.HasSuffix(o.Name, proofSuffix) {
			continue
		}
		s, known := p.verified[o]
		if !known && !o.Cold && o.Size <= verify.MaxRestoreProof {
			proof, err := p.bucket.Get(ctx, o.Name, verify.MaxRestoreProof)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			} else if err != nil {
				return err
			}
			s = verifyProof(proof, l.ID)
		}
		verified[o] = s
	}
	p.verified = verified
	return nil
}

// checkReplaced returns an error that matches ErrReplaced if the bucket has the proof of a later restore.
func (p *proofs) checkReplaced(ctx context.Context, listed *listing, l Ledger) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.refresh(ctx, listed, l); err != nil {
		return err
	}
	own := p.own
	if own == nil && l.Restore != "" { // its log does not prove its restore
		own = &signedRestore{signed: l.Restored, ids: []string{l.Restore}}
	}
	for _, o := range listed.states {
		if s := p.verified[o]; s != nil && s.replaces(own) {
			return fmt.Errorf("%w: the admins signed it at %s, as %s shows, and the restored cluster's objects have -restored-%s in their names",
				ErrReplaced, formatTime(s.signed), o.Name, s.id())
		}
	}
	return nil
}

// publish writes the cluster's own proof, unless the last checkReplaced has found it intact.
func (p *proofs) publish(ctx context.Context, l Ledger) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.own == nil {
		return nil
	}
	name := proofName(l)
	for o, s := range p.verified {
		if o.Name != name {
			continue
		}
		if s != nil && s.id() == l.Restore {
			return nil
		}
		if err := p.bucket.Delete(ctx, name); err != nil {
			return err
		}
		delete(p.verified, o)
	}
	if err := p.bucket.Create(ctx, name, p.encoded, time.Now()); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}
