//go:build !fips

package cmdenv

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
)

func fileWith(t *testing.T, data []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Release 0.8 encrypted these keys, with a low work factor, and opened each with its passphrase
// file. Some key files were saved in another encoding afterward. Never regenerate them.
func TestStoredKeysOpen(t *testing.T) {
	var stored []struct {
		Name                    string
		PassphraseFile, KeyFile []byte
	}
	data, err := os.ReadFile("testdata/keys-0.8.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(data, &stored); err != nil || len(stored) == 0 {
		t.Fatalf("got %d keys, %v", len(stored), err)
	}
	for _, s := range stored {
		env := &Env{Err: io.Discard, Settings: Settings{PassphraseFile: fileWith(t, s.PassphraseFile)}}
		k, _, err := env.ReadKey(t.Context(), fileWith(t, s.KeyFile))
		if err != nil || !bytes.Equal(k.Seed, bytes.Repeat([]byte{7}, nhi.SeedSize)) {
			t.Errorf("%s: got %v, want the key", s.Name, err)
		}
	}
}

func TestNewPassphraseThatIsNotTextGetsAWarning(t *testing.T) {
	for line, warns := range map[string]bool{"Zoë": false, "Zo\xeb": true} {
		var stderr strings.Builder
		env := &Env{Err: &stderr, Settings: Settings{PassphraseFile: fileWith(t, []byte(line+"\r\n"))}}
		got, err := env.Passphrase(t.Context(), "new passphrase", true)
		if err != nil || got != line || strings.Contains(stderr.String(), "keep an unchanged copy") != warns {
			t.Errorf("%q: got %q, %v and the output %q", line, got, err, stderr.String())
		}
	}
}
