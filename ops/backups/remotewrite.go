package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger/backup"
)

// write uploads and verifies the objects of a backup, and completes e. maxBytes bounds its state.
func (r *Remote) write(ctx context.Context, e *entry, maxBytes int64) (err error) {
	if e.bytes, err = r.upload(ctx, e.state(), backup.State, maxBytes); err != nil {
		return err
	}
	// The keyring comes second, so that it has the key of every addendum in the state.
	if _, err := r.upload(ctx, e.keyring(), backup.Keyring, 0); err != nil {
		return err
	}
	return r.mark(ctx, e)
}

// writeBase is write for a backup that the log continues. The state and the keyring are of one
// snapshot, because some commands read record keys.
func (r *Remote) writeBase(ctx context.Context, e *entry, maxBytes int64) error {
	base, err := r.cfg.Log.OpenBase(ctx)
	if err != nil {
		return err
	}
	defer base.Close()
	e.index = base.Index
	if err := r.createMarker(ctx, e.baseMarker(), e.at); err != nil {
		return err
	}
	if _, err := r.store(ctx, e.keyring(), io.NopCloser(base.Keyring), 0); err != nil {
		return err
	}
	if e.bytes, err = r.store(ctx, e.state(), io.NopCloser(base.State), maxBytes); err != nil {
		return err
	}
	// The log must reach the base first, or a rollback to just before the base would go unnoticed.
	return r.log.flush(ctx, func() (entry, error) {
		err := r.mark(ctx, e)
		return *e, err
	})
}

// mark completes a backup whose state and keyring are verified.
func (r *Remote) mark(ctx context.Context, e *entry) error {
	e.took = max(0, time.Since(e.at))
	if err := r.createMarker(ctx, e.marker(), e.at); err != nil {
		return err
	}
	e.hasState, e.hasKeyring, e.marked = true, true, true
	return nil
}

func (r *Remote) createMarker(ctx context.Context, name string, at time.Time) error {
	// The marker exists already if the response to the first request was lost.
	if err := r.cfg.Bucket.Create(ctx, name, nil, at); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

func (r *Remote) upload(ctx context.Context, name string, content backup.Content, maxBytes int64) (int64, error) {
	source, err := r.cfg.Cluster.Open(ctx, content)
	if err != nil {
		return 0, err
	}
	return r.store(ctx, name, source, maxBytes)
}

// store writes one object and closes its source, then reads it back and verifies it. It returns the size.
func (r *Remote) store(ctx context.Context, name string, source io.ReadCloser, maxBytes int64) (int64, error) {
	var data io.Reader = source
	if r.cfg.CheckSpace != nil {
		data = &spaceGuard{source: source, check: r.cfg.CheckSpace}
	}
	err := r.cfg.Bucket.Upload(ctx, name, bucket.Large{Reader: data, MaxBytes: maxBytes})
	if err := errors.Join(err, source.Close()); err != nil {
		return 0, err
	}
	trust, err := r.cfg.Cluster.Trust()
	if err != nil {
		return 0, err
	}
	stored, err := r.cfg.Bucket.Download(ctx, name)
	if err != nil {
		return 0, err
	}
	defer stored.Close()
	result, err := evidence.VerifyStream(ctx, stored, trust, evidence.Options{})
	if err != nil {
		return 0, fmt.Errorf("verify %s: %w", name, err)
	}
	return result.Bytes, nil
}
