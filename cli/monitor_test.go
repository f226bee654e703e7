package cli

import (
	"crypto/ed25519"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/verify"
)

// TestMonitorFollows shows that a monitor which follows says once that the head is older than --max-age, and once that it is not any
// more, and that a fork ends it with exit code 12 and a file that `creto verify` confirms.
func TestMonitorFollows(t *testing.T) {
	signer := func(name string, typ verify.KeyType, seed byte) verify.NoteSigner {
		s, err := verify.NewEd25519NoteSigner(name, typ, ed25519.NewKeyFromSeed([]byte(strings.Repeat(string(rune('a'+seed)), 32))))
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	origin := verify.SpineOrigin("test.example/c")
	log, node := signer(origin, verify.KeyEd25519, 1), signer("node", verify.KeyCosignature, 2)
	head := func(leaf string, at time.Time) []byte {
		cp := verify.Checkpoint{Origin: origin, Size: 1, Root: verify.LeafHash([]byte(leaf))}
		n, err := verify.SignCheckpoint(cp, log)
		if err != nil {
			t.Fatal(err)
		}
		l, err := verify.Cosign(cp, node, at.Unix())
		if err != nil {
			t.Fatal(err)
		}
		n.Signatures = append(n.Signatures, l)
		return n.Marshal()
	}
	now := time.Now()
	old, fresh, other := head("one", now.Add(-2*time.Hour)), head("one", now), head("other", now)
	shown := [][]byte{old, old, fresh, fresh, other}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/spine/checkpoint" {
			http.NotFound(w, r)
			return
		}
		_, _ = w.Write(shown[0]) // looks follow one another
		shown = shown[min(1, len(shown)-1):]
	}))
	defer s.Close()
	dir := t.TempDir()
	trust, seen := filepath.Join(dir, "trust.txt"), filepath.Join(dir, "seen")
	text := fmt.Sprintf("ledger_id %064x\nlog %s\nwitness n %s\nquorum n\n", 7, log.VKey(), node.VKey())
	if err := os.WriteFile(trust, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	code, _, said := runApp(t, nil, "monitor", "--url", s.URL, "--trust", trust, "--dir", seen, "--interval", "1s", "--max-age", "1h")
	if code != exit.Consistency || strings.Count(said, "more than 1h") != 1 || strings.Count(said, "is fresh again") != 1 {
		t.Errorf("got exit code %d: %s, want %d, and one line about each change", code, said, exit.Consistency)
	}
	files, err := filepath.Glob(filepath.Join(seen, "fork-*.creto-proof"))
	if err != nil || len(files) != 1 {
		t.Fatalf("evidence: got %q, %v", files, err)
	}
	if code, out, said := runApp(t, nil, "verify", files[0], "--trust", trust); code != exit.Consistency || !strings.Contains(out+said, "two histories of ") {
		t.Errorf("evidence: exit code %d: %s%s", code, out, said)
	}
}
