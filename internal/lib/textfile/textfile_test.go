package textfile

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

func TestEncodingsAndLineEnds(t *testing.T) {
	const want = "id: Zoë\n\n通义 🎨\n"
	for name, e := range map[string]encoding.Encoding{
		"UTF-8":            unicode.UTF8,
		"UTF-8 BOM":        unicode.UTF8BOM,
		"UTF-16LE":         unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE":         unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
		"UTF-16LE, no BOM": unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM),
		"UTF-16BE, no BOM": unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
		"UTF-32LE":         utf32.UTF32(utf32.LittleEndian, utf32.UseBOM),
		"UTF-32BE":         utf32.UTF32(utf32.BigEndian, utf32.UseBOM),
	} {
		for _, end := range []string{"\n", "\r\n", "\r", "\r\r\n"} {
			data, err := e.NewEncoder().String(strings.ReplaceAll(want, "\n", end))
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range []io.Reader{strings.NewReader(data), iotest.OneByteReader(strings.NewReader(data))} {
				if got, err := ReadAll("f", r, int64(len(want))); err != nil || string(got) != want {
					t.Errorf("%s with %q: got %q, %v; want %q", name, end, got, err, want)
				}
			}
		}
	}
}

func TestErrors(t *testing.T) {
	for data, want := range map[string]string{
		"a\r\nZo\xeb\n":           "f: line 2: byte 0xEB is not UTF-8",
		"a\r\xeb":                 "f: line 2: byte 0xEB",
		"abc\n\x00":               "f: line 2: found a NUL byte",
		"\xff\xfea\x00b":          "f: line 1: invalid or truncated UTF-16",
		"\xff\xfe\x00\xd8a\x00":   "invalid or truncated UTF-16",
		"\xff\xfe\x00\xd8":        "invalid or truncated UTF-16",
		"PK\x03\x04rest":          ".xlsx",
		"\x1f\x8b\x08":            "gzip",
		`{\rtf1\ansi`:             "RTF",
		strings.Repeat("\r", 101): "f is larger than 100 bytes",
	} {
		if _, err := ReadAll("f", strings.NewReader(data), 100); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", data, err, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"", "a\r\nb", "\xef\xbb\xbfa", "\xff\xfea\x00\r\x00", "\x00\x00\xfe\xff\x00\x00\x00a"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := Decode("f", data)
		if err == nil && (!utf8.Valid(text) || bytes.ContainsAny(text, "\r\x00") || bytes.HasPrefix(text, []byte("\ufeff"))) {
			t.Errorf("got %q, want UTF-8 without CR, NUL or a byte order mark", text)
		}
	})
}
