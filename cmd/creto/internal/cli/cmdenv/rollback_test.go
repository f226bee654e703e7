package cmdenv

import (
	"bytes"
	"crypto/ed25519"
	"math"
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
	const before, restore, after = 1000, 2000, 3000
	original := &verify.Trust{Logs: []verify.TrustLog{{Key: first.VKey()}}}
	restored := &verify.Trust{
		Logs:  []verify.TrustLog{{Key: second.VKey()}, {Key: first.VKey()}},
		Until: []verify.TrustUntil{{Log: first.VKey().String(), Size: 5}},
		Valid: []verify.TrustInterval{{Name: second.VKey().String(), From: restore, To: math.MaxInt64}, {Name: first.VKey().String(), To: restore}},
	}
	for name, c := range map[string]struct {
		log   verify.NoteSigner
		time  int64
		trust *verify.Trust
		want  bool
	}{
		"no restore":                     {first, before, original, false},
		"a key that a rollback has lost": {unknown, before, original, false},
		"the old cluster":                {first, before, restored, true},
		"the old cluster, still running": {first, after, restored, true},
		"the restored cluster":           {second, after, restored, false},
		"a key from after the backup":    {unknown, before, restored, true},
		"a lost key of the restored one": {unknown, after, restored, false},
	} {
		note, err := verify.SignCheckpoint(head, c.log)
		if err != nil {
			t.Fatal(err)
		}
		cosignature, err := verify.Cosign(head, signer(4, verify.KeyCosignature), c.time)
		if err != nil {
			t.Fatal(err)
		}
		note.Signatures = append(note.Signatures, cosignature)
		if got := predatesRestore(note.Marshal(), c.trust); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
