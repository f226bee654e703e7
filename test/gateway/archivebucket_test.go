package gateway

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/test/internal/seaweed"
)

const archiveBucket = "archive"

// archiveStore is SeaweedFS behind a proxy that counts downloads and withholds responses.
type archiveStore struct {
	*seaweed.Server
	url       string
	downloads atomic.Int64 // of parts
	hang      atomic.Bool  // no request gets a response
	holdNext  atomic.Bool  // the next part is stored, but its writer is not told
	held      atomic.Bool  // that has happened
}

func startArchiveStore(t *testing.T) *archiveStore {
	b := &archiveStore{Server: seaweed.Start(t)}
	b.Setenv(t)
	b.CreateBucket(t, archiveBucket, 0)
	target, err := url.Parse(b.Endpoint)
	must(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		part := strings.Count(r.URL.Path, "/") > 2 && !strings.HasSuffix(r.URL.Path, segment.ManifestSuffix)
		if part && r.Method == http.MethodGet {
			b.downloads.Add(1)
		}
		switch {
		case b.hang.Load():
			_, _ = io.Copy(io.Discard, r.Body) // or the server does not notice that the client has left
		case part && r.Method == http.MethodPut && b.holdNext.CompareAndSwap(true, false):
			proxy.ServeHTTP(httptest.NewRecorder(), r)
			b.held.Store(true)
		default:
			proxy.ServeHTTP(w, r)
			return
		}
		<-r.Context().Done()
	}))
	t.Cleanup(front.Close)
	b.url = "s3://" + archiveBucket + "?endpoint=" + front.URL
	return b
}

// copyTo downloads every object.
func (b *archiveStore) copyTo(t *testing.T, dir string) {
	for pages := s3.NewListObjectsV2Paginator(b.Client, &s3.ListObjectsV2Input{Bucket: new(archiveBucket)}); pages.HasMorePages(); {
		page, err := pages.NextPage(t.Context())
		must(t, err)
		for _, o := range page.Contents {
			object, err := b.Client.GetObject(t.Context(), &s3.GetObjectInput{Bucket: new(archiveBucket), Key: o.Key})
			must(t, err)
			data, err := io.ReadAll(object.Body)
			must(t, err)
			must(t, object.Body.Close())
			path := filepath.Join(dir, *o.Key)
			must(t, os.MkdirAll(filepath.Dir(path), 0o700))
			writeFile(t, path, string(data))
		}
	}
}
