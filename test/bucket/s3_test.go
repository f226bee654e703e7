package bucket_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ops/backups"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/internal/seaweed"
	"github.com/creto-systems/creto/test/lane"
)

func TestSeaweedFS(t *testing.T) {
	lane.Long(t)
	if !lane.Offline(t) {
		return
	}
	store := seaweed.Start(t)
	store.Setenv(t)
	store.CreateBucket(t, "plain", 0)
	store.CreateBucket(t, "locked", 30)
	store.CreateBucket(t, "versioned", 0)
	_, err := store.Client.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
		Bucket: aws.String("versioned"), VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})
	expect.NoError(t, err)

	for _, name := range []string{"plain", "versioned"} {
		t.Run(name, func(t *testing.T) {
			n := 0
			testBehavior(t, func(t *testing.T) bucket.Bucket {
				n++
				return open(t, store.URL(fmt.Sprintf("%s/a%%20b+c/%d/", name, n)))
			})
		})
	}

	t.Run("deletes every version", func(t *testing.T) {
		b, name, key := open(t, store.URL("versioned")), aws.String("versioned"), aws.String(object)
		for range 2 {
			create(t, b, object, "hidden")
			_, err := store.Client.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: name, Key: key})
			expect.NoError(t, err)
		}
		if got, err := b.List(t.Context(), "tenant"); len(got) != 0 || err != nil {
			t.Errorf("got objects %v, %v, want none", got, err)
		}
		if got, err := b.ListVersions(t.Context(), "tenant"); len(got) != 2 || err != nil {
			t.Errorf("got versions %v, %v, want the two hidden ones", got, err)
		}
		expect.NoError(t, b.Delete(t.Context(), object))
		left, err := store.Client.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: name, Prefix: key})
		expect.NoError(t, err)
		if n := len(left.Versions) + len(left.DeleteMarkers); n != 0 {
			t.Errorf("got %d versions and delete markers, want none", n)
		}
	})

	t.Run("check", func(t *testing.T) {
		for _, name := range []string{"plain", "versioned", "locked"} {
			for range 2 {
				expect.NoError(t, check(t, open(t, store.URL(name+"/check"))))
			}
			if got, err := open(t, store.URL(name)).ListVersions(t.Context(), "check"); len(got) != 1 || err != nil {
				t.Errorf("%s: got versions %v, %v, want one", name, got, err)
			}
		}
	})

	t.Run("encryption", func(t *testing.T) {
		b := open(t, store.URL("plain/sse")+"&sse=AES256&acl=bucket-owner-full-control")
		expect.NoError(t, check(t, b))
		create(t, b, "single", "text")
		expect.NoError(t, b.Upload(t.Context(), "parts", strings.NewReader("text")))
		for _, name := range []string{"single", "parts"} {
			wantObject(t, b, name, "text")
			head, err := store.Client.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: new("plain"), Key: new("sse/" + name)})
			expect.NoError(t, err)
			if head.ServerSideEncryption != types.ServerSideEncryptionAes256 {
				t.Errorf("%s: got the encryption %q", name, head.ServerSideEncryption)
			}
		}
	})

	t.Run("largest object", func(t *testing.T) {
		b, data := open(t, store.URL("plain")), strings.Repeat("0123456789abcdef", 4<<20)
		create(t, b, "large", data)
		wantObject(t, b, "large", data)
	})

	t.Run("multipart upload", func(t *testing.T) {
		b, plain := open(t, store.URL("plain/parts")), aws.String("plain")
		data := strings.Repeat("a prime length ..", 8<<20) // two full parts and a short one
		expect.NoError(t, b.Upload(t.Context(), "own/large", strings.NewReader(data)))
		wantDownload(t, b, "own/large", data)

		wantUploads := func(want int) {
			t.Helper()
			out, err := store.Client.ListMultipartUploads(t.Context(), &s3.ListMultipartUploadsInput{Bucket: plain, Prefix: aws.String("parts/")})
			expect.NoError(t, err)
			if len(out.Uploads) != want {
				t.Errorf("got %d unfinished uploads, want %d", len(out.Uploads), want)
			}
		}
		broken := io.MultiReader(strings.NewReader(data[:65<<20]), iotest.ErrReader(errors.New("source failed")))
		wantError(t, b.Upload(t.Context(), "own/broken", broken), nil, "source failed")
		wantUploads(0)
		for _, key := range []string{"parts/own/crashed", "parts/other/running"} {
			_, err := store.Client.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: plain, Key: &key})
			expect.NoError(t, err)
		}
		wantUploads(2)
		expect.NoError(t, b.AbortUploads(t.Context(), "own"))
		wantUploads(1)
	})

	t.Run("list of two pages", func(t *testing.T) {
		const count = 1001
		b := open(t, store.URL("plain/pages"))
		for i := range count {
			create(t, b, fmt.Sprintf("dir/%04d", i), "x")
		}
		got, err := b.List(t.Context(), "dir")
		if err != nil || len(got) != count || got[count-1].Name != "dir/1000" {
			t.Errorf("got %d objects, %v, want %d", len(got), err, count)
		}
		got, err = b.ListBetween(t.Context(), "dir", "dir/01", "dir/0220")
		if err != nil || len(got) != 120 || got[0].Name != "dir/0100" {
			t.Errorf("got %d objects, %v, want the 120 from dir/0100", len(got), err)
		}
	})

	t.Run("backups refuse Object Lock", func(t *testing.T) {
		_, err := store.Client.CreateBucket(t.Context(), &s3.CreateBucketInput{
			Bucket: aws.String("no-default-retention"), ObjectLockEnabledForBucket: aws.Bool(true),
		})
		expect.NoError(t, err)
		for name, want := range map[string]error{"locked": backups.ErrLocked, "no-default-retention": backups.ErrLocked, "versioned": nil} {
			if err := backups.CheckRemote(t.Context(), store.URL(name), func(note string) { t.Error(note) }); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", name, err, want)
			}
		}
	})

	t.Run("locks", func(t *testing.T) {
		b := open(t, store.URL("locked"))
		wantLock := func(name string, from time.Time, days uint64, mode types.ObjectLockRetentionMode, until time.Time) {
			t.Helper()
			if got, err := b.LockDays(t.Context()); got != days || err != nil {
				t.Errorf("got %d days, %v, want %d", got, err, days)
			}
			expect.NoError(t, b.Create(t.Context(), name, []byte("kept"), from))
			out, err := store.Client.GetObjectRetention(t.Context(), &s3.GetObjectRetentionInput{Bucket: aws.String("locked"), Key: &name})
			expect.NoError(t, err)
			if r := out.Retention; r.Mode != mode || r.RetainUntilDate.Sub(until).Abs() > time.Minute {
				t.Errorf("%s: got %s until %v, want %s until %v", name, r.Mode, r.RetainUntilDate, mode, until)
			}
			wantError(t, b.Delete(t.Context(), name), nil, name, "locked")
			wantError(t, b.Create(t.Context(), name, []byte("other"), from), fs.ErrExist)
			wantObject(t, b, name, "kept")
		}
		now := time.Now().UTC()
		wantLock("recent", now.AddDate(0, 0, -10), 30, types.ObjectLockRetentionModeCompliance, now.AddDate(0, 0, 20))
		wantLock("old", now.AddDate(-1, 0, 0), 30, types.ObjectLockRetentionModeCompliance, now.Add(time.Minute))
		store.SetLock(t, "locked", types.DefaultRetention{Mode: types.ObjectLockRetentionModeGovernance, Years: aws.Int32(2)})
		wantLock("future", now.AddDate(1, 0, 0), 730, types.ObjectLockRetentionModeGovernance, now.AddDate(0, 0, 730))
		expect.Eventually(t, "the shortest lock to end", func() error { return b.Delete(t.Context(), "old") })
		wantError(t, getError(t, b, "old"), fs.ErrNotExist)
	})

	t.Run("missing bucket", func(t *testing.T) {
		wantAllFail(t, open(t, store.URL("absent")), "no such bucket")
	})

	t.Run("environment", func(t *testing.T) {
		wantAllFail(t, open(t, "s3://plain"), "AWS_REGION")
		for _, name := range []string{"AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"} {
			// A name shows that requests use path style.
			t.Setenv(name, strings.Replace(store.Endpoint, "127.0.0.1", "localhost", 1))
			create(t, open(t, "s3://plain"), name, "text")
			t.Setenv(name, "http://127.0.0.1:1")
			wantObject(t, open(t, store.URL("plain")+"&region=eu-west-1"), name, "text")
		}
	})

	t.Run("credentials", func(t *testing.T) {
		t.Setenv("AWS_ACCESS_KEY_ID", "")
		b := open(t, store.URL("plain"))
		wantAllFail(t, b, "no AWS credentials")
		file := filepath.Join(t.TempDir(), "credentials")
		t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
		t.Setenv("AWS_PROFILE", "archive")
		wantAllFail(t, b, "archive")
		write := func(access, secret string) {
			expect.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "[archive]\naws_access_key_id=%s\naws_secret_access_key=%s\n", access, secret), 0o600))
		}
		write("unknown", seaweed.SecretKey)
		wantAllFail(t, b, "rejected the AWS credentials")
		write(seaweed.AccessKey, seaweed.SecretKey+"-wrong")
		wantAllFail(t, b, "rejected the AWS credentials")
		write(seaweed.AccessKey, seaweed.SecretKey)
		create(t, b, "profile", "text")
	})

	t.Run("outage", func(t *testing.T) {
		b := open(t, store.URL("plain/outage"))
		create(t, b, object, "first")
		store.Stop()
		wantAllFail(t, b, "unreachable")
		store.Start(t)
		wantObject(t, b, object, "first")
		create(t, b, "after", "second")
	})
}

