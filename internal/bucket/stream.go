package bucket

import (
	"context"
	"fmt"
	"io"
)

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
	body, err := b.store.download(ctx, name)
	if err != nil {
		return nil, b.explain(ctx, "read "+name, err)
	}
	return &download{ReadCloser: body, ctx: ctx, bucket: b, name: name}, nil
}

// download adds the bucket and the object to the errors of a body.
type download struct {
	io.ReadCloser
	ctx    context.Context
	bucket *bucket
	name   string
}

func (d *download) Read(p []byte) (int, error) {
	if err := d.ctx.Err(); err != nil { // a file ignores the context
		return 0, d.bucket.explain(d.ctx, "read "+d.name, err)
	}
	n, err := d.ReadCloser.Read(p)
	if err != nil && err != io.EOF {
		err = d.bucket.explain(d.ctx, "read "+d.name, fmt.Errorf("the transfer was interrupted: %w", err))
	}
	return n, err
}

func (b *bucket) AbortUploads(ctx context.Context, dir string) error {
	return b.callOn(ctx, "abort unfinished uploads in", dir, func(ctx context.Context) error {
		return b.store.abortUploads(ctx, dir+"/")
	})
}
