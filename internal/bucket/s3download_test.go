package bucket

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func openFake(t *testing.T, h http.HandlerFunc) Bucket {
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	store := httptest.NewServer(h)
	t.Cleanup(store.Close)
	b, err := Open("s3://history/prefix?endpoint=" + store.URL)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// cutWriter breaks the connection after some bytes of the body.
type cutWriter struct {
	http.ResponseWriter
	left int
}

func (w *cutWriter) Write(p []byte) (int, error) {
	n, err := w.ResponseWriter.Write(p[:min(len(p), w.left)])
	if w.left -= n; n < len(p) {
		_ = http.NewResponseController(w.ResponseWriter).Flush()
		panic(http.ErrAbortHandler)
	}
	return n, err
}

func TestDownloadResumes(t *testing.T) {
	content := bytes.Repeat([]byte("0123456"), 1000)
	serve := func(w http.ResponseWriter, r *http.Request, etag string) {
		w.Header().Set("ETag", etag)
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
	}
	for name, c := range map[string]struct {
		serve    func(w http.ResponseWriter, r *http.Request, request int64)
		requests int64
		err      string
	}{
		"cut": {requests: 7, serve: func(w http.ResponseWriter, r *http.Request, _ int64) { serve(&cutWriter{w, 1001}, r, `"a"`) }},
		"several ranges": {requests: 3, serve: func(w http.ResponseWriter, r *http.Request, _ int64) {
			var first, last int64
			if _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last); err != nil || last-first >= 5e12 {
				t.Errorf("got the range %q, want one below 5 TB", r.Header.Get("Range"))
			}
			r.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", first, first+2999))
			serve(w, r, `"a"`)
		}},
		"changed": {requests: 2, err: "changed during", serve: func(w http.ResponseWriter, r *http.Request, request int64) {
			serve(&cutWriter{w, 1001}, r, fmt.Sprintf(`"%d"`, request))
		}},
		"changed without conditions": {requests: 2, err: "changed during", serve: func(w http.ResponseWriter, r *http.Request, request int64) {
			r.Header.Del("If-Match")
			serve(&cutWriter{w, 1001}, r, fmt.Sprintf(`"%d"`, request))
		}},
		"cut without ranges": {requests: 2, err: "requested range", serve: func(w http.ResponseWriter, r *http.Request, _ int64) {
			r.Header.Del("Range")
			serve(&cutWriter{w, 1001}, r, `"a"`)
		}},
		"no progress": {requests: 1 + maxResumes, err: "interrupted", serve: func(w http.ResponseWriter, r *http.Request, _ int64) {
			serve(&cutWriter{w, 0}, r, `"a"`)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int64
			b := openFake(t, func(w http.ResponseWriter, r *http.Request) { c.serve(w, r, requests.Add(1)) })
			r, err := b.Download(t.Context(), "a")
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			got, err := io.ReadAll(r)
			if c.err == "" && (err != nil || !bytes.Equal(got, content)) || c.err != "" && !strings.Contains(fmt.Sprint(err), c.err) {
				t.Errorf("got %d bytes and %v, want the error %q or else the object", len(got), err, c.err)
			}
			if requests.Load() != c.requests {
				t.Errorf("got %d requests, want %d", requests.Load(), c.requests)
			}
		})
	}
}

func TestDownloadOfEmptyObject(t *testing.T) {
	b := openFake(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusRequestedRangeNotSatisfiable) })
	r, err := b.Download(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got, err := io.ReadAll(r); err != nil || len(got) > 0 {
		t.Errorf("got %q and %v, want nothing", got, err)
	}
}

func TestListBetween(t *testing.T) {
	b := openFake(t, func(w http.ResponseWriter, r *http.Request) {
		if got := r.URL.Query().Get("start-after"); got != "prefix/d/b" {
			t.Errorf("got start-after=%s, want prefix/d/b", got)
		}
		fmt.Fprint(w, "<Result><Contents><Key>prefix/d/b</Key></Contents><Contents><Key>prefix/d/c</Key></Contents>",
			"<Contents><Key>prefix/d/d</Key></Contents><IsTruncated>true</IsTruncated></Result>")
	})
	if got, err := b.ListBetween(t.Context(), "d", "d/b", "d/d"); err != nil || !slices.Equal(got, []Object{{Name: "d/c"}}) {
		t.Errorf("got %v and %v, want only d/c, and no request for another page", got, err)
	}
}

func TestRenameIfAbsent(t *testing.T) {
	d := dirStore(t.TempDir())
	write := func(text string) error {
		return errors.Join(os.WriteFile(d.path(".new"), []byte(text), 0o600), d.renameIfAbsent(d.path(".new"), "a"))
	}
	first, second := write("first"), write("second")
	if got, _ := os.ReadFile(d.path("a")); first != nil || !errors.Is(second, fs.ErrExist) || string(got) != "first" {
		t.Errorf("got %v, %v and %q, want the first content to stay", first, second, got)
	}
}
