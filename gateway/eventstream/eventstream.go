// Package eventstream reads and writes the binary event stream in which Amazon Bedrock streams
// responses. AWS's library does the encoding and the checksums. This package adds a size limit, keeps
// each frame's original bytes, and tells a complete stream from one that was cut.
package eventstream

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	aws "github.com/aws/smithy-go/eventstream"
)

// ContentType is the media type of an event stream.
const ContentType = "application/vnd.amazon.eventstream"

// The values of Message.Type.
const (
	Event     = "event"
	Exception = "exception" // an error that the API defines, with a JSON payload
	Error     = "error"     // any other error, with a text
)

// Errors of [Reader.Next].
var (
	ErrTooLarge  = errors.New("event stream frame is too large")
	ErrMalformed = errors.New("malformed event stream frame")
)

const (
	preludeSize    = 12 // total length, length of the headers, checksum
	maxHeadersSize = 16 << 10
	keptBufferSize = 64 << 10
)

var nameHeaders = map[string]string{Event: ":event-type", Exception: ":exception-type", Error: ":error-code"}

// Message is the content of one frame.
type Message struct {
	Type    string // Event, Exception or Error
	Name    string // the event type, exception type or error code
	Payload []byte // JSON, or the text of an Error
	Frame   []byte // the bytes that were read; [Write] ignores it
}

// A Reader reads whole frames. It never reads beyond the frame that it returns.
type Reader struct {
	src            io.Reader
	limit          int
	frame, payload bytes.Buffer
}

// NewReader returns a Reader that refuses frames of more than limit bytes.
func NewReader(src io.Reader, limit int) *Reader { return &Reader{src: src, limit: limit} }

// Next returns the next message, whose slices are valid until the next call. The error is io.EOF
// between frames, io.ErrUnexpectedEOF inside one, [ErrTooLarge], [ErrMalformed] or that of the
// source. The Reader cannot be used after an error.
func (r *Reader) Next() (Message, error) {
	if r.frame.Cap() > keptBufferSize {
		r.frame, r.payload = bytes.Buffer{}, bytes.Buffer{}
	}
	r.frame.Reset()
	if err := r.read(preludeSize); err != nil {
		return Message{}, err
	}
	// The length is used before the library sees the frame, so it is checked here.
	prelude := r.frame.Bytes()
	size, headers := int64(binary.BigEndian.Uint32(prelude)), int64(binary.BigEndian.Uint32(prelude[4:]))
	if crc32.ChecksumIEEE(prelude[:8]) != binary.BigEndian.Uint32(prelude[8:]) || size < preludeSize+headers+crc32.Size {
		return Message{}, fmt.Errorf("%w: invalid prelude", ErrMalformed)
	}
	if size > int64(r.limit) || headers > maxHeadersSize {
		return Message{}, ErrTooLarge
	}
	if err := r.read(size - preludeSize); err != nil {
		return Message{}, err
	}
	return r.decode()
}

// read appends n bytes to the frame. The buffer grows as they arrive, not by the declared length.
func (r *Reader) read(n int64) error {
	_, err := io.CopyN(&r.frame, r.src, n)
	if err == io.EOF && r.frame.Len() > 0 {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (r *Reader) decode() (Message, error) {
	r.payload.Grow(r.frame.Len() + bytes.MinRead)
	decoded, err := aws.NewDecoder().Decode(bytes.NewReader(r.frame.Bytes()), r.payload.AvailableBuffer())
	if err != nil {
		return Message{}, fmt.Errorf("%w: %v", ErrMalformed, err) // not wrapped: it can be io.EOF
	}
	header := func(name string) string {
		text, _ := decoded.Headers.Get(name).(aws.StringValue)
		return string(text)
	}
	m := Message{Type: header(":message-type"), Payload: decoded.Payload, Frame: r.frame.Bytes()}
	name, known := nameHeaders[m.Type]
	if !known {
		return Message{}, fmt.Errorf("%w: unknown message type", ErrMalformed)
	}
	if m.Name = header(name); m.Type == Error {
		m.Payload = []byte(header(":error-message"))
	}
	return m, nil
}

// Write sends a message as one frame, in one call of w.Write.
func Write(w io.Writer, m Message) error {
	name, known := nameHeaders[m.Type]
	if !known {
		return fmt.Errorf("unknown event stream message type %q", m.Type)
	}
	var frame aws.Message
	frame.Headers.Set(name, aws.StringValue(m.Name))
	if m.Type == Error {
		frame.Headers.Set(":error-message", aws.StringValue(m.Payload))
	} else {
		frame.Headers.Set(":content-type", aws.StringValue("application/json"))
		frame.Payload = m.Payload
	}
	frame.Headers.Set(":message-type", aws.StringValue(m.Type))
	var whole bytes.Buffer // one write, so that no keep-alive can come between its parts
	if err := aws.NewEncoder().Encode(&whole, frame); err != nil {
		return err
	}
	_, err := whole.WriteTo(w)
	return err
}
