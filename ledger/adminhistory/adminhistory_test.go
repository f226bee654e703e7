package adminhistory_test

import (
	"crypto/ed25519"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/adminhistory"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/lineage"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type world struct {
	*ledgertest.Fixture
	t     *testing.T
	other *ledgertest.Identity // an admin who does not sign restores
}

func newWorld(t *testing.T) *world {
	w := &world{Fixture: ledgertest.New(t), t: t, other: ledgertest.NewIdentity(t, "other", registry.Admin)}
	w.do(w.Admin, registry.KindRegister, w.Registration(nhi.ID{}, w.other))
	return w
}

func (w *world) do(by *ledgertest.Identity, kind string, body interface{ Encode() ([]byte, error) }) {
	w.Accepted(w.Submit(w.SystemEvent(by, kind, body))...)
}

// rotate replaces the key of the admin who signs restores, and returns the old one.
func (w *world) rotate(name string) (old *nhi.PrivateKey) {
	next := &ledgertest.Identity{ID: w.Admin.ID, Type: registry.Admin, Key: ledgertest.NewIdentity(w.t, name, registry.Admin).Key}
	r := w.Registration(nhi.ID{}, next)
	w.do(w.Admin, registry.KindRotate, &registry.RotateBody{ID: r.ID, Suite: r.Suite, Public: r.Public, Possession: r.Possession})
	old, w.Admin.Key = w.Admin.Key, next.Key
	return old
}

// look returns a client that has just seen the cluster for the first time.
func (w *world) look() adminhistory.Client {
	snap := w.Read()
	defer snap.Close()
	defer w.Advance(time.Minute)
	head := verify.Checkpoint{Origin: verify.SpineOrigin(ledgertest.Cluster), Size: 9}
	signer := func(name string, typ verify.KeyType, key ed25519.PrivateKey) verify.NoteSigner {
		return must(verify.NewEd25519NoteSigner(name, typ, key))
	}
	note := must(verify.SignCheckpoint(head, signer(head.Origin, verify.KeyEd25519, w.LogKey)))
	note.Signatures = append(note.Signatures, must(verify.Cosign(head, signer("node", verify.KeyCosignature, w.NodeEd), w.Now/1e9)))
	return adminhistory.Client{Trust: must(lineage.Trust(snap, w.LedgerID)), Head: note, Proof: must(lineage.RestoreProof(snap, nil))}
}

func (w *world) want(c adminhistory.Client, confirmed bool) {
	w.t.Helper()
	proof := w.look().Proof
	err := c.Confirm(proof, must(verify.VerifyRestore(proof, w.LedgerID)))
	isRefused := errors.Is(err, adminhistory.ErrUnconfirmed) && strings.Contains(err.Error(), "new trust file")
	if confirmed && err != nil || !confirmed && !isRefused {
		w.t.Errorf("got %v, want confirmed: %t", err, confirmed)
	}
	if c.Proof != nil && c.ShouldSave(proof) != confirmed {
		w.t.Errorf("the client saves the proof: got %t", !confirmed)
	}
}

func TestRetiredKeyNeedsTheNewTrustFile(t *testing.T) {
	for name, retire := range map[string]func(w *world){
		"rotated": func(w *world) { w.Admin.Key = w.rotate("next") },
		"revoked": func(w *world) {
			w.do(w.other, registry.KindRevoke, &registry.StatusBody{ID: w.Admin.ID, Reason: "left"})
		},
		"suspended": func(w *world) {
			w.do(w.other, registry.KindSuspend, &registry.StatusBody{ID: w.Admin.ID, Reason: "left"})
		},
		"key revoked": func(w *world) {
			w.do(w.other, registry.KindRevoke, &registry.StatusBody{ID: w.Admin.ID, Reason: "lost", Key: nhi.Digest(w.Admin.Key.Public().ID())})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			backup, before := w.Backup(), w.look()
			retire(w)
			after := w.look()
			if !before.ShouldSave(after.Proof) || after.ShouldSave(before.Proof) {
				t.Error("a client must save a longer proof, and keep it when a node is behind")
			}
			w.Restore(backup)
			w.want(before, true)
			w.want(after, false)

			after.Trust = w.look().Trust
			w.want(after, true)
			after.Trust.Quorum = verify.QuorumNone
			w.want(after, false)
		})
	}
}

func TestRetiredKeyCannotIntroduceAnother(t *testing.T) {
	w := newWorld(t)
	backup := w.Backup()
	w.Admin.Key = w.rotate("next")
	client := w.look()
	w.Restore(backup)
	w.rotate("unknown")
	w.Restore(w.Backup())
	w.want(client, false)
}

func TestCurrentKeysAreConfirmed(t *testing.T) {
	w := newWorld(t)
	first := w.look()
	w.rotate("next")
	w.do(w.other, registry.KindSuspend, &registry.StatusBody{ID: w.Admin.ID, Reason: "away"})
	w.do(w.other, registry.KindResume, &registry.StatusBody{ID: w.Admin.ID, Reason: "back"})
	second := w.look()
	w.Restore(w.Backup())
	w.want(first, true)
	w.want(second, true)

	// A monitor restarts with its old trust file, after the key that signed the restore was rotated.
	w.rotate("last")
	third := w.look()
	third.Trust = first.Trust
	w.Recover()
	w.want(third, true)
}

func TestClientWithoutSavedAdminsAsksForTheTrustFile(t *testing.T) {
	w := newWorld(t)
	client := w.look()
	client.Proof = nil
	w.Restore(w.Backup())
	w.want(client, false)
	w.want(adminhistory.Client{Trust: client.Trust}, false)
	client.Trust = w.look().Trust
	w.want(client, true)
}
