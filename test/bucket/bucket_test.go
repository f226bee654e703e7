// Package bucket_test checks both kinds of bucket against one table of behavior.
package bucket_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/test/internal/expect"
)

const object = "tenant/0000000000000000-0000000000004096-1a2b3c4d.usage.zst"

func open(t *testing.T, url string) bucket.Bucket {
	t.Helper()
	b, err := bucket.Open(url)
	expect.NoError(t, err)
	return b
}

func create(t *testing.T, b bucket.Bucket, name, text string) {
	t.Helper()
	expect.NoError(t, b.Create(t.Context(), name, []byte(text), time.Now()))
}

func wantObject(t *testing.T, b bucket.Bucket, name, want string) {
	t.Helper()
	if got, err := b.Get(t.Context(), name, int64(len(want))); err != nil || string(got) != want {
		t.Errorf("%s: got %.40q, %v, want %.40q", name, got, err, want)
	}
}

func wantDownload(t *testing.T, b bucket.Bucket, name, want string) {
	t.Helper()
	r, err := b.Download(t.Context(), name)
	expect.NoError(t, err)
	defer r.Close()
	if got, err := io.ReadAll(r); err != nil || string(got) != want {
		t.Errorf("%s: got %d bytes, %v, want the %d bytes of %.40q", name, len(got), err, len(want), want)
	}
}

func getError(t *testing.T, b bucket.Bucket, name string) error {
	_, err := b.Get(t.Context(), name, 1<<20)
	return err
}

// wantError checks that err has all the words, and matches kind but no other sentinel.
func wantError(t *testing.T, err, kind error, words ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("got no error, want one with %q", words)
	}
	for _, sentinel := range []error{fs.ErrExist, fs.ErrNotExist, context.Canceled} {
		if got := errors.Is(err, sentinel); got != (sentinel == kind) {
			t.Errorf("%v: matches %q: got %t, want %t", err, sentinel, got, !got)
		}
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("got %q, want %q in it", err, word)
		}
	}
}

