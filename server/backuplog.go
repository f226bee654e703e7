package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/backups"
	"github.com/creto-systems/creto/server/datadir"
)

// These methods implement [backups.LogSource].

func (s backupSource) Snapshot(ctx context.Context) (*ledger.Snapshot, error) {
	if s.unproven.Load() {
		return nil, errUnproven
	}
	if err := s.catchUp(ctx); err != nil {
		return nil, err
	}
	return s.ledger.Read()
}

func (s backupSource) Commands(first, last uint64, visit func(ledger.Entry) error) error {
	err := s.raft.Commands(first, last, func(e consensus.Entry) error { return visit(ledger.Entry(e)) })
	if errors.Is(err, consensus.ErrNotRetained) {
		err = fmt.Errorf("%w: %w", backups.ErrNotRetained, err)
	}
	return err
}

func (s backupSource) OpenBase(ctx context.Context) (*backups.Base, error) {
	if err := s.checkVote(ctx); err != nil {
		return nil, err
	}
	index, stream, err := s.stream(ctx, nil, backup.Keyring, backup.State)
	if err != nil {
		return nil, err
	}
	return &backups.Base{Closer: stream, Index: index, Keyring: stream.files[0], State: stream.files[1]}, nil
}

func (s backupSource) Signer() (nhi.ID, nhi.Signer) { return s.identity.ID, s.identity.Key }

func (s backupSource) Skips() ([][]byte, error) { return datadir.Skips(s.cfg.DataDir) }

func (r *remoteBackups) superseded() bool { return r.writer != nil && r.writer.Superseded() != nil }
