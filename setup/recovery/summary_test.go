package recovery

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/server/datadir"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newTestData(t *testing.T) *Data {
	r, err := NewData(rand.Reader)
	must(t, err)
	r.Admins, r.KEK = []keyfile.Key{r.Authority, r.Authority}, []byte(rand.Text())
	return r
}

// hostDigestKey returns the key that a host derives from its own files.
func hostDigestKey(t *testing.T, r *Data) []byte {
	dir := t.TempDir()
	keyFile := filepath.Join(dir, datadir.GatewayKeyFile)
	must(t, os.Mkdir(filepath.Dir(keyFile), 0o700))
	must(t, keyfile.WritePlain(keyFile, r.Gateway))
	rotated, err := r.RotatedKeys()
	must(t, err)
	for name, key := range rotated {
		must(t, os.WriteFile(filepath.Join(dir, name), key, 0o600))
	}
	key, err := ReadDigestKey(keyFile)
	must(t, err)
	return key
}

func TestSummaryHasNoKeyAndGivesTheSameDigests(t *testing.T) {
	r := newTestData(t)
	want, firstSeed := r.Digest("text"), r.Gateway.Seed
	for rotations := range 3 {
		summary, err := r.Summarize("none")
		must(t, err)
		key := hostDigestKey(t, r)
		keyless := FromSummary(summary, key, nil)
		if got := keyless.Digest("text"); got != want || r.Digest("text") != want {
			t.Errorf("after %d rotations: got %s with a login and %s with the file, want %s", rotations, got, r.Digest("text"), want)
		}
		text, err := json.Marshal(summary)
		must(t, err)
		for i, secret := range [][]byte{key, firstSeed, r.idKey(), r.Gateway.Seed, r.Authority.Seed, r.KEK} {
			if bytes.Contains(text, hex.AppendEncode(nil, secret)) || bytes.Contains(text, base64.RawStdEncoding.AppendEncode(nil, secret)) {
				t.Errorf("after %d rotations: the summary has secret %d", rotations, i)
			}
		}
		must(t, r.ReplaceKeys("example.org", true))
	}
}

func TestMigrateConvertsOnlyAMatchingDigest(t *testing.T) {
	r := newTestData(t)
	old := fmt.Sprintf("%.8x", mac(r.Gateway.Seed, "text"))
	must(t, r.ReplaceKeys("example.org", true))
	if got := r.Migrate(old, "text"); got != r.Digest("text") || got == old {
		t.Errorf("got %s, want %s", got, r.Digest("text"))
	}
	if got := r.Migrate(old, "another text"); got != old {
		t.Errorf("for another text: got %s, want %s", got, old)
	}
}
