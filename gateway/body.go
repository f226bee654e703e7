package gateway

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/membudget"
)

const (
	// An upload can pause for uploadGrace, and be that far behind minUploadRate.
	uploadGrace   = 10 * time.Second
	minUploadRate = 8 << 10 // bytes per second
	maxUploadTime = time.Minute

	firstBuffer   = 16 << 10
	maxZstdWindow = 8 << 20 // RFC 9659
)

// decoders has the supported values of Content-Encoding.
var decoders = map[string]func(io.Reader) (io.ReadCloser, error){
	"": nil, "identity": nil, "gzip": newGzipReader, "x-gzip": newGzipReader, "zstd": newZstdReader,
}

func newGzipReader(r io.Reader) (io.ReadCloser, error) { return gzip.NewReader(r) }

func newZstdReader(r io.Reader) (io.ReadCloser, error) {
	d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxZstdWindow))
	if err != nil {
		return nil, err
	}
	return d.IOReadCloser(), nil
}

// readBody returns the decompressed body of a request, and charges its memory to t. The limit
// applies before and after decompression.
func readBody(w http.ResponseWriter, r *http.Request, t *membudget.Ticket, limit int64) ([]byte, *wire.Error) {
	encoding := strings.ToLower(strings.Join(r.Header.Values("Content-Encoding"), ", "))
	decoder, ok := decoders[encoding]
	if !ok {
		return nil, permanent(http.StatusBadRequest, "invalid_request", "Content-Encoding %.64q is not supported. Use gzip, zstd or none.", encoding)
	}
	if r.ContentLength > limit {
		return nil, tooLarge(limit)
	}
	size := limit
	if r.ContentLength >= 0 {
		size = r.ContentLength
	}
	sent, err := readCharged(&upload{body: r.Body, conn: http.NewResponseController(w), start: time.Now()}, t, size)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, temporary(http.StatusRequestTimeout, "request_timeout",
			"The request body arrived too slowly. Send at least %d KiB per second, and finish within %.0f seconds.", minUploadRate>>10, maxUploadTime.Seconds())
	}
	if err != nil || decoder == nil {
		return sent, bodyError(err, "The request body is incomplete.")
	}

	defer t.Release(int64(cap(sent)))
	defer freeBuffer(sent)
	t.Turn().Lock() // an agent decompresses one body at a time, which bounds the decoders' memory
	defer t.Turn().Unlock()
	var body []byte
	plain, err := decoder(bytes.NewReader(sent))
	if err == nil {
		defer plain.Close()
		body, err = readCharged(plain, t, limit)
	}
	return body, bodyError(err, "The request body is not valid "+encoding+" data.")
}

// bodyError returns nil for nil, and uses message for an error that is not an API error.
func bodyError(err error, message string) *wire.Error {
	if e, ok := errors.AsType[*wire.Error](err); ok || err == nil {
		return e
	}
	return permanent(http.StatusBadRequest, "invalid_request", "%s", message)
}

func tooLarge(limit int64) *wire.Error {
	return permanent(http.StatusRequestEntityTooLarge, "request_too_large", "The request is larger than %d bytes.", limit)
}

// readCharged reads at most limit bytes. It doubles its buffer only when that is full, so the
// size that a caller declares takes no memory.
func readCharged(r io.Reader, t *membudget.Ticket, limit int64) ([]byte, error) {
	var buf []byte
	for {
		if len(buf) == cap(buf) {
			size := bufferSize(int(min(max(2*int64(cap(buf)), firstBuffer), limit+1)))
			if e := charge(t, int64(size-cap(buf))); e != nil {
				return nil, e
			}
			full := buf
			buf = append(newBuffer(size), full...)
			freeBuffer(full)
		}
		n, err := r.Read(buf[len(buf):cap(buf)])
		switch buf = buf[:len(buf)+n]; {
		case int64(len(buf)) > limit:
			return nil, tooLarge(limit)
		case errors.Is(err, io.EOF):
			return buf, nil
		case err != nil:
			return nil, err
		}
	}
}

// upload is a request body that fails if it arrives too slowly. The server clears the read deadline
// at the end of the body.
type upload struct {
	body     io.Reader
	conn     *http.ResponseController
	start    time.Time
	received int64
}

func (u *upload) Read(p []byte) (int, error) {
	_ = u.conn.SetReadDeadline(u.start.Add(uploadDeadline(time.Since(u.start), u.received))) // if it fails, so does the read
	n, err := u.body.Read(p)
	u.received += int64(n)
	return n, err
}

// uploadDeadline returns when the next byte is due, counted from the start of the upload.
func uploadDeadline(elapsed time.Duration, received int64) time.Duration {
	earned := time.Duration(received) * time.Second / minUploadRate
	return min(min(elapsed, earned)+uploadGrace, maxUploadTime)
}
