package heads

import (
	"bytes"
	"crypto/ed25519"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
)

func TestPredatesRestore(t *testing.T) {
	head := verify.Checkpoint{Origin: verify.SpineOrigin("c"), Size: 9}
	signer := func(seed byte, typ verify.KeyType) verify.NoteSigner {
		s, err := verify.NewEd25519NoteSigner(head.Origin, typ, ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize)))
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	first, second, unknown := signer(1, verify.KeyEd25519), signer(2, verify.KeyEd25519), signer(3, verify.KeyEd25519)
	original := &verify.Trust{Logs: []verify.TrustLog{{Key: first.VKey()}}}
	restored := &verify.Trust{
		Logs:  []verify.TrustLog{{Key: second.VKey()}, {Key: first.VKey()}},
		Until: []verify.TrustUntil{{Log: first.VKey().String(), Size: 5}},
	}
	for name, c := range map[string]struct {
		log   verify.NoteSigner
		seen  string
		trust *verify.Trust
		want  bool
	}{
		"no restore":                     {first, "", original, false},
		"a key that a rollback has lost": {unknown, "", original, false},
		"the old cluster":                {first, "", restored, true},
		"the restored cluster":           {second, "", restored, false},
		"a key from after the backup":    {unknown, "", restored, true},
		"an earlier restore's cluster":   {unknown, unknown.VKey().String(), restored, true},
		"a lost key of the restored one": {unknown, second.VKey().String(), restored, false},
	} {
		note, err := verify.SignCheckpoint(head, c.log)
		if err != nil {
			t.Fatal(err)
		}
		if got := predatesRestore(note.Marshal(), c.trust, c.seen); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
