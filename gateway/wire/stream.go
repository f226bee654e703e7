package wire

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
)

// MaxEventSize is the most bytes of one stream event. The last event of a Responses stream repeats
// the whole output.
const MaxEventSize = 32 << 20

const (
	streamBufferSize = 4 << 10
	maxReadSize      = 64 << 10
)

// ErrEventTooLarge means that a stream has an event of more than [MaxEventSize] bytes.
var ErrEventTooLarge = fmt.Errorf("stream event is larger than %d MiB", MaxEventSize>>20)

// A StreamWatcher is a destination of [Request.RelayStream] that follows the progress of the stream.
type StreamWatcher interface {
	// Answering is called before the model's first output is written.
	Answering()
	// Ending is called before the event that ends the response is written.
	Ending()
}

// RelayStream copies the events of a stream from src to dst until src ends, and reads the usage
// from them. It writes only whole events, so the caller can append an error event, and it calls flush
// before it waits for src. It ignores errors of dst, because the usage comes last.
//
// The error is that of src or [ErrEventTooLarge], and is nil if the stream was complete before it.
func (r *Request) RelayStream(from Source, dst io.Writer, flush func(), src io.Reader, ids IDs) (Result, error) {
	o := observer{request: r, ids: ids, source: from, report: report{stream: true}}
	d := r.API.descriptor()
	clean, err := d.relay(&o, dst, flush, src)
	// Some servers close the stream without its last event.
	if d.answered != nil && d.answered(&o) && (o.usage != nil && !o.partial || err == io.EOF && clean) {
		o.ended = true
	}
	res := o.result()
	if res.Complete || err == io.EOF {
		return res, nil
	}
	if errors.Is(err, ErrEventTooLarge) {
		res.Problem = problemTooLarge
	}
	return res, err
}

// relaySSE is a descriptor's relay for server-sent events.
func (o *observer) relaySSE(dst io.Writer, flush func(), src io.Reader) (clean bool, err error) {
	events := splitter{buf: make([]byte, 0, streamBufferSize)}
	for err == nil {
		err = events.fill(src)
		wrote := false
		for event := events.next(); event != nil; event = events.next() {
			wrote = o.relay(dst, event) || wrote
		}
		// Some servers omit the blank line after the last event.
		if last := events.rest(); err == io.EOF && len(last) > 0 {
			if _, data := eventData(last); isDone(data) || wellFormed(data) {
				wrote = o.relay(dst, slices.Concat(bytes.TrimRight(last, "\r\n"), []byte("\n\n"))) || wrote
			} else if o.isPlainError(last) {
				wrote = o.relay(dst, last) || wrote
			}
		}
		if wrote {
			flush()
		}
	}
	return len(trim(events.rest())) == 0, err
}

// relay reads one server-sent event and forwards it, unless the client did not ask for it.
func (o *observer) relay(dst io.Writer, event []byte) (wrote bool) {
	joined, data := eventData(event)
	if data == nil && o.isPlainError(event) {
		data = trim(event)
	}
	if !o.observe(dst, joined, data) {
		return false
	}
	if len(o.patch.edits) > 0 {
		event = o.patch.result()
	}
	_, _ = dst.Write(event)
	return true
}

// observe reads the data of an event, which is a slice of doc, and reports whether to forward the
// event. It must be called before the event is written. Changes to doc are in o.patch.
func (o *observer) observe(dst io.Writer, doc []byte, data value) (forward bool) {
	o.patch = patch{doc: doc, edits: o.patch.edits[:0]}
	answering, ending := o.output, o.ended || o.failed
	if !o.request.API.descriptor().event(o, data) {
		return false
	}
	o.reportProgress(dst)
	if w, ok := dst.(StreamWatcher); ok {
		if !answering && o.output {
			w.Answering()
		}
		if !ending && (o.ended || o.failed) {
			w.Ending()
		}
	}
	return true
}

func (o *observer) isPlainError(text []byte) bool {
	return o.request.API.descriptor().plainErrors && !trim(text).get("error").empty() && wellFormed(text)
}

