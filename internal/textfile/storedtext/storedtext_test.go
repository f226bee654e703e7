package storedtext

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Keys are encrypted under these results, so none of them may change.
var texts = map[string]string{
	"é\r\nb\r":                                       "é\nb\n",
	"\ufeff\ufeffé\r\r\n":                            "é\n",
	"\xff\xfe\xe9\x00\xfd\xff":                       "é\ufffd",
	"\xfe\xff\x00\xe9\xd8\x3d\xdd\x11":               "é🔑",
	"\xe9\x00a\x00\r\x00\n\x00":                      "éa\n",
	"\x00\xe9\x00a":                                  "éa",
	"\xff\xfe\x00\x00\xe9\x00\x00\x00\r\x00\x00\x00": "é\n",
	"\x00\x00\xfe\xff\x00\x01\xf5\x11":               "🔑",
}

func TestDecode(t *testing.T) {
	for data, want := range texts {
		if got := Decode([]byte(data)); string(got) != want {
			t.Errorf("%q: got %q, want %q", data, got, want)
		}
	}
}

func TestDecodeKeepsOtherBytes(t *testing.T) {
	for name, data := range map[string]string{
		"Windows-1252":                      "\xe9\r\n",
		"Windows-1252 after a mark":         "\ufeff\xe9\r\n",
		"NUL":                               "abc\x00\r\n",
		"UTF-16 with an appended line feed": "\xff\xfea\x00\n",
		"UTF-16 with half a surrogate pair": "\xff\xfe\x00\xd8a\x00",
		"UTF-16 that starts with Cyrillic":  "\x3f\x04a\x00",
		"UTF-32 without a mark":             "a\x00\x00\x00",
		"UTF-32 beyond the last code point": "\xff\xfe\x00\x00\x00\x00\x11\x00",
		"PDF":                               "%PDF-1.4\ra",
		"RTF":                               "{\\rtf1\ra",
		"ZIP":                               "PK\x03\x04\ra",
	} {
		if got := Decode([]byte(data)); string(got) != data {
			t.Errorf("%s: got %q, want %q", name, got, data)
		}
	}
}

func TestRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	read := func(data string) ([]byte, error) {
		if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
		return Read(path, 16)
	}
	for data, want := range texts {
		if got, err := read(data); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v; want %q", data, got, err, want)
		}
	}
	if _, err := read("Zo\xeb"); err == nil || !strings.HasPrefix(err.Error(), path) || !strings.Contains(err.Error(), "save it as UTF-8") {
		t.Errorf("got %v, want the file's name and the advice to save it as UTF-8", err)
	}
}