// testBehavior checks what every kind of bucket does. empty returns a new one without locks.
func testBehavior(t *testing.T, empty func(*testing.T) bucket.Bucket) {
	for name, test := range map[string]func(*testing.T, bucket.Bucket){
		"never overwrites": func(t *testing.T, b bucket.Bucket) {
			wantError(t, b.Create(t.Context(), object, []byte("second"), time.Now()), fs.ErrExist, b.String(), object, "already exists")
			wantObject(t, b, object, "first")
		},
		"one of many writers wins": func(t *testing.T, b bucket.Bucket) {
			var wg sync.WaitGroup
			errs := make([]error, 8)
			for i := range errs {
				wg.Go(func() { errs[i] = b.Create(t.Context(), "new/race", bytes.Repeat([]byte{byte(i)}, 1<<16), time.Now()) })
			}
			wg.Wait()
			winners := 0
			for i, err := range errs {
				if err != nil {
					wantError(t, err, fs.ErrExist)
					continue
				}
				winners++
				wantObject(t, b, "new/race", strings.Repeat(string(rune(i)), 1<<16))
			}
			if winners != 1 {
				t.Errorf("got %d successful writes, want 1", winners)
			}
		},
		"missing object": func(t *testing.T, b bucket.Bucket) {
			for _, name := range []string{"tenant/none", "other/none"} {
				wantError(t, getError(t, b, name), fs.ErrNotExist, b.String(), name, "no such object")
				expect.NoError(t, b.Delete(t.Context(), name))
			}
		},
		"empty object": func(t *testing.T, b bucket.Bucket) {
			create(t, b, "empty", "")
			wantObject(t, b, "empty", "")
		},
		"size limit": func(t *testing.T, b bucket.Bucket) {
			_, err := b.Get(t.Context(), object, 4)
			wantError(t, err, nil, object, "limit of 4")
		},
		"deletes only the named object": func(t *testing.T, b bucket.Bucket) {
			create(t, b, object+".more", "other")
			expect.NoError(t, b.Delete(t.Context(), object))
			wantError(t, getError(t, b, object), fs.ErrNotExist)
			wantObject(t, b, object+".more", "other")
			create(t, b, object, "again")
			wantObject(t, b, object, "again")
		},
		"invalid names": func(t *testing.T, b bucket.Bucket) {
			for _, name := range []string{"", ".", "../x", "a/../../x", "/x", "a//x", "a/", `a\x`, "c:x", "x\n", ".upload-1"} {
				wantError(t, b.Create(t.Context(), name, nil, time.Now()), nil, "invalid object name")
				wantError(t, getError(t, b, name), nil, "invalid object name")
				wantError(t, b.Delete(t.Context(), name), nil, "invalid object name")
			}
		},
		"no lock": func(t *testing.T, b bucket.Bucket) {
			if days, err := b.LockDays(t.Context()); days != 0 || err != nil {
				t.Errorf("got %d days, %v, want 0", days, err)
			}
			if enabled, err := b.HasObjectLock(t.Context()); enabled || err != nil {
				t.Errorf("got Object Lock %t, %v, want none", enabled, err)
			}
		},
		"streams": func(t *testing.T, b bucket.Bucket) {
			for name, text := range map[string]string{"stream/empty": "", "stream/short": "text"} {
				expect.NoError(t, b.Upload(t.Context(), name, strings.NewReader(text)))
				wantDownload(t, b, name, text)
			}
			wantError(t, b.Upload(t.Context(), object, strings.NewReader("second")), fs.ErrExist)
			wantDownload(t, b, object, "first")
		},
		"failed upload leaves no object": func(t *testing.T, b bucket.Bucket) {
			broken := io.MultiReader(strings.NewReader("text"), iotest.ErrReader(io.ErrUnexpectedEOF))
			wantError(t, b.Upload(t.Context(), "tenant/broken", broken), nil, "unexpected EOF")
			_, err := b.Download(t.Context(), "tenant/broken")
			wantError(t, err, fs.ErrNotExist)
			expect.NoError(t, b.AbortUploads(t.Context(), "tenant"))
		},
		"lists one directory": func(t *testing.T, b bucket.Bucket) {
			create(t, b, "tenant2/other", "other")
			want := []bucket.Object{{Name: object, Size: 5}}
			if got, err := b.List(t.Context(), "tenant"); err != nil || !slices.Equal(got, want) {
				t.Errorf("got objects %v, %v, want %v", got, err, want)
			}
			if got, err := b.ListVersions(t.Context(), "tenant"); err != nil || !slices.Equal(got, want) {
				t.Errorf("got versions %v, %v, want %v", got, err, want)
			}
		},
		"canceled": func(t *testing.T, b bucket.Bucket) {
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			wantError(t, b.Delete(ctx, object), context.Canceled)
			wantObject(t, b, object, "first")
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := empty(t)
			create(t, b, object, "first")
			test(t, b)
		})
	}
}

func fileURL(dir string) string {
	return (&url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(dir), "/")}).String()
}

func TestDirectory(t *testing.T) {
	testBehavior(t, func(t *testing.T) bucket.Bucket {
		return open(t, fileURL(filepath.Join(t.TempDir(), "new", "archive")))
	})
}

func TestDirectoryFiles(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "100% of a#b+c")
	b := open(t, fileURL(root)+"/100%25 of%20a%23b+c/")
	wantError(t, getError(t, b, object), nil, dir, "does not exist")
	wantError(t, b.Delete(t.Context(), object), nil, dir, "does not exist")

	create(t, b, object, "first")
	info, err := os.Stat(filepath.Join(dir, object))
	expect.NoError(t, err)
	if runtime.GOOS != "windows" && info.Mode() != 0o400 {
		t.Errorf("got mode %v, want read-only", info.Mode())
	}
	wantError(t, getError(t, b, "tenant"), nil, "not a regular file")

	for name, age := range map[string]time.Duration{".upload-crashed": 2 * time.Hour, ".upload-running": 0} {
		expect.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		expect.NoError(t, os.Chtimes(filepath.Join(dir, name), time.Time{}, time.Now().Add(-age)))
	}
	wantError(t, b.Create(t.Context(), object, nil, time.Now()), fs.ErrExist)
	wantError(t, b.Create(t.Context(), object+"/below", nil, time.Now()), nil, object)
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 2 || entries[0].Name() != ".upload-running" {
		t.Errorf("got %v, %v, want only the running upload and the tenant", entries, err)
	}
}
