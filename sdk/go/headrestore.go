package creto

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Restore is a restore or recovery that [Client.CheckHead] has accepted.
type Restore struct {
	*verify.Restore
	File string // the checkpoint that was saved before, kept as evidence
}

// String says what has happened and where the evidence is.
func (r *Restore) String() string {
	return fmt.Sprintf("%s; the checkpoint from before is kept in %s", r.Restore, r.File)
}

func (k *headCheck) restoreProof(ctx context.Context) ([]byte, error) {
	resp, err := cretov1.NewLedgerServiceClient(k.client).GetTrust(ctx, &cretov1.GetTrustRequest{WithRestoreProof: true})
	return resp.GetRestoreProof(), err
}

// saveAdmins saves the cluster's admins before its head, so that the store has no head that is newer
// than they are. A cluster that refuses to show them leaves the saved ones.
func (k *headCheck) saveAdmins(ctx context.Context, t *verify.Trust, before []byte) error {
	proof, err := k.restoreProof(ctx)
	if unasked(err) {
		return notCompared(fmt.Errorf("get the ledger's admins: %w", err))
	}
	return k.store.saveAdmins(ctx, t, before, proof)
}

// followRestore repeats a check that has failed with refusal, if the ledger's admins have signed a restore.
func (k *headCheck) followRestore(ctx context.Context, before, shown []byte, refusal error) (_ Head, grown bool, _ error) {
	proof, err := k.restoreProof(ctx)
	if err != nil {
		return Head{}, false, refusal
	}
	restore, err := verify.VerifyRestore(proof, k.trust.LedgerID)
	if err != nil {
		return Head{}, false, refusal
	}
	known, err := k.store.known(k.trust, before)
	if err == nil {
		err = known.Confirm(proof, restore)
	}
	if err != nil {
		return Head{}, false, err
	}
	old, saved, _ := parseHead(before) // nil if there is none
	k.trust = restore.Continue(k.trust, saved)
	if saved == nil || !restore.Supersedes(saved) {
		return k.check(ctx, before, shown)
	}
	next, note, err := parseHead(shown)
	if err != nil || next.Size < restore.Size || restore.Supersedes(note) {
		return Head{}, false, fmt.Errorf("%w: the cluster has published none since its restore", ErrHeadNotCompared)
	}
	if _, err := k.trust.Endorse(note); err != nil {
		return Head{}, false, fmt.Errorf("check head: %w", err)
	}
	err = restore.CheckPrefix(next.Size, next.Root, func(from uint64) ([]nhi.Digest, error) {
		path, _, err := k.consistency(ctx, from, next.Size)
		return path, notCompared(err)
	})
	if errors.Is(err, ErrHeadNotCompared) {
		return Head{}, false, err
	} else if err != nil {
		return Head{}, false, errors.Join(refusal, err)
	}
	file := filepath.Join(k.store.dir, fmt.Sprintf("before-restore-%x-%d-%x.note", k.trust.LedgerID[:8], old.Size, old.Root[:4]))
	if err := durable.ReplaceAndSync(file, before, durable.Private); err != nil {
		return Head{}, false, fmt.Errorf("keep the checkpoint from before the restore: %w", err)
	}
	next.Restore = &Restore{restore, file}
	return next, true, nil
}
