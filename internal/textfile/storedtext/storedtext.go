// Package storedtext reads the files that must open forever: passphrases, PINs, keys, certificates,
// trust files, and what Creto stored. Beyond package textfile, it reads UTF-32 with a byte order
// mark and UTF-16 without one.
//
// Keys are encrypted under its results, so never change them. Use textfile for all other input.
package storedtext

import (
	"bufio"
	"bytes"
	"io"
	"os"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"github.com/creto-systems/creto/internal/textfile"
)

// encodingOf returns the encoding of a file that starts with head. It leaves the mark in the text.
func encodingOf(head []byte) encoding.Encoding {
	starts := func(mark string) bool { return bytes.HasPrefix(head, []byte(mark)) }
	// UTF-16 without a mark starts with two characters whose high bytes are zero.
	zerosAt := func(high int) bool {
		return len(head) >= 4 && head[high] == 0 && head[1-high] != 0 && head[2+high] == 0 && head[3-high] != 0
	}
	switch {
	case starts("\xff\xfe\x00\x00"):
		return utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM)
	case starts("\x00\x00\xfe\xff"):
		return utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM)
	case starts("\xff\xfe"), zerosAt(1):
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	case starts("\xfe\xff"), zerosAt(0):
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	}
	return encoding.Nop
}

// Decode returns data as package textfile returns text. If data is not valid Unicode text, it is
// returned unchanged: any bytes can be a passphrase, a comment in PEM or a name in a trust file.
func Decode(data []byte) []byte {
	for _, document := range []string{"%PDF-", `{\rtf`, "PK\x03\x04"} {
		if bytes.HasPrefix(data, []byte(document)) {
			return data
		}
	}
	// The decoders replace what is invalid, so only valid text encodes to the same bytes again.
	e := encodingOf(data)
	text, _ := e.NewDecoder().Bytes(data)
	again, _ := e.NewEncoder().Bytes(text)
	text, err := textfile.Decode("", text)
	if err != nil || !bytes.Equal(again, data) {
		return data
	}
	return text
}

// NewReader is [textfile.NewReader] for a stored file. It reads the first bytes at once. Invalid
// UTF-16 and UTF-32 become U+FFFD.
func NewReader(name string, r io.Reader) io.Reader {
	src := bufio.NewReader(r)
	head, _ := src.Peek(4) // the next read reports an error again
	return textfile.NewReader(name, encodingOf(head).NewDecoder().Reader(src))
}

// Read is [textfile.Read] for a stored file.
func Read(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return textfile.ReadAll(path, NewReader(path, f), limit)
}
