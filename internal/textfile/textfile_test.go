package textfile

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

func TestEncodingsAndLineEnds(t *testing.T) {
	const want = "id: Zoë\n\n通义 🎨\n"
	for name, e := range map[string]encoding.Encoding{
		"UTF-8":     unicode.UTF8,
		"UTF-8 BOM": unicode.UTF8BOM,
		"UTF-16LE":  unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE":  unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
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

func TestMarksAndReplacementCharacters(t *testing.T) {
	for data, want := range map[string]string{
		"":                      "",
		"\ufeff\ufeffa\ufeff":   "a\ufeff",
		"\xff\xfe\xff\xfea\x00": "a",
		"a\ufffd":               "a\ufffd",
		"\ufeffa\ufffd":         "a\ufffd",
		"a\r\r\r\nb\r\rc\r":     "a\n\n\nb\n\nc\n",
	} {
		if got, err := Decode("f", []byte(data)); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v; want %q", data, got, err, want)
		}
	}
}

func TestLongText(t *testing.T) {
	want := strings.Repeat("通义 🎨\n", 5000)
	for _, e := range []encoding.Encoding{unicode.UTF8, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)} {
		data, _ := e.NewEncoder().String(strings.ReplaceAll(want, "\n", "\r\n"))
		if got, err := ReadAll("f", strings.NewReader(data), 1<<20); err != nil || string(got) != want {
			t.Errorf("%v: got %d bytes, %v; want %d", e, len(got), err, len(want))
		}
		got, err := Decode("f", []byte(data+"\xff"))
		if err == nil || !strings.HasPrefix(err.Error(), "f: line 5001: ") || string(got) != want {
			t.Errorf("%v: got %d bytes, %v; want %d and an error in the last line", e, len(got), err, len(want))
		}
	}
}

func TestOtherEncodingsAreRefused(t *testing.T) {
	for _, e := range []encoding.Encoding{
		charmap.Windows1252,
		unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
		utf32.UTF32(utf32.LittleEndian, utf32.UseBOM), utf32.UTF32(utf32.BigEndian, utf32.UseBOM),
		utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM), utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM),
	} {
		data, _ := e.NewEncoder().Bytes([]byte("id: Zoë\n"))
		if _, err := Decode("f", data); err == nil || !strings.HasPrefix(err.Error(), "f: line 1: ") || !strings.Contains(err.Error(), "save it as UTF-8") {
			t.Errorf("%v: got %v, want the file's name and the advice to save it as UTF-8", e, err)
		}
	}
}

func TestErrors(t *testing.T) {
	for data, want := range map[string]string{
		"a\r\nZo\xeb\n":           "f: line 2: the file is not UTF-8 text",
		"a\r\xeb":                 "f: line 2: the file is not UTF-8 text",
		"\ufeffZo\xc3":            "f: line 1: the file is not UTF-8 text",
		"abc\n\x00":               "f: line 2: found a NUL byte",
		"\xff\xfea\x00b":          "f: line 1: the file has invalid or truncated UTF-16",
		"\xff\xfe\x00\xd8a\x00":   "invalid or truncated UTF-16",
		"\xfe\xff\xd8\x00":        "invalid or truncated UTF-16",
		"PK\x03\x04\x14\x00":      "export a spreadsheet as CSV",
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
		streamed, streamErr := io.ReadAll(NewReader("f", iotest.OneByteReader(bytes.NewReader(data))))
		if err == nil && !bytes.Equal(streamed, text) || fmt.Sprint(streamErr) != fmt.Sprint(err) {
			t.Errorf("got %q, %v from a stream, want %q, %v", streamed, streamErr, text, err)
		}
	})
}
