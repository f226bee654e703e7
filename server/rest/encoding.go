package rest

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
)

var errEncoding = errors.New("unsupported Content-Encoding")

// isGzipped reports whether a request's body is compressed. Only gzip is supported.
func isGzipped(r *http.Request) (bool, error) {
	switch encoding := strings.ToLower(strings.Join(r.Header.Values("Content-Encoding"), ", ")); encoding {
	case "", "identity":
		return false, nil
	case "gzip", "x-gzip":
		return true, nil
	default:
		return false, fmt.Errorf("%w %.64q", errEncoding, encoding)
	}
}

// readBody reads a body of at most MaxBody bytes, both before and after decompression.
func readBody(w http.ResponseWriter, r *http.Request, gzipped bool) ([]byte, error) {
	raw := http.MaxBytesReader(w, r.Body, MaxBody)
	if !gzipped {
		return io.ReadAll(raw)
	}
	var body []byte
	unzipped, err := gzip.NewReader(raw)
	if err == nil {
		body, err = io.ReadAll(http.MaxBytesReader(w, unzipped, MaxBody))
	}
	if err != nil {
		return nil, fmt.Errorf("decompress the gzip body: %w", err)
	}
	return body, nil
}
