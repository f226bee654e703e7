package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

var invalidURLs = map[string]string{
	"":                                      "s3://BUCKET/PREFIX or file:///DIR",
	"gs://b/p":                              "s3://BUCKET/PREFIX or file:///DIR",
	"https://u:hunter2@store/b":             "s3://BUCKET/PREFIX or file:///DIR",
	"file:///a ":                            "s3://BUCKET/PREFIX or file:///DIR",
	"/srv/my archive":                       "/srv/my%20archive",
	"archive":                               "not a path; write file:///",
	"file://srv/archive":                    "three slashes",
	"file:archive":                          "three slashes",
	"file://":                               "three slashes",
	"file:///100%":                          "%25",
	"file:///a#b":                           "%23",
	"file:///a?b":                           "%3F",
	"s3://":                                 "bucket name",
	"s3://store:9000/b":                     "?endpoint=",
	"s3://key:hunter2/x@b/p":                "must not contain credentials",
	"s3://b/a/../c":                         "prefix",
	"s3://b//a":                             "prefix",
	"s3://b?secret_key=hunter2":             `unknown parameter "secret_key"`,
	"s3://b?region=a&region=b":              "repeated",
	"s3://b?sse=kms":                        "invalid sse",
	"s3://b?sse=AES256&kms_key=k":           "without kms_key",
	"s3://b?kms_key=a%0Ab":                  "invalid kms_key",
	"s3://b?acl=public-read":                "invalid acl",
	"s3://b?region=":                        "invalid region",
	"s3://b?region=a;endpoint=http://h":     "?endpoint=URL&region=REGION",
	"s3://b?endpoint=store:9000":            "invalid endpoint",
	"s3://b?endpoint=http://h?region=a":     "invalid endpoint",
	"s3://b?endpoint=http://u:hunter2%40h/": "invalid endpoint",
}

func TestInvalidURLs(t *testing.T) {
	for url, want := range invalidURLs {
		if _, err := Open(url); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want an error with %q and no secret", url, err, want)
		}
	}
}

func FuzzOpen(f *testing.F) {
	for url := range invalidURLs {
		f.Add(url)
	}
	f.Add("file:///srv/a%20b")
	f.Add("s3://b/p/q/?endpoint=https://store:9000&region=eu-west-1")
	f.Fuzz(func(t *testing.T, url string) {
		switch s, _ := parse(url); s := s.(type) {
		case dirStore:
			if !filepath.IsAbs(string(s)) {
				t.Errorf("got the relative directory %q", s)
			}
		case *s3Store:
			if s.bucket == "" || !fs.ValidPath(s.prefix+"name") {
				t.Errorf("got the bucket %q and the prefix %q", s.bucket, s.prefix)
			}
		}
	})
}

func TestLockUntil(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2026, 3, 20, 12, 0, 0, 0, time.UTC)
	for from, want := range map[time.Duration]time.Duration{-10 * day: 20 * day, 5 * day: 30 * day, -30 * day: time.Minute, -99 * day: time.Minute} {
		if got := lockUntil(now.Add(from), now, 30).Sub(now); got != want {
			t.Errorf("from %v: got %v, want %v", from, got, want)
		}
	}
}

func TestList(t *testing.T) {
	dir := t.TempDir()
	b := &bucket{url: "test", store: dirStore(dir)}
	for _, name := range []string{"a/2", "a/b/3", "a/1", "a.b", "ab/4"} {
		if err := b.Create(t.Context(), name, []byte(name), time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, uploadPrefix+"1"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string][]Object{
		"":     {{"a.b", 3, false}, {"a/1", 3, false}, {"a/2", 3, false}, {"a/b/3", 5, false}, {"ab/4", 4, false}},
		"a":    {{"a/1", 3, false}, {"a/2", 3, false}, {"a/b/3", 5, false}},
		"a/b":  {{"a/b/3", 5, false}},
		"none": nil,
	} {
		if got, err := b.List(t.Context(), dir); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %v, %v, want %v", dir, got, err, want)
		}
	}
	if _, err := b.List(t.Context(), "../a"); err == nil || !strings.Contains(err.Error(), "invalid name") {
		t.Errorf("got %v, want an invalid name", err)
	}
	missing := &bucket{url: "test", store: dirStore(filepath.Join(dir, "unmounted"))}
	if _, err := missing.List(t.Context(), "a"); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want an error about the directory", err)
	}
}

// slowStore answers with an object that delivers a byte after each delay.
type slowStore struct {
	delay time.Duration
	ctx   context.Context
}

func (s slowStore) Do(r *http.Request) (*http.Response, error) {
	s.ctx = r.Context()
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(io.LimitReader(s, 10)), ContentLength: -1}, nil
}

func (s slowStore) Read([]byte) (int, error) {
	select {
	case <-s.ctx.Done():
		return 0, s.ctx.Err()
	case <-time.After(s.delay):
		return 1, nil
	}
}

func TestDownloadLimitsEachRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: "test", SecretAccessKey: "test"}, nil
		})
		for delay, want := range map[time.Duration]string{50 * time.Second: "<nil>", 70 * time.Second: errStalled.Error()} {
			store := &s3Store{bucket: "history"}
			store.client.Store(s3.New(s3.Options{Region: "test", Credentials: keys, HTTPClient: slowStore{delay: delay}}))
			r, err := (&bucket{url: "test", store: store}).Download(t.Context(), "object")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadAll(r); !strings.HasSuffix(fmt.Sprint(err), want) {
				t.Errorf("%v per byte: got %v, want %v", delay, err, want)
			}
			r.Close()
		}
	})
}

func TestVanishedDirectoryIsNotCreatedAgain(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "share")
	b := &bucket{url: "test", store: dirStore(dir)}
	if err := errors.Join(b.Create(t.Context(), "a/1", nil, time.Time{}), os.RemoveAll(dir)); err != nil {
		t.Fatal(err)
	}
	err := b.Create(t.Context(), "a/2", nil, time.Time{})
	if _, statErr := os.Stat(dir); err == nil || statErr == nil {
		t.Errorf("got %v and %v, want an error and no directory", err, statErr)
	}
}

// The store answers 501 to a conditional write, as Backblaze B2 does, and 400 to the question about Object Lock.
func TestLimitedStore(t *testing.T) {
	var refused, written atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); {
		case r.URL.Query().Has("object-lock"):
			http.Error(w, "<Error><Code>InvalidRequest</Code></Error>", http.StatusBadRequest)
		case r.Header.Get("If-None-Match") != "":
			refused.Add(1)
			http.Error(w, "<Error><Code>NotImplemented</Code></Error>", http.StatusNotImplemented)
		case r.Method == http.MethodPut && string(body) == "data":
			written.Add(1)
		}
	}))
	defer server.Close()
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	b, err := Open("s3://store/p?region=r&endpoint=" + server.URL)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"1", "2"} {
		if err := b.Create(t.Context(), name, []byte("data"), time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	if refused.Load() != 1 || written.Load() != 2 || !RefusedLockQuery(b) {
		t.Errorf("got %d refusals, %d writes and RefusedLockQuery %t, want 1, 2 and true", refused.Load(), written.Load(), RefusedLockQuery(b))
	}
}
