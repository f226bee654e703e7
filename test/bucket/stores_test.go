package bucket_test

import (
	"errors"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/internal/bucket/buckettest"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/internal/seaweed"
	"github.com/creto-systems/creto/test/lane"
)

// check returns the first result of Watch.
func check(t *testing.T, b bucket.Bucket) error {
	go b.Watch(t.Context())
	expect.Eventually(t, "the check", func() error {
		if b.LastCheck() == nil {
			return errors.New("no result")
		}
		return nil
	})
	if problem := *b.LastCheck(); problem != "" {
		return errors.New(problem)
	}
	return nil
}

func serve(t *testing.T, h http.Handler) string {
	new(seaweed.Server).Setenv(t)
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}

func wantUsable(t *testing.T, b bucket.Bucket) {
	t.Helper()
	expect.NoError(t, check(t, b))
	expect.NoError(t, b.Upload(t.Context(), object, strings.NewReader("text")))
	wantDownload(t, b, object, "text")
	expect.NoError(t, b.Delete(t.Context(), object))
	wantError(t, getError(t, b, object), fs.ErrNotExist)
}

func TestRequiredHeaders(t *testing.T) {
	if !lane.Offline(t) {
		return
	}
	const sse, key = "X-Amz-Server-Side-Encryption", "arn:aws:kms:eu-west-1:111122223333:key/a-1"
	for parameters, headers := range map[string]map[string]string{
		"sse=AES256":                      {sse: "AES256"},
		"kms_key=" + key:                  {sse: "aws:kms", sse + "-Aws-Kms-Key-Id": key},
		"sse=aws:kms:dsse&kms_key=" + key: {sse: "aws:kms:dsse", sse + "-Aws-Kms-Key-Id": key},
		"acl=bucket-owner-full-control":   {"X-Amz-Acl": "bucket-owner-full-control", sse: ""},
	} {
		url := "s3://mock?endpoint=" + serve(t, &buckettest.Store{Require: headers})
		b := open(t, url)
		for _, err := range []error{check(t, b), b.Upload(t.Context(), object, strings.NewReader(""))} {
			wantError(t, err, nil, buckettest.Denial, "kms:GenerateDataKey", "kms_key")
		}
		wantUsable(t, open(t, url+"&"+parameters))
		url = "s3://mock?endpoint=" + serve(t, &buckettest.Store{Require: headers, EveryStep: true})
		wantUsable(t, open(t, url+"&"+parameters))
	}
}

func TestCheckFindsUnsafeStores(t *testing.T) {
	if !lane.Offline(t) {
		return
	}
	for want, store := range map[string]*buckettest.Store{
		"ignores conditional writes": {Overwrites: true},
		"event hold": {
			Retention: "<Mode>COMPLIANCE</Mode><Days>1</Days><DefaultEventHold><Years>7</Years></DefaultEventHold>",
			Require:   map[string]string{"X-Amz-Object-Lock-Mode": ""},
		},
	} {
		b := open(t, "s3://mock?endpoint="+serve(t, store))
		wantError(t, check(t, b), nil, want)
		create(t, b, object, "still works")
	}
}

func TestReasonStaysText(t *testing.T) {
	if !lane.Offline(t) {
		return
	}
	url := serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		buckettest.Refuse(w, http.StatusBadRequest, "KMS.\nDisabled", "key\n\u009bis off")
	}))
	wantError(t, getError(t, open(t, "s3://mock?endpoint="+url), object), nil, `"key\n\u009bis off"`, "KMS.%0ADisabled")
}

// The mock is the client's proxy, so that it gets the requests for Google's host.
func TestGoogleCloudStorage(t *testing.T) {
	if !lane.Offline(t) {
		return
	}
	const url, key = "s3://mock?endpoint=http://storage.googleapis.com", "projects/p/locations/eu/keyRings/r/cryptoKeys/k"
	store := &buckettest.Store{Overwrites: true, Require: map[string]string{"X-Goog-Encryption-Kms-Key-Name": key, "X-Goog-Acl": ""}}
	t.Setenv("HTTP_PROXY", serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name := range r.Header {
			name = strings.ToLower(name)
			unsigned := strings.HasPrefix(name, "x-goog-") && !strings.Contains(r.Header.Get("Authorization"), name)
			if unsigned || strings.HasPrefix(name, "x-amz-") || r.Method == http.MethodPost && strings.Contains(name, "if-") {
				t.Errorf("%s %s has the header %s", r.Method, r.URL, name)
			}
		}
		if r.URL.Query().Has("versions") && r.Header.Get("X-Goog-Interop-List-Objects-Format") != "enabled" {
			t.Error("the list would have no version IDs")
		}
		if r.Method == http.MethodDelete && r.URL.RawQuery != "generation=7" {
			t.Errorf("got DELETE %s, want only the generation", r.URL)
		}
		store.ServeHTTP(w, r)
	})))
	wantUsable(t, open(t, url+"&kms_key="+key))
	wantError(t, check(t, open(t, url+"&sse=aws:kms")), nil, "sse does not apply")
}
