package lineage

import (
	"crypto/ed25519"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

func proofOf(t *testing.T, f *ledgertest.Fixture) []byte {
	t.Helper()
	snap := f.Read()
	defer snap.Close()
	proof, err := RestoreProof(snap, nil)
	if err != nil {
		t.Fatal(err)
	}
	return proof
}

func restoreOf(t *testing.T, f *ledgertest.Fixture) *verify.Restore {
	t.Helper()
	r, err := verify.VerifyRestore(proofOf(t, f), f.LedgerID)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// headOf returns a checkpoint that the fixture's cluster signs and cosigns now, and lets a minute pass.
func headOf(t *testing.T, f *ledgertest.Fixture) *verify.Note {
	t.Helper()
	f.Advance(time.Minute)
	defer f.Advance(time.Minute)
	head := verify.Checkpoint{Origin: verify.SpineOrigin(ledgertest.Cluster), Size: 9}
	signer := func(name string, typ verify.KeyType, key ed25519.PrivateKey) verify.NoteSigner {
		s, err := verify.NewEd25519NoteSigner(name, typ, key)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	note, err := verify.SignCheckpoint(head, signer(head.Origin, verify.KeyEd25519, f.LogKey))
	if err != nil {
		t.Fatal(err)
	}
	cosigned, err := verify.Cosign(head, signer("node", verify.KeyCosignature, f.NodeEd), f.Now/1e9)
	if err != nil {
		t.Fatal(err)
	}
	note.Signatures = append(note.Signatures, cosigned)
	return note
}

func TestRestoreSupersedesOnlyEarlierHeads(t *testing.T) {
	f := ledgertest.New(t)
	if proof := proofOf(t, f); len(proof) > 8 {
		t.Fatalf("got a proof of %d bytes without a restore or a change of admins", len(proof))
	}
	backup, original := f.Backup(), headOf(t, f)
	f.Restore(backup)
	first, ofFirst := restoreOf(t, f), headOf(t, f)
	f.Restore(backup)
	second, ofSecond := restoreOf(t, f), headOf(t, f)
	f.Recover()
	recovery, ofRecovery := restoreOf(t, f), headOf(t, f)

	for i, r := range []*verify.Restore{first, second, recovery} {
		for j, head := range []*verify.Note{original, ofFirst, ofSecond, ofRecovery} {
			if got := r.Supersedes(head); got != (j <= i) {
				t.Errorf("continuation %d supersedes head %d: got %t", i, j, got)
			}
		}
	}

	current, err := derive(f, f.LedgerID)
	if err != nil {
		t.Fatal(err)
	}
	if first.Continue(current, ofSecond) != current {
		t.Error("an abandoned restore has replaced the keys of a later one")
	}
}

func TestRestoreProofNeedsTheAdmins(t *testing.T) {
	f := ledgertest.New(t)
	rotate, key := rotation(t, f, f.Admin, "rotated")
	f.Accepted(f.Submit(rotate)...)
	f.Admin.Key = key
	f.Restore(f.Backup())
	restoreOf(t, f)

	for name, change := range map[string]func(*verify.RestoreProof){
		"a forged rotation": func(p *verify.RestoreProof) { p.Steps[0].Signature[0] ^= 1 },
		"no rotation":       func(p *verify.RestoreProof) { p.Steps = p.Steps[1:] },
		"no restore":        func(p *verify.RestoreProof) { p.Steps = p.Steps[:1] },
		"a forged restore":  func(p *verify.RestoreProof) { p.Steps[1].Payload[len(p.Steps[1].Payload)-1] ^= 1 },
		"another genesis":   func(p *verify.RestoreProof) { p.Genesis[len(p.Genesis)-1] ^= 1 },
	} {
		var p verify.RestoreProof
		if err := canon.UnmarshalMax(slices.Clone(proofOf(t, f)), &p, verify.MaxRestoreProof); err != nil {
			t.Fatal(err)
		}
		change(&p)
		if _, err := verify.VerifyRestore(canon.MustMarshal(p), f.LedgerID); err == nil {
			t.Errorf("%s: the proof was accepted", name)
		}
	}
	if _, err := verify.VerifyRestore(proofOf(t, f), nhi.Digest{1}); err == nil {
		t.Error("the proof was accepted for another ledger")
	}
}
