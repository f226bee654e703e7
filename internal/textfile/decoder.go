package textfile

import (
	"errors"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const byteOrderMark = '\ufeff'

// decoder turns bytes into text, and gives its errors a file name and a line.
type decoder struct {
	transform.Transformer
	name  string
	lines lineConverter
	begun bool
}

func newDecoder(name string) *decoder {
	d := &decoder{name: name}
	d.Transformer = transform.Chain(unicode.BOMOverride(transform.Nop), encoding.UTF8Validator, &d.lines)
	return d
}

func (d *decoder) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	if !d.begun && len(src) > 0 {
		d.begun, d.lines.fromUTF16 = true, src[0] >= 0xFE // no byte of UTF-8 is that large
	}
	nDst, nSrc, err = d.Transformer.Transform(dst, src, atEOF)
	if errors.Is(err, encoding.ErrInvalidUTF8) {
		err = errNotUTF8
	}
	if err == errNotUTF8 || err == errNUL || err == errUTF16 {
		err = &Error{File: d.name, Line: 1 + d.lines.ended + d.lines.returns, Problem: err.Error()}
	}
	return nDst, nSrc, err
}

var (
	errNotUTF8 = errors.New("the file is not UTF-8 text; save it as UTF-8")
	errNUL     = errors.New("found a NUL byte, so the file is not UTF-8 text; save it as UTF-8, or export a spreadsheet as CSV")
	errUTF16   = errors.New("the file has invalid or truncated UTF-16; save it as UTF-8")
)

// lineConverter turns CRLF, a lone CR, and the CR CR LF of a file that was converted twice into LF.
// It also refuses what the decoder makes of other encodings. Its input is valid UTF-8.
type lineConverter struct {
	transform.NopResetter
	fromUTF16 bool // U+FFFD then stands for invalid input
	started   bool // a character other than a byte order mark was written
	ended     int  // line feeds written
	returns   int  // carriage returns that may still turn out to precede a line feed
}

func (l *lineConverter) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	const mostPerCharacter = len("\n\n") + utf8.UTFMax
	for size := 0; len(dst)-nDst >= mostPerCharacter; nSrc += size {
		if nSrc == len(src) {
			if atEOF {
				nDst += l.flushReturns(dst[nDst:])
			}
			return nDst, nSrc, nil
		}
		var c rune
		switch c, size = utf8.DecodeRune(src[nSrc:]); {
		case c == 0:
			return nDst, nSrc, errNUL
		case c == utf8.RuneError && l.fromUTF16:
			return nDst, nSrc, errUTF16
		case c == '\n':
			l.returns = 0
			l.ended++
		case c != '\r' || l.returns == 2:
			nDst += l.flushReturns(dst[nDst:])
		}
		if c == '\r' {
			l.returns++
		} else if l.started = l.started || c != byteOrderMark; l.started {
			nDst += utf8.EncodeRune(dst[nDst:], c)
		}
	}
	return nDst, nSrc, transform.ErrShortDst
}

// flushReturns writes a line feed for each pending carriage return.
func (l *lineConverter) flushReturns(dst []byte) int {
	n := l.returns
	for i := range n {
		dst[i] = '\n'
	}
	l.ended, l.returns = l.ended+n, 0
	return n
}
