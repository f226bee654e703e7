package pemfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEncodingsAndLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ca.pem")
	for saved, want := range map[string]string{"\xff\xfea\x00\r\x00\n\x00": "a\n", "# M\xfcller\n": "# M\xfcller\n"} {
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Read(path); string(got) != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
	if err := os.Truncate(path, MaxSize+1); err != nil {
		t.Fatal(err)
	}
	if _, err := KeyPair(path, path); err == nil || !strings.Contains(err.Error(), "ca.pem is larger than") {
		t.Errorf("got %v, want an error with the name and the limit", err)
	}
}