func wantAllFail(t *testing.T, b bucket.Bucket, cause string) {
	t.Helper()
	_, lockErr := b.LockDays(t.Context())
	for _, err := range []error{lockErr, b.Create(t.Context(), object, nil, time.Now()), getError(t, b, object), b.Delete(t.Context(), object)} {
		wantError(t, err, nil, b.String(), cause)
		if strings.Contains(err.Error(), seaweed.SecretKey) {
			t.Errorf("got the secret key in %q", err)
		}
	}
}

// TestS3Responses uses a mock for the responses that SeaweedFS does not give on demand.
func TestS3Responses(t *testing.T) {
	lane.Long(t)
	if !lane.Offline(t) {
		return
	}
	new(seaweed.Server).Setenv(t)
	refuse := func(w http.ResponseWriter, status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>text</Message></Error>", code)
	}
	serve := func(t *testing.T, handler http.HandlerFunc) bucket.Bucket {
		t.Parallel()
		server := httptest.NewServer(handler)
		t.Cleanup(server.Close)
		return open(t, "s3://mock?endpoint="+server.URL)
	}

	t.Run("conflict, in a store without locks or versions", func(t *testing.T) {
		var puts, deletes atomic.Int32
		sum := sha256.Sum256([]byte("first"))
		b := serve(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodGet:
				refuse(w, http.StatusNotImplemented, "NotImplemented")
			case r.Method == http.MethodDelete:
				deletes.Add(1)
			case r.Header.Get("X-Amz-Checksum-Sha256") != base64.StdEncoding.EncodeToString(sum[:]) || r.Header.Get("X-Amz-Sdk-Checksum-Algorithm") != "SHA256" || r.Header.Get("Content-Md5") != "":
				t.Errorf("got the headers %v, want only a SHA-256 checksum", r.Header)
			case puts.Add(1) == 1:
				refuse(w, http.StatusConflict, "ConditionalRequestConflict")
			}
		})
		create(t, b, object, "first")
		expect.NoError(t, b.Delete(t.Context(), object))
		if puts.Load() != 2 || deletes.Load() != 1 {
			t.Errorf("got %d writes and %d deletions, want 2 and 1", puts.Load(), deletes.Load())
		}
	})
	for _, c := range []struct {
		status      int
		code, cause string
	}{
		{403, "AccessDenied", "permission denied; the credentials need s3:"},
		{301, "PermanentRedirect", "another region"},
		{507, "XMinioStorageFull", "the store is full"},
		{409, "ConditionalRequestConflict", "try again"},
		{404, "NotFound", "refused"},
	} {
		t.Run(c.code, func(t *testing.T) {
			wantAllFail(t, serve(t, func(w http.ResponseWriter, _ *http.Request) { refuse(w, c.status, c.code) }), c.cause)
		})
	}
	t.Run("chunked response above the limit", func(t *testing.T) {
		b := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Write(bytes.Repeat([]byte("x"), 1<<20+1)) })
		wantError(t, getError(t, b, object), nil, "limit")
	})
	t.Run("truncated response", func(t *testing.T) {
		b := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "9") })
		wantError(t, getError(t, b, object), nil, "interrupted")
	})
	t.Run("hung response", func(t *testing.T) {
		b := serve(t, func(w http.ResponseWriter, r *http.Request) {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		})
		wantError(t, getError(t, b, object), nil, "within a minute")
	})
}