func isDone(data value) bool { return string(data) == "[DONE]" }

// eventData returns the data of an event as a slice of joined. That is the event itself, or an
// equivalent one if the data spans several lines.
func eventData(event []byte) (joined []byte, data value) {
	var lines int
	for line := range eventLines(event) {
		if text, ok := bytes.CutPrefix(line, []byte("data:")); ok {
			data, lines = trim(text), lines+1
		}
	}
	if lines < 2 {
		return event, data
	}
	var all []byte
	for line := range eventLines(event) {
		if text, ok := bytes.CutPrefix(line, []byte("data:")); ok {
			all = append(append(all, text...), ' ')
		} else {
			joined = append(append(joined, line...), '\n')
		}
	}
	return eventData(slices.Concat(joined, []byte("data: "), trim(all), []byte("\n\n")))
}

// eventLines iterates over the lines that are not empty. A stream can start with a byte order mark.
func eventLines(event []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := bytes.TrimPrefix(event, []byte("\uFEFF")); len(rest) > 0; {
			end := lineEnd(rest)
			if end > 0 && !yield(rest[:end]) {
				return
			}
			rest = rest[min(end+1, len(rest)):]
		}
	}
}

// lineEnd returns the index of the first CR or LF, or len(text). It searches in blocks so that a
// stream with only one of the two does not take quadratic time.
func lineEnd(text []byte) int {
	const blockSize = 512
	for start := 0; start < len(text); start += blockSize {
		block := text[start:min(start+blockSize, len(text))]
		lf := bytes.IndexByte(block, '\n')
		if lf >= 0 {
			block = block[:lf]
		}
		if cr := bytes.IndexByte(block, '\r'); cr >= 0 {
			return start + cr
		} else if lf >= 0 {
			return start + lf
		}
	}
	return len(text)
}

// A splitter cuts a stream into events, each with its original line endings.
type splitter struct {
	buf     []byte
	start   int  // of the current event
	line    int  // start of the current line
	scanned int  // no line ends between line and here
	afterCR bool // the last line ended with CR, and its LF can still arrive
}

// rest returns the bytes after the last whole event.
func (s *splitter) rest() []byte { return s.buf[s.start:] }

// fill reads once. It invalidates the events that next has returned.
func (s *splitter) fill(src io.Reader) error {
	rest := s.rest()
	switch {
	case len(rest) >= MaxEventSize:
		return ErrEventTooLarge
	case len(rest) == cap(s.buf):
		s.buf = append(make([]byte, 0, 2*len(rest)), rest...)
	case cap(s.buf) > streamBufferSize && len(rest) < streamBufferSize/2:
		s.buf = append(make([]byte, 0, streamBufferSize), rest...)
	case s.start > 0:
		s.buf = append(s.buf[:0], rest...)
	}
	s.start, s.line, s.scanned = 0, s.line-s.start, s.scanned-s.start
	n, err := src.Read(s.buf[len(s.buf):min(cap(s.buf), len(s.buf)+maxReadSize)])
	s.buf = s.buf[:len(s.buf)+n]
	return err
}

// next returns the next whole event, or nil. A comment before an event counts as an event, so that
// keep-alives are not delayed.
func (s *splitter) next() []byte {
	for s.scanned < len(s.buf) {
		if s.afterCR && s.buf[s.scanned] == '\n' {
			s.line++
			s.scanned++
		}
		s.afterCR = false
		if s.scanned += lineEnd(s.buf[s.scanned:]); s.scanned == len(s.buf) {
			break
		}
		last := s.scanned == s.line || s.line == s.start && s.buf[s.line] == ':'
		if bytes.HasPrefix(s.buf[s.scanned:], []byte("\r\n")) {
			s.scanned++
		}
		// After an event, a late LF passes as an empty event.
		s.afterCR = s.buf[s.scanned] == '\r' && !last
		s.scanned++
		if s.line = s.scanned; last {
			event := s.buf[s.start:s.line]
			s.start = s.line
			return event
		}
	}
	return nil
}
