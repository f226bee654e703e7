package hosts

import (
	"crypto/ed25519"
	"crypto/rand"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/recovery"
)

func TestWitnessesReachTheNodes(t *testing.T) {
	dir, keys := t.TempDir(), orPanic(recovery.NewData(rand.Reader))
	public := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)).Public().(ed25519.PublicKey)
	key := orPanic(verify.NewVKey("witness.example", verify.KeyCosignature, public))
	policy := func(url string) string { return "witness w " + key.String() + " " + url + "\r\nquorum w" }
	line := func(text string) string { return "witnesses: " + writeTestFile(dir, "witnesses.txt", text) }

	startups := map[string]bool{}
	for _, text := range []string{policy("https://a.example"), policy("https://b.example")} {
		s := orPanic(settingsOf(orPanic(load(t, line(text))), keys, 0))
		if got := s[orPanic(datadir.ParseConfig(s[datadir.ConfigFile])).Witness.Policy]; string(got) != text {
			t.Errorf("got the policy %q, want %q", got, text)
		}
		startups[orPanic(s.startup())] = true
	}
	if len(startups) != 2 {
		t.Error("a changed policy does not restart the nodes")
	}
	if _, err := load(t, line(policy("http://a.example"))); err == nil || !strings.Contains(err.Error(), "neither https") {
		t.Errorf("got %v, want a refusal of plain HTTP", err)
	}
	if _, err := load(t, line(policy("https://a.example"))+"\nnode: {witness: {policy: other.txt}}"); err == nil || !strings.Contains(err.Error(), "remove it") {
		t.Errorf("got %v, want a refusal of two policies", err)
	}
}
