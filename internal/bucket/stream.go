package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

var errStalled = errors.New("the store sent nothing for a minute")

// Large is a reader for [Bucket.Upload] that can have more than 625 GiB. On S3, the upload holds a
// 10,000th of MaxBytes in memory, and ends at the store's limit of 48.8 TiB.
type Large struct {
	io.Reader
	MaxBytes int64
}

func (b *bucket) Upload(ctx context.Context, name string, r io.Reader) error {
	if err := b.checkName("write", name); err != nil {
		return err
	}
	return b.explain(ctx, "write "+name, b.store.upload(ctx, name, r))
}

func (b *bucket) Download(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := b.checkName("read", name); err != nil {
		return nil, err
	}
	d := &download{bucket: b, name: name}
	d.ctx, d.cancel = context.WithCancelCause(ctx)
	d.stall = time.AfterFunc(callTimeout, func() { d.cancel(errStalled) })
	defer d.stall.Stop()
	body, _, err := b.store.open(d.ctx, name)
	if err != nil {
		defer d.cancel(nil)
		return nil, b.explain(d.ctx, "read "+name, err)
	}
	d.body = body
	return d, nil
}

// download limits the time of each read instead of the whole transfer.
type download struct {
	bucket *bucket
	name   string
	body   io.ReadCloser
	ctx    context.Context
	cancel context.CancelCauseFunc
	stall  *time.Timer
}

func (d *download) Read(p []byte) (int, error) {
	if err := d.ctx.Err(); err != nil { // a file ignores the context
		return 0, d.bucket.explain(d.ctx, "read "+d.name, err)
	}
	d.stall.Reset(callTimeout)
	defer d.stall.Stop()
	n, err := d.body.Read(p)
	if err != nil && err != io.EOF {
		err = d.bucket.explain(d.ctx, "read "+d.name, fmt.Errorf("the transfer was interrupted: %w", err))
	}
	return n, err
}

func (d *download) Close() error {
	d.cancel(nil)
	return d.body.Close()
}

func (b *bucket) AbortUploads(ctx context.Context, dir string) error {
	return b.callOn(ctx, "abort unfinished uploads in", dir, func(ctx context.Context) error {
		return b.store.abortUploads(ctx, dir+"/")
	})
}
