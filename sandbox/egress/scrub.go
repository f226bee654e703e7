package egress

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// needles are the values that a response must not contain. They are overwritten with asterisks, so
// that lengths in headers and frames stay correct.
type needles [][]byte

// add adds a value as it is, and as it looks in a URL and in JSON.
func (n *needles) add(value []byte) {
	if len(value) == 0 {
		return
	}
	quoted, _ := json.Marshal(string(value)) // a string always encodes
	quoted = quoted[1 : len(quoted)-1]
	for _, form := range [][]byte{value, []byte(url.QueryEscape(string(value))), quoted, bytes.ReplaceAll(quoted, []byte("/"), []byte(`\/`))} {
		if !slices.ContainsFunc(*n, func(other []byte) bool { return bytes.Equal(other, form) }) {
			*n = append(*n, form)
		}
	}
}

// mask overwrites the bytes of out at which raw has a needle.
func (n needles) mask(out, raw []byte) {
	for _, needle := range n {
		for at, masked := 0, 0; ; at++ {
			i := bytes.Index(raw[at:], needle)
			if i < 0 {
				break
			}
			at += i
			for masked = max(masked, at); masked < at+len(needle); masked++ {
				out[masked] = '*'
			}
		}
	}
}

// partial returns the length of the longest end of raw that is the start, but not all, of a needle.
func (n needles) partial(raw []byte) (longest int) {
	for _, needle := range n {
		for size := min(len(raw), len(needle)-1); size > longest; size-- {
			if end := raw[len(raw)-size:]; end[0] == needle[0] && bytes.HasPrefix(needle, end) {
				longest = size
			}
		}
	}
	return longest
}

func (n needles) scrubHeader(h http.Header) {
	for _, values := range h {
		for i, value := range values {
			out := []byte(value)
			n.mask(out, []byte(value))
			values[i] = string(out)
		}
	}
}

// minWebSocketHold is the shortest start of a needle that a WebSocket holds back. A message that
// ends in a shorter one by chance must not wait for the next message.
const minWebSocketHold = 4

func (n needles) scrubResponse(resp *http.Response) error {
	n.scrubHeader(resp.Header)
	body := &scrubber{ReadCloser: resp.Body, needles: n, response: resp}
	if socket, ok := resp.Body.(io.Writer); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		body.minHold = minWebSocketHold
		resp.Body = struct {
			io.ReadCloser
			io.Writer
		}{body, socket}
		return nil
	}
	encoded := slices.ContainsFunc(resp.Header.Values("Content-Encoding"), func(e string) bool { return !strings.EqualFold(e, "identity") })
	if encoded && resp.ContentLength != 0 && resp.Request.Method != http.MethodHead {
		return failure(http.StatusBadGateway, "the response has a content encoding that cannot be checked for secrets")
	}
	resp.Body = body
	return nil
}

// A scrubber masks needles in a stream. It holds back only an end that could start a needle.
type scrubber struct {
	io.ReadCloser
	needles  needles
	response *http.Response
	minHold  int

	raw, out    []byte // the same part of the stream, before and after masking
	keep        int    // length of the end of raw that could start a needle
	next, ready int    // out[next:ready] can be returned
	err         error
}

func (s *scrubber) Read(p []byte) (int, error) {
	for s.next == s.ready && len(p) > 0 {
		if s.err != nil {
			return 0, s.err
		}
		done := len(s.raw) - s.keep
		s.raw, s.out, s.next = slices.Delete(s.raw, 0, done), slices.Delete(s.out, 0, done), s.next-done

		var n int
		n, s.err = s.ReadCloser.Read(p)
		s.raw, s.out = append(s.raw, p[:n]...), append(s.out, p[:n]...)
		s.needles.mask(s.out, s.raw)
		s.keep, s.ready = s.needles.partial(s.raw), len(s.raw)
		if s.keep >= s.minHold && !errors.Is(s.err, io.EOF) {
			s.ready = max(s.next, len(s.raw)-s.keep)
		}
	}
	n := copy(p, s.out[s.next:s.ready])
	s.next += n
	return n, nil
}

func (s *scrubber) Close() error {
	err := s.ReadCloser.Close()
	s.needles.scrubHeader(s.response.Trailer)
	return err
}

// scrubbingWriter masks the headers of informational responses, which ModifyResponse does not see.
type scrubbingWriter struct {
	http.ResponseWriter
	needles needles
}

func (w *scrubbingWriter) WriteHeader(status int) {
	if status < http.StatusOK {
		w.needles.scrubHeader(w.Header())
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *scrubbingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
