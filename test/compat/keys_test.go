package compat

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// TestStoredKeys opens each key that the release encrypted with its passphrase file. The files have
// the same passphrase in different encodings.
func TestStoredKeys(t *testing.T) {
	lane.E2E(t)
	c := cli{bin: currentBinary(t), files: unpack(t, level8Keys)}
	keys, err := filepath.Glob(filepath.Join(c.files, "*.key"))
	if err != nil || len(keys) == 0 {
		t.Fatalf("got %d keys, %v", len(keys), err)
	}
	for _, key := range keys {
		encoding := strings.TrimSuffix(filepath.Base(key), ".key")
		cmd := c.command(t, "key convert "+encoding+".key "+encoding+".converted")
		cmd.Env = append(cmd.Env, "CRETO_PASSPHRASE_FILE="+encoding+".txt")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", encoding, err, out)
		}
	}
}
