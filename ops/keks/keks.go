// Package keks finds the key-encryption keys that the ledger needs and a node's settings lack.
package keks

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/keyring"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// A node's keys change only at its start. Later counts find those that other nodes have used.
const (
	countInterval = 24 * time.Hour
	retryInterval = time.Minute
)

// Ring is a node's keys, and what it knows about the missing ones.
type Ring struct {
	*keyring.Ring
	missing atomic.Pointer[map[string]uint64]
}

// Watch counts the record keys of each missing key until ctx ends.
func (r *Ring) Watch(ctx context.Context, log *ledger.Log, logger *slog.Logger) error {
	for {
		wait := countInterval
		if err := r.count(ctx, log); err != nil && ctx.Err() == nil {
			logger.Warn("cannot check for missing key-encryption keys", "err", err)
			wait = retryInterval
		}
		if err := ctxtime.Sleep(ctx, wait); err != nil {
			return err
		}
	}
}

func (r *Ring) count(ctx context.Context, log *ledger.Log) error {
	missing := map[string]uint64{}
	snap, err := log.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		r.missing.Store(&missing)
		return nil
	} else if err != nil {
		return err
	}
	defer snap.Close()
	uses, err := backup.CountKEKs(ctx, snap)
	if err != nil {
		return err
	}
	for _, use := range uses {
		if r.KEK(use.KEK) == nil {
			missing[use.KEK.String()] = use.Keys
		}
	}
	r.missing.Store(&missing)
	return nil
}

// Status returns the result of the last count.
func (r *Ring) Status() *cretov1.KeyEncryptionStatus {
	st := new(cretov1.KeyEncryptionStatus)
	if missing := r.missing.Load(); missing != nil {
		st.Counted, st.Missing = true, *missing
	}
	if current := r.ID(); r.KEK(current) == nil {
		st.MissingCurrent = current.String()
	}
	return st
}
