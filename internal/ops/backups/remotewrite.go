package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/creto-systems/creto/internal/evidence"
	"github.com/creto-systems/creto/internal/lib/bucket"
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
	e.took = max(0, time.Since(e.at))
	// The marker exists already if the response to the first request was lost.
	if err := r.cfg.Bucket.Create(ctx, e.marker(), nil, e.at); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	e.hasState, e.hasKeyring, e.marked = true, true, true
	return nil
}

// upload writes one object, then reads it back and verifies it. It returns the size.
func (r *Remote) upload(ctx context.Context, name string, content backup.Content, maxBytes int64) (int64, error) {
	source, err := r.cfg.Cluster.Open(ctx, content)
	if err != nil {
		return 0, err
	}
	var data io.Reader = source
	if r.cfg.CheckSpace != nil {
		data = &spaceGuard{source: source, check: r.cfg.CheckSpace}
	}
	err = r.cfg.Bucket.Upload(ctx, name, bucket.Large{Reader: data, MaxBytes: maxBytes})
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
