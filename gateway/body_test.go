package gateway

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/klauspost/compress/zstd"
)

func compress(t *testing.T, encoding, text string) string {
	t.Helper()
	var out bytes.Buffer
	var w io.WriteCloser = gzip.NewWriter(&out)
	if encoding == "zstd" {
		w, _ = zstd.NewWriter(&out) // fails only on options
	}
	if _, err := io.WriteString(w, text); cmp.Or(err, w.Close()) != nil {
		t.Fatal("cannot compress")
	}
	return out.String()
}

func TestReadBody(t *testing.T) {
	const limit = 100_000
	full := strings.Repeat("x", limit)
	zipped, zstded := compress(t, "gzip", full), compress(t, "zstd", full)
	for name, c := range map[string]struct {
		encoding, body string
		status         int
	}{
		"plain":            {"", full, 0},
		"gzip":             {"GZIP", zipped, 0},
		"zstd":             {"zstd", zstded, 0},
		"large":            {"", full + "x", 413},
		"large after gzip": {"gzip", compress(t, "gzip", full+"x"), 413},
		"large after zstd": {"zstd", compress(t, "zstd", full+"x"), 413},
		"truncated gzip":   {"gzip", zipped[:len(zipped)-3], 400},
		"truncated zstd":   {"zstd", zstded[:len(zstded)-3], 400},
		"empty gzip":       {"gzip", "", 400},
		"not compressed":   {"zstd", "{}{}{}", 400},
		"other encoding":   {"br", "{}", 400},
		"two encodings":    {"gzip, gzip", compress(t, "gzip", zipped), 400},
	} {
		for _, length := range []int64{int64(len(c.body)), -1} {
			pool := newBodyMemory(limit)
			share := pool.Admit("agent")
			r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(c.body))
			r.ContentLength = length
			r.Header.Set("Content-Encoding", c.encoding)
			body, e := readBody(httptest.NewRecorder(), r, share, limit)
			if e != nil && e.Status != c.status || e == nil && (c.status != 0 || string(body) != full || pool.Used() != int64(cap(body))) {
				t.Errorf("%s, length %d: got %d bytes, %d charged and %v, want status %d", name, length, len(body), pool.Used(), e, c.status)
			}
			if share.Close(); pool.Used() != 0 {
				t.Errorf("%s: %d bytes stay charged", name, pool.Used())
			}
		}
	}
}

func TestStalledUploadTakesLittleMemory(t *testing.T) {
	pool := newBodyMemory(defaultMaxRequest)
	share := pool.Admit("agent")
	r := httptest.NewRequest(http.MethodPost, "/", io.MultiReader(strings.NewReader("{"), iotest.ErrReader(os.ErrDeadlineExceeded)))
	r.ContentLength = defaultMaxRequest
	if _, e := readBody(httptest.NewRecorder(), r, share, defaultMaxRequest); e == nil || e.Status != http.StatusRequestTimeout || pool.Used() != firstBuffer {
		t.Errorf("got %v and %d bytes charged", e, pool.Used())
	}
}

func TestUploadDeadline(t *testing.T) {
	for _, c := range []struct {
		elapsed  time.Duration
		received int64
		want     time.Duration
	}{
		{0, 0, 10 * time.Second},
		{9 * time.Second, minUploadRate, 11 * time.Second}, // a trickle earns little time
		{2 * time.Second, 30 << 20, 12 * time.Second},      // a burst does not pay for a stall
		{55 * time.Second, maxMaxRequest, time.Minute},
	} {
		if got := uploadDeadline(c.elapsed, c.received); got != c.want {
			t.Errorf("%d bytes after %s: got %s, want %s", c.received, c.elapsed, got, c.want)
		}
	}
}
