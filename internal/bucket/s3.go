package bucket

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

const (
	sseHeader    = "X-Amz-Server-Side-Encryption"
	kmsKeyHeader = "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"
	aclHeader    = "X-Amz-Acl"
)

// shortPage is the size of a page of a listing that ends at a name.
const shortPage = 50

// s3Store keeps objects in Amazon S3 or a compatible store.
type s3Store struct {
	bucket, prefix   string // prefix is empty or ends with a slash
	endpoint, region string // from the URL; they override the environment
	sse, kmsKey, acl string // of new objects; a bucket's policy can require them

	client atomic.Pointer[s3.Client] // nil until the first call, and after a credential failure
	// refusesConditions is set once the store has answered 501 to If-None-Match, as Backblaze B2 does.
	refusesConditions atomic.Bool
	// refusesLockQuery is set once it has answered 400 to the question about Object Lock.
	refusesLockQuery atomic.Bool
}

func (s *s3Store) create(ctx context.Context, name string, data []byte, lockFrom time.Time) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	mode, days, err := s.defaultLock(ctx, client)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(data)
	in := &s3.PutObjectInput{
		Bucket: &s.bucket, Key: aws.String(s.prefix + name),
		// Object Lock requires a checksum. One that is given in advance goes in a header, which more
		// stores accept than a trailer.
		ChecksumAlgorithm: types.ChecksumAlgorithmSha256, ChecksumSHA256: aws.String(base64.StdEncoding.EncodeToString(sum[:])),
	}
	permission := "s3:PutObject"
	if days > 0 && days != EventHold { // an explicit lock would replace the default's hold
		in.ObjectLockMode, in.ObjectLockRetainUntilDate = types.ObjectLockMode(mode), aws.Time(lockUntil(lockFrom, time.Now(), days))
		permission += " and s3:PutObjectRetention"
	}
	err = s.ifAbsent(func(condition *string) error {
		in.Body, in.IfNoneMatch = bytes.NewReader(data), condition
		_, err := client.PutObject(ctx, in, s.addHeaders)
		return err
	})
	if httpStatus(err) == http.StatusPreconditionFailed {
		return errExists
	}
	return s.explain(err, permission+writeAdvice)
}

// ifAbsent calls write with the value of If-None-Match. A store that refuses the header is treated like
// one that ignores it, which the bucket's check reports.
func (s *s3Store) ifAbsent(write func(condition *string) error) error {
	if !s.refusesConditions.Load() {
		if err := write(aws.String("*")); !notImplemented(err) {
			return err
		}
	}
	err := write(nil)
	if err == nil {
		s.refusesConditions.Store(true)
	}
	return err
}

const writeAdvice = " (with KMS, also kms:GenerateDataKey and kms:Decrypt), and the URL must set " +
	"any sse, kms_key or acl that the bucket's policy requires"

func (s *s3Store) addHeaders(o *s3.Options) {
	for name, value := range map[string]string{sseHeader: s.sse, kmsKeyHeader: s.kmsKey, aclHeader: s.acl} {
		if value != "" {
			o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue(name, value))
		}
	}
}

// lockUntil returns the end of a new object's lock. S3 refuses a time in the past.
func lockUntil(from, now time.Time, days int) time.Time {
	if from.After(now) {
		from = now
	}
	until, earliest := from.UTC().AddDate(0, 0, days), now.UTC().Add(time.Minute)
	if until.Before(earliest) {
		return earliest
	}
	return until
}

func (s *s3Store) open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	client, err := s.connect(ctx)
	if err != nil {
		return nil, 0, err
	}
	out, err := client.GetObject(ctx, &s3.GetObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + name)})
	if err != nil {
		return nil, 0, s.explainRead(err)
	}
	return out.Body, aws.ToInt64(out.ContentLength), nil
}

func (s *s3Store) explainRead(err error) error {
	if errorCode(err) == "NoSuchKey" {
		return errMissing
	}
	// Without s3:ListBucket, S3 reports a missing object as access denied.
	return s.explain(err, "s3:GetObject and s3:ListBucket (with KMS, also kms:Decrypt)")
}

func (s *s3Store) list(ctx context.Context, prefix string, names nameRange, page string) (objects []Object, next string, err error) {
	client, err := s.connect(ctx)
	if err != nil {
		return nil, "", err
	}
	in := &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: aws.String(s.prefix + prefix)}
	if page != "" {
		in.ContinuationToken = &page
	} else if names.after != "" {
		in.StartAfter = aws.String(s.prefix + names.after)
	}
	if names.before != "" { // S3 has no upper limit for names, and sends them in order
		in.MaxKeys = aws.Int32(shortPage)
	}
	out, err := client.ListObjectsV2(ctx, in)
	if err != nil {
		return nil, "", s.explain(err, "s3:ListBucket")
	}
	for _, o := range out.Contents {
		cold := o.StorageClass == types.ObjectStorageClassGlacier || o.StorageClass == types.ObjectStorageClassDeepArchive
		objects = append(objects, Object{Name: strings.TrimPrefix(aws.ToString(o.Key), s.prefix), Size: aws.ToInt64(o.Size), Cold: cold})
	}
	if !aws.ToBool(out.IsTruncated) || len(objects) > 0 && names.endsBefore(objects[len(objects)-1].Name) {
		return objects, "", nil
	}
	if next = aws.ToString(out.NextContinuationToken); next == "" || next == page {
		return nil, "", errors.New("the store cut the list short without a token for the next page")
	}
	return objects, next, nil
}

