package evidence

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/test/lane"
)

func TestReadTrustAsMailed(t *testing.T) {
	lane.Reads(t, "sdk/python")
	original, err := os.ReadFile("../sdk/python/testdata/dev/trust.txt")
	if err != nil {
		t.Fatal(err)
	}
	want, err := verify.ParseTrust(original)
	if err != nil {
		t.Fatal(err)
	}
	read := func(text string) (*Trust, error) {
		path := filepath.Join(t.TempDir(), "trust.txt")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return ReadTrust(path)
	}
	text := string(original)
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(crlf)
	unmarked, _ := unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewEncoder().String(crlf)
	wide, _ := utf32.UTF32(utf32.LittleEndian, utf32.UseBOM).NewEncoder().String(crlf)
	for name, text := range map[string]string{
		"UTF-16 without a mark": unmarked, "UTF-32": wide,
		"CRLF": crlf, "BOM": "\ufeff" + text, "UTF-16": utf16, "no final newline": strings.TrimSpace(text), "Latin-1 comment": "# Zo\xeb\n" + text,
	} {
		if got, err := read(text); err != nil || got.Fingerprint() != want.Fingerprint() {
			t.Errorf("%s: got %v, want the same fingerprint", name, err)
		}
	}
	if _, err := read("# Zo\xeb\r\n" + crlf); !errors.Is(err, verify.ErrTrust) || !strings.Contains(err.Error(), "save it as UTF-8") {
		t.Errorf("got %v, want an error that names the encoding", err)
	}
	if got := identify([]byte("origin\r\n1\r\nAAAA\r\n\r\n— origin AAAA\r\n")); got != Resaved {
		t.Errorf("checkpoint with CRLF: got %q, want %q", got, Resaved)
	}
}
