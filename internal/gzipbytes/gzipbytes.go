// Package gzipbytes compresses and decompresses byte slices with gzip.
package gzipbytes

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"sync"
)

// A compressor allocates about a megabyte, which is far more than most inputs have.
var compressors = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

// Compress returns the gzip encoding of data.
func Compress(data []byte) []byte {
	var out bytes.Buffer
	w := compressors.Get().(*gzip.Writer)
	defer compressors.Put(w)
	w.Reset(&out)
	_, _ = w.Write(data) // writes to memory
	_ = w.Close()
	return out.Bytes()
}

// Decompress decodes gzip data. It fails if the result has more than limit bytes.
func Decompress(packed []byte, limit int64) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if int64(len(data)) > limit {
		return nil, errors.New("the compressed data is too large")
	}
	return data, err
}