func (s *s3Store) listVersions(ctx context.Context, prefix string) (objects []Object, err error) {
	client, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	in := &s3.ListObjectVersionsInput{Bucket: &s.bucket, Prefix: aws.String(s.prefix + prefix)}
	for pages := s3.NewListObjectVersionsPaginator(client, in); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if notImplemented(err) {
			return nil, errors.ErrUnsupported
		}
		if err != nil {
			return nil, s.explain(err, "s3:ListBucketVersions")
		}
		for _, v := range page.Versions {
			objects = append(objects, Object{Name: strings.TrimPrefix(aws.ToString(v.Key), s.prefix), Size: aws.ToInt64(v.Size)})
		}
	}
	return objects, nil
}

// delete names each version, because a plain delete only hides a versioned object, even a locked one.
func (s *s3Store) delete(ctx context.Context, name string) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	key := s.prefix + name
	versions, err := s.versions(ctx, client, key)
	if err != nil {
		return err
	}
	for _, version := range versions {
		_, err := client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: &key, VersionId: version})
		if code := errorCode(err); err != nil && code != "NoSuchKey" && code != "NoSuchVersion" {
			return s.explain(err, "s3:DeleteObjectVersion, and the object must not be locked")
		}
	}
	return nil
}

// versions returns the IDs of an object's versions and then of its delete markers. For a store
// without versioning, it returns one nil ID.
func (s *s3Store) versions(ctx context.Context, client *s3.Client, key string) ([]*string, error) {
	var versions, markers []*string
	for pages := s3.NewListObjectVersionsPaginator(client, &s3.ListObjectVersionsInput{Bucket: &s.bucket, Prefix: &key}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if notImplemented(err) {
			return []*string{nil}, nil
		}
		if err != nil {
			return nil, s.explain(err, "s3:ListBucketVersions")
		}
		for _, v := range page.Versions {
			if aws.ToString(v.Key) == key {
				versions = append(versions, v.VersionId)
			}
		}
		for _, m := range page.DeleteMarkers {
			if aws.ToString(m.Key) == key {
				markers = append(markers, m.VersionId)
			}
		}
	}
	return append(versions, markers...), nil
}

func (s *s3Store) lockDays(ctx context.Context) (uint64, error) {
	client, err := s.connect(ctx)
	if err != nil {
		return 0, err
	}
	_, days, err := s.defaultLock(ctx, client)
	return uint64(days), err
}

func (s *s3Store) hasObjectLock(ctx context.Context) (bool, error) {
	client, err := s.connect(ctx)
	if err != nil {
		return false, err
	}
	c, err := s.lockConfiguration(ctx, client)
	return c != nil && c.ObjectLockEnabled == types.ObjectLockEnabledEnabled, err
}

// lockConfiguration returns nil without Object Lock. It asks the store each time, because an
// operator can change the setting at any time.
func (s *s3Store) lockConfiguration(ctx context.Context, client *s3.Client) (*types.ObjectLockConfiguration, error) {
	out, err := client.GetObjectLockConfiguration(ctx, &s3.GetObjectLockConfigurationInput{Bucket: &s.bucket})
	if strings.HasPrefix(errorCode(err), "ObjectLockConfigurationNotFound") || notImplemented(err) {
		return nil, nil
	}
	// Other codes with this status are about the credentials or the region.
	if httpStatus(err) == http.StatusBadRequest && slices.Contains([]string{"BadRequest", "InvalidArgument", "InvalidRequest", "NotSupported"}, errorCode(err)) {
		s.refusesLockQuery.Store(true)
		return nil, nil
	}
	if err != nil {
		return nil, s.explain(err, "s3:GetBucketObjectLockConfiguration")
	}
	return out.ObjectLockConfiguration, nil
}

func (s *s3Store) defaultLock(ctx context.Context, client *s3.Client) (mode types.ObjectLockRetentionMode, days int, err error) {
	c, err := s.lockConfiguration(ctx, client)
	if c == nil || c.Rule == nil || c.Rule.DefaultRetention == nil {
		return "", 0, err
	}
	r := c.Rule.DefaultRetention
	if r.DefaultEventHold != nil {
		return r.Mode, EventHold, nil
	}
	if days = int(aws.ToInt32(r.Days)) + 365*int(aws.ToInt32(r.Years)); days < 0 {
		return "", 0, fmt.Errorf("the store reports an invalid Object Lock retention of %d days", days)
	}
	return r.Mode, days, nil
}

// RefusedLockQuery reports whether a bucket counts as not locked only because its store has refused the question.
func RefusedLockQuery(b Bucket) bool {
	own, _ := b.(*bucket)
	s, ok := own.store.(*s3Store)
	return ok && s.refusesLockQuery.Load()
}
