package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

// otherFormats are the signatures of files that people mistake for text.
var otherFormats = []struct{ signature, problem string }{
	{"PK\x03\x04", "this is a ZIP archive or an Office file such as .xlsx; export it as CSV or plain text"},
	{"\xd0\xcf\x11\xe0", "this is an Office file such as .xls; export it as CSV or plain text"},
	{"\x1f\x8b", "this file is compressed with gzip; decompress it first"},
	{"%PDF-", "this is a PDF file, not plain text"},
	{`{\rtf`, "this is a rich text (RTF) file; save it as plain text"},
}

// wideEncodings are ordered so that UTF-32LE is tried before UTF-16LE, whose mark is a prefix.
var wideEncodings = []struct {
	mark  string
	width int
	order binary.ByteOrder
}{
	{"\xff\xfe\x00\x00", 4, binary.LittleEndian},
	{"\x00\x00\xfe\xff", 4, binary.BigEndian},
	{"\xff\xfe", 2, binary.LittleEndian},
	{"\xfe\xff", 2, binary.BigEndian},
}

const (
	byteOrderMark = '\ufeff'
	chunkSize     = 4096
)

type reader struct {
	name    string
	src     *bufio.Reader
	width   int // bytes per code unit; 0 until the encoding is known
	order   binary.ByteOrder
	unit    [4]byte
	line    int
	started bool // a character other than a byte order mark was read
	returns int  // carriage returns that may still turn out to precede a line feed
	out     bytes.Buffer
	err     error
}

// NewReader returns a reader that decodes r as a stream. Invalid text yields an *Error that calls
// the input name.
func NewReader(name string, r io.Reader) io.Reader {
	return &reader{name: name, src: bufio.NewReader(r), line: 1}
}

func (r *reader) Read(p []byte) (int, error) {
	if r.width == 0 && r.err == nil {
		r.err = r.detectEncoding()
	}
	for r.err == nil && (r.out.Len() == 0 || r.out.Len() < chunkSize && r.src.Buffered() > 0) {
		if !r.copyASCII() {
			r.err = r.decodeNext()
		}
	}
	if r.out.Len() > 0 {
		return r.out.Read(p)
	}
	return 0, r.err
}

func (r *reader) detectEncoding() error {
	head, err := r.src.Peek(8)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	for _, f := range otherFormats {
		if bytes.HasPrefix(head, []byte(f.signature)) {
			return &Error{File: r.name, Problem: f.problem}
		}
	}
	for _, e := range wideEncodings {
		if bytes.HasPrefix(head, []byte(e.mark)) {
			r.width, r.order = e.width, e.order
			return nil
		}
	}
	// UTF-16 without a mark is recognized by two ASCII characters at the start.
	switch {
	case len(head) >= 4 && head[0] != 0 && head[1] == 0 && head[2] != 0 && head[3] == 0:
		r.width, r.order = 2, binary.LittleEndian
	case len(head) >= 4 && head[0] == 0 && head[1] != 0 && head[2] == 0 && head[3] != 0:
		r.width, r.order = 2, binary.BigEndian
	default:
		r.width = 1
	}
	return nil
}

// copyASCII copies buffered characters that need no decoding, and reports whether there were any.
func (r *reader) copyASCII() bool {
	if r.width != 1 || !r.started || r.returns > 0 {
		return false
	}
	run, _ := r.src.Peek(r.src.Buffered())
	for i, b := range run {
		if b == 0 || b == '\r' || b >= utf8.RuneSelf {
			run = run[:i]
			break
		}
	}
	r.out.Write(run)
	r.line += bytes.Count(run, []byte{'\n'})
	n, _ := r.src.Discard(len(run))
	return n > 0
}

// decodeNext decodes one character. CRLF, a lone CR, and the CR CR LF of a file that was converted
// twice each become one LF.
func (r *reader) decodeNext() error {
	c, err := r.readRune()
	if err == nil && c == '\r' && r.returns < 2 {
		r.returns++
		return nil
	}
	if c == '\n' {
		r.returns = 0
	}
	for ; r.returns > 0; r.returns-- {
		r.out.WriteByte('\n')
		r.line++
	}
	if invalid, ok := err.(*Error); ok {
		invalid.File, invalid.Line = r.name, r.line
	}
	switch {
	case err != nil:
		return err
	case c == '\r':
		r.returns = 1
	case c == 0:
		return &Error{r.name, r.line, "found a NUL byte; the file is binary or damaged"}
	case c == byteOrderMark && !r.started:
	default:
		if c == '\n' {
			r.line++
		}
		r.started = true
		r.out.WriteRune(c)
	}
	return nil
}

func (r *reader) readRune() (rune, error) {
	if r.width == 1 {
		c, size, err := r.src.ReadRune()
		if c == utf8.RuneError && size == 1 {
			_ = r.src.UnreadRune() // cannot fail after ReadRune
			b, _ := r.src.ReadByte()
			return 0, &Error{Problem: fmt.Sprintf(
				"byte 0x%02X is not UTF-8; the file may be in Windows-1252 or another legacy encoding, so save it as UTF-8", b)}
		}
		return c, err
	}
	c, err := r.readUnit()
	if err == nil && r.width == 2 && utf16.IsSurrogate(c) {
		var low rune
		low, err = r.readUnit()
		if c = utf16.DecodeRune(c, low); c == utf8.RuneError && (err == nil || errors.Is(err, io.EOF)) {
			err = io.ErrUnexpectedEOF
		}
	}
	if errors.Is(err, io.ErrUnexpectedEOF) || err == nil && !utf8.ValidRune(c) {
		return 0, &Error{Problem: fmt.Sprintf("invalid or truncated UTF-%d; save the file as UTF-8", r.width*8)}
	}
	return c, err
}

func (r *reader) readUnit() (rune, error) {
	if _, err := io.ReadFull(r.src, r.unit[:r.width]); err != nil {
		return 0, err
	}
	if r.width == 2 {
		return rune(r.order.Uint16(r.unit[:])), nil
	}
	return rune(r.order.Uint32(r.unit[:])), nil
}
