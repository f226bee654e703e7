package bucket

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

const (
	// stepTimeout bounds the transfer of one part, and the completion, which can take minutes.
	stepTimeout = 10 * time.Minute
	// abortTimeout is short, so that a canceled upload does not delay a shutdown.
	abortTimeout = 2 * time.Second
)

// S3 allows 10,000 parts of 5 MiB to 5 GiB, and a smaller last one. Tests lower these.
var minPartSize, maxPartSize, maxParts int64 = 64 << 20, 5 << 30, 10_000

// partSize returns the size of every part of an upload. Parts cannot grow as it goes, because some
// stores need them to be equal.
func partSize(r io.Reader) int64 {
	large, _ := r.(Large)
	return min(max(minPartSize, large.MaxBytes/maxParts+1), maxPartSize)
}

var errSlowStep = errors.New("the store did not finish a step of the upload within ten minutes")

// multipart is an upload in progress.
type multipart struct {
	store *s3Store
	key   string
	id    *string
	parts []types.CompletedPart
	// repeatHeaders is set once the store has denied a step without the URL's headers.
	repeatHeaders bool
}

func (s *s3Store) upload(ctx context.Context, name string, r io.Reader) error {
	m := &multipart{store: s, key: s.prefix + name}
	if err := m.step(ctx, m.start); err != nil {
		return err
	}
	err := m.send(ctx, r)
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_ = s.abort(ctx, &m.key, m.id) // AbortUploads finds what remains
	}
	return err
}

// step makes one request. It connects each time, because credentials can expire during an upload.
func (m *multipart) step(ctx context.Context, do func(context.Context, *s3.Client) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, stepTimeout, errSlowStep)
	defer cancel()
	client, err := m.store.connect(ctx)
	if err != nil {
		return err
	}
	err = do(ctx, client)
	// S3 takes the headers only at the start of an upload, but MinIO applies a policy to every step.
	if m.id != nil && !m.repeatHeaders && errorCode(err) == "AccessDenied" {
		m.repeatHeaders = true
		if again := do(ctx, client); httpStatus(again) != http.StatusBadRequest { // that is S3 refusing them
			err = again
		}
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	case httpStatus(err) == http.StatusPreconditionFailed:
		return errExists
	default:
		return m.store.explain(err, "s3:PutObject"+writeAdvice)
	}
}

func (m *multipart) addHeaders(o *s3.Options) {
	if m.repeatHeaders {
		m.store.addHeaders(o)
	}
}

func (m *multipart) start(ctx context.Context, client *s3.Client) error {
	out, err := client.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: &m.store.bucket, Key: &m.key}, m.store.addHeaders)
	if err != nil {
		return err
	}
	m.id = out.UploadId
	return nil
}

func (m *multipart) send(ctx context.Context, r io.Reader) error {
	var part bytes.Buffer
	size := partSize(r)
	part.Grow(int(size) + bytes.MinRead)
	for {
		part.Reset()
		n, err := io.CopyN(&part, r, size)
		switch {
		case err != nil && err != io.EOF:
			return err
		case n == 0 && len(m.parts) > 0: // an empty object has one empty part
			return m.step(ctx, m.complete)
		case int64(len(m.parts)) == maxParts:
			return fmt.Errorf("the object is larger than %d GiB, the limit for %d parts of %d MiB", maxParts*size>>30, maxParts, size>>20)
		}
		err = m.step(ctx, func(ctx context.Context, client *s3.Client) error { return m.add(ctx, client, part.Bytes()) })
		if err != nil {
			return err
		}
	}
}

func (m *multipart) add(ctx context.Context, client *s3.Client, data []byte) error {
	number := aws.Int32(int32(len(m.parts) + 1))
	in := &s3.UploadPartInput{
		Bucket: &m.store.bucket, Key: &m.key, UploadId: m.id, PartNumber: number, Body: bytes.NewReader(data),
	}
	// The SDK would send a checksum in a trailer, which many stores reject.
	out, err := client.UploadPart(ctx, in, m.addHeaders, func(o *s3.Options) {
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
	})
	if err != nil {
		return err
	}
	m.parts = append(m.parts, types.CompletedPart{PartNumber: number, ETag: out.ETag})
	return nil
}

func (m *multipart) complete(ctx context.Context, client *s3.Client) error {
	return m.store.ifAbsent(func(condition *string) error {
		_, err := client.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
			Bucket: &m.store.bucket, Key: &m.key, UploadId: m.id, IfNoneMatch: condition,
			MultipartUpload: &types.CompletedMultipartUpload{Parts: m.parts},
		}, m.addHeaders)
		return err
	})
}

// abortUploads handles one page of up to 1,000 uploads. MinIO lists none for a prefix, but removes
// stale uploads by itself.
func (s *s3Store) abortUploads(ctx context.Context, prefix string) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	out, err := client.ListMultipartUploads(ctx, &s3.ListMultipartUploadsInput{Bucket: &s.bucket, Prefix: aws.String(s.prefix + prefix)})
	if err != nil {
		return s.explain(err, "s3:ListBucketMultipartUploads")
	}
	for _, u := range out.Uploads {
		if err := s.abort(ctx, u.Key, u.UploadId); err != nil {
			return err
		}
	}
	return nil
}

func (s *s3Store) abort(ctx context.Context, key, id *string) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	_, err = client.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: &s.bucket, Key: key, UploadId: id})
	if errorCode(err) == "NoSuchUpload" {
		return nil
	}
	return s.explain(err, "s3:AbortMultipartUpload")
}
