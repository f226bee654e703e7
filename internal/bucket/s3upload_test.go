package bucket

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
)

func TestPartSizeReachesTheLimitOfS3(t *testing.T) {
	for maxBytes, want := range map[int64]int64{0: 64 << 20, 600 << 30: 64 << 20, 1 << 50: 5 << 30} {
		if got := partSize(Large{MaxBytes: maxBytes}); got != want {
			t.Errorf("%d bytes: got parts of %d, want %d", maxBytes, got, want)
		}
	}
	if got := partSize(Large{MaxBytes: 48 << 40}) * maxParts; got < 48<<40 {
		t.Errorf("the parts hold %d bytes, want 48 TiB", got)
	}
}

func TestLargeUploadHasEqualParts(t *testing.T) {
	defer func(a, b, c int64) { minPartSize, maxPartSize, maxParts = a, b, c }(minPartSize, maxPartSize, maxParts)
	minPartSize, maxPartSize, maxParts = 2, 5, 3
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for _, c := range []struct {
		data     string
		maxBytes int64
		want     []string // the requests after the start
	}{
		{"abcdef", 0, []string{"ab", "cd", "ef", "POST"}},
		{"abcdefg", 0, []string{"ab", "cd", "ef", "DELETE"}},
		{"abcdefghij", 10, []string{"abcd", "efgh", "ij", "POST"}},
		{"abcdefghijklmnop", 100, []string{"abcde", "fghij", "klmno", "DELETE"}},
	} {
		var mu sync.Mutex
		var got []string
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			mu.Lock()
			defer mu.Unlock()
			if query := r.URL.Query(); query.Has("partNumber") {
				got = append(got, string(body))
			} else if query.Has("uploadId") {
				got = append(got, r.Method)
			}
			fmt.Fprint(w, "<Result><UploadId>1</UploadId></Result>")
		}))
		b, err := Open("s3://b?region=r&endpoint=" + server.URL)
		if err != nil {
			t.Fatal(err)
		}
		err = b.Upload(t.Context(), "a/b", Large{strings.NewReader(c.data), c.maxBytes})
		server.Close()
		tooLarge := err != nil && strings.Contains(err.Error(), "the limit for 3 parts")
		if !slices.Equal(got, c.want) || tooLarge != slices.Contains(c.want, "DELETE") || err != nil && !tooLarge {
			t.Errorf("%s: got %q, %v; want %q", c.data, got, err, c.want)
		}
	}
}
