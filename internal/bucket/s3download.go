package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/creto-systems/creto/internal/ctxtime"
)

const (
	// maxRange is the size of one request, because S3 refuses a GET of more than 5 TB.
	maxRange = 1 << 40
	// maxResumes is how many requests in a row can fail without new data.
	maxResumes  = 5
	resumeDelay = 100 * time.Millisecond // doubles with each of them
)

var (
	errStalled = errors.New("the store sent nothing for a minute")
	errChanged = errors.New("the object changed during the download")
	errNoRange = errors.New("the store did not send the requested range")
)

// s3Download reads an object in ranges. The SDK retries a request, but not the read of its body.
type s3Download struct {
	store *s3Store
	name  string
	ctx   context.Context

	etag   *string // of the first response
	size   int64   // of the object; -1 if the store does not say
	offset int64   // of the next byte
	end    int64   // of the current response; -1 if the store does not say

	body   io.ReadCloser // nil between requests
	cancel context.CancelCauseFunc
	stall  *time.Timer // limits each read, instead of the whole transfer
	cause  func() error
}

func (s *s3Store) download(ctx context.Context, name string) (io.ReadCloser, error) {
	d := &s3Download{store: s, name: name, ctx: ctx}
	return d, d.request()
}

// request asks for the range at the offset.
func (d *s3Download) request() error {
	ctx, cancel := context.WithCancelCause(d.ctx)
	d.cancel, d.cause = cancel, func() error { return context.Cause(ctx) }
	d.stall = time.AfterFunc(callTimeout, func() { cancel(errStalled) })
	defer d.stall.Stop()
	err := d.get(ctx)
	if err != nil {
		err = cmp.Or(d.cause(), err)
		_ = d.Close()
	}
	return err
}

func (d *s3Download) get(ctx context.Context) error {
	client, err := d.store.connect(ctx)
	if err != nil {
		return err
	}
	out, err := client.GetObject(ctx, &s3.GetObjectInput{
		Bucket: &d.store.bucket, Key: aws.String(d.store.prefix + d.name),
		Range: aws.String(fmt.Sprintf("bytes=%d-%d", d.offset, d.offset+maxRange-1)), IfMatch: d.etag,
	})
	switch status := httpStatus(err); {
	case status == http.StatusRequestedRangeNotSatisfiable && d.offset == 0: // the object is empty
		d.body, d.size, d.end = http.NoBody, 0, 0
		return nil
	case status == http.StatusPreconditionFailed:
		return errChanged
	case err != nil:
		return d.store.explainRead(err)
	}
	d.body = out.Body
	if d.etag != nil && aws.ToString(out.ETag) != *d.etag { // a store can ignore If-Match
		return errChanged
	}
	var first, last int64
	if out.ContentRange == nil { // the store has ignored the range
		d.size = *cmp.Or(out.ContentLength, aws.Int64(-1))
		last = d.size - 1
	} else if _, err := fmt.Sscanf(*out.ContentRange, "bytes %d-%d/%d", &first, &last, &d.size); err != nil || last < first {
		return errNoRange
	}
	if first != d.offset {
		return errNoRange
	}
	d.etag, d.end = out.ETag, last+1
	return nil
}

func (d *s3Download) Read(p []byte) (int, error) {
	for failures := 0; ; failures++ {
		n, err := d.readOnce(p)
		switch {
		case err == nil || err == io.EOF:
			return n, err
		case !d.canResume(err) || failures == maxResumes:
			return n, err
		case n > 0: // the next read resumes
			return n, nil
		}
		if ctxtime.Sleep(d.ctx, resumeDelay<<failures) != nil {
			return 0, err
		}
	}
}

// canResume needs an ETag, without which two responses could be of different objects. An error after
// the last byte is about the content.
func (d *s3Download) canResume(err error) bool {
	isFinal := err == errChanged || err == errNoRange || err == errMissing
	return !isFinal && d.etag != nil && d.offset != d.size
}

// readOnce returns io.EOF only at the end of the object. It closes a body that has ended or failed.
func (d *s3Download) readOnce(p []byte) (int, error) {
	if d.body == nil {
		if d.offset == d.size {
			return 0, io.EOF
		}
		if err := d.request(); err != nil {
			return 0, err
		}
	}
	d.stall.Reset(callTimeout)
	n, err := d.body.Read(p)
	d.stall.Stop()
	if d.offset += int64(n); err == nil {
		return n, nil
	}
	switch {
	case err != io.EOF:
		err = cmp.Or(d.cause(), err)
	case d.size < 0:
		d.size = d.offset
	case d.offset != d.end:
		err = io.ErrUnexpectedEOF
	case d.offset < d.size: // another range follows
		err = nil
	}
	_ = d.Close() // nothing more is read from it
	return n, err
}

func (d *s3Download) Close() error {
	d.cancel(nil)
	body := d.body
	if d.body = nil; body == nil {
		return nil
	}
	return body.Close()
}
