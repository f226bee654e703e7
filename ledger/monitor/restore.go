package monitor

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/ledger/adminhistory"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

func (m *Monitor) known() adminhistory.Client {
	known := adminhistory.Client{Trust: m.cfg.Trust, Proof: m.admins}
	if m.head != nil {
		known.Head = m.head.note
	}
	return known
}

func (m *Monitor) saveAdmins(proof []byte) error {
	if err := durable.ReplaceAndSync(filepath.Join(m.cfg.Dir, AdminsFile), proof, durable.Private); err != nil {
		return &diskError{fmt.Errorf("save the admins: %w", err)}
	}
	m.admins = proof
	return nil
}

// followRestore looks again at a node whose head was refused, if the ledger's admins have signed a
// restore. It reports a restore that has superseded the remembered head in seen.
func (m *Monitor) followRestore(ctx context.Context, s *source, h *head, proof []byte, refusal error, seen *Seen) error {
	restore, err := verify.VerifyRestore(proof, m.cfg.Trust.LedgerID)
	if err != nil {
		return refusal
	}
	known := m.known()
	if err := known.Confirm(proof, restore); err != nil {
		if fork, ok := errors.AsType[*ForkError](refusal); ok {
			fork.Err = fmt.Errorf("%w; %w", fork.Err, err)
			return fork
		}
		return err
	}
	saved := known.Head
	m.cfg.Trust = restore.Continue(m.cfg.Trust, saved)
	if saved == nil || !restore.Supersedes(saved) {
		return m.accept(ctx, s, h)
	}
	if restore.Supersedes(h.note) {
		return fmt.Errorf("the node has published no checkpoint since its restore: %s", restore)
	}
	if _, err := m.cfg.Trust.Endorse(h.note); err != nil {
		return err
	}
	if err := restore.CheckPrefix(h.Size, h.Root, func(from uint64) ([]nhi.Digest, error) { return s.tree(h.Size).consistency(ctx, from) }); err != nil {
		return err
	}
	file := filepath.Join(m.cfg.Dir, fmt.Sprintf("before-restore-%d-%x.note", m.head.Size, m.head.Root[:4]))
	if err := durable.ReplaceAndSync(file, m.head.raw, durable.Private); err != nil {
		return &diskError{fmt.Errorf("keep the checkpoint from before the restore: %w", err)}
	}
	// With only the new head saved, a restart would no longer find the restore confirmed.
	if known.ShouldSave(proof) {
		if err := m.saveAdmins(proof); err != nil {
			return err
		}
	}
	seen.Restore, seen.Kept = restore, file
	return m.remember(h)
}
