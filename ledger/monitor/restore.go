package monitor

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// followRestore looks again at a node whose head was refused, if the ledger's admins have signed a
// restore. It reports a restore that has superseded the remembered head in seen.
func (m *Monitor) followRestore(ctx context.Context, s *source, h *head, refusal error, seen *Seen) error {
	proof, err := s.get(ctx, "/spine/restore", verify.MaxRestoreProof)
	if err != nil {
		return refusal
	}
	restore, err := verify.VerifyRestore(proof, m.cfg.Trust.LedgerID)
	if err != nil {
		return refusal
	}
	var saved *verify.Note
	if m.head != nil {
		saved = m.head.note
	}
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
	seen.Restore, seen.Kept = restore, file
	return m.remember(h)
}
