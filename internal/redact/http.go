package redact

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// maxErrorBody is how much of a failed response is kept.
const maxErrorBody = 256 << 10

var errLongBody = errors.New("the error response is larger than 256 KiB")

type keepKey struct{}

// KeepResponses returns a context whose failed responses stay as they are. It is for a protocol whose
// errors carry a new credential, which can resemble the old one. The caller must redact its own errors.
func KeepResponses(ctx context.Context) context.Context {
	return context.WithValue(ctx, keepKey{}, true)
}

// Response removes a request's secrets, and any others, from the status text, headers and body of a
// response that is not successful. It leaves Location, which a client may follow.
func Response(req *http.Request, resp *http.Response, others ...string) {
	if resp.StatusCode < http.StatusMultipleChoices || req.Context().Value(keepKey{}) != nil {
		return
	}
	secrets := slices.Concat(Sent(req), others)
	if len(secrets) == 0 {
		return
	}
	patterns := secrets.patterns()
	resp.Status = string(replace([]byte(resp.Status), patterns))
	for name, values := range resp.Header {
		for i := 0; i < len(values) && name != "Location"; i++ {
			values[i] = string(replace([]byte(values[i]), patterns))
		}
	}
	if resp.Body == nil || resp.Body == http.NoBody || req.Method == http.MethodHead {
		return
	}
	body := &failedBody{ReadCloser: resp.Body, patterns: patterns}
	if encoding := resp.Header.Get("Content-Encoding"); encoding != "" && encoding != "identity" {
		if strings.Contains(req.Header.Get("Accept-Encoding"), encoding) {
			return // only a proxy asks for that, on behalf of its own client
		}
		resp.Header.Del("Content-Encoding")
		body.err = io.EOF // it cannot be searched
	}
	resp.Header.Del("Content-Length")
	resp.Body, resp.ContentLength = body, -1
}

// failedBody reads the whole body at the first Read, so a client that needs only the status does not wait.
type failedBody struct {
	io.ReadCloser
	patterns []pattern
	text     bytes.Reader
	err      error // that follows the text; nil before the first Read
}

func (b *failedBody) Read(p []byte) (int, error) {
	if b.err == nil {
		text, err := io.ReadAll(io.LimitReader(b.ReadCloser, maxErrorBody+1))
		if len(text) > maxErrorBody {
			err = errLongBody
		}
		if b.err = io.EOF; err != nil { // the last word can be the start of a secret
			text, b.err = text[:bytes.LastIndexAny(text, " \n\"")+1], Malformed(err)
		}
		b.text.Reset(replace(text, b.patterns))
	}
	if b.text.Len() == 0 {
		return 0, b.err
	}
	return b.text.Read(p)
}

// Malformed rewords net/http's errors about a malformed response, which quote it. It returns any other
// error as it is.
func Malformed(err error) error {
	for _, start := range []string{"malformed HTTP ", "malformed MIME "} {
		if before, _, found := strings.Cut(err.Error(), start); found {
			return &rewordedError{before + "malformed HTTP response", err}
		}
	}
	return err
}

// WithoutURL removes the URL, which can hold a key, from the error of an [http.Client]. The client adds
// it after its transport has returned.
func WithoutURL(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	return err
}
