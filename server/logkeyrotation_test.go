package server

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

func TestLogKeyRotation(t *testing.T) {
	lane.Volume(t)
	c := startDev(t, DevConfig{})
	admin := c.dial(0, "", true)
	rpc := cretov1.NewLogKeyServiceClient(admin)
	written := byte(0)
	// Each call writes, so the checkpoint is newer than everything that the node applied before.
	checkpoint := func(node int) *verify.Note {
		t.Helper()
		written++
		c.grown(node, written)
		s := c.Servers()[node]
		if err := s.publisher.WaitPublished(t.Context(), s.published.Sealed().Epoch); err != nil {
			t.Fatal(err)
		}
		_, raw := s.publisher.Checkpoint()
		note, err := verify.ParseNote(raw)
		if err != nil {
			t.Fatal(err)
		}
		return note
	}
	endorses := func(trust *verify.Trust, note *verify.Note) error {
		_, err := trust.Endorse(note)
		return err
	}
	oldSeed, err := os.ReadFile(filepath.Join(c.dirs[0], datadir.LogSeedFile))
	if err != nil {
		t.Fatal(err)
	}
	oldTrust, before := c.trust(admin), checkpoint(0)

	// Node 2 misses the whole rotation.
	c.stopNodes(2)
	var prepared *cretov1.PrepareLogKeyResponse
	eventually(t, "a prepared key", func() bool {
		prepared, err = rpc.PrepareLogKey(t.Context(), &cretov1.PrepareLogKeyRequest{})
		return err == nil
	})
	var handover verify.LogHandover
	if err := canon.Unmarshal(prepared.GetBody(), &handover); err != nil {
		t.Fatal(err)
	}
	fetch := &cretov1.FetchLogKeyRequest{PublicKey: handover.Key[:]}
	_, err = cretov1.NewLogKeyServiceClient(c.dialAs(0, c.Servers()[1].source, "", true)).FetchLogKey(t.Context(), fetch)
	c.wantCode("a peer fetches a key that is not in the log", err, codes.NotFound)
	c.submit(admin, c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindLogKeyAdd, &handover))
	eventually(t, "two of three voters hold the new key", func() bool {
		r, err := rpc.ListLogKeys(t.Context(), &cretov1.ListLogKeysRequest{})
		return err == nil && len(r.GetVoters()) == 3 && len(r.GetKeys()) == 2 && len(r.GetKeys()[1].GetHolders()) == 2
	})
	_, err = rpc.FetchLogKey(t.Context(), fetch)
	c.wantCode("an admin fetches the key", err, codes.PermissionDenied)
	_, err = rpc.PrepareLogKey(t.Context(), &cretov1.PrepareLogKeyRequest{})
	c.wantCode("a second rotation", err, codes.FailedPrecondition)
	during := checkpoint(1)
	newOnly := c.trust(admin)
	newOnly.Logs = newOnly.Logs[:1]
	if err := errors.Join(endorses(oldTrust, during), endorses(newOnly, during)); err != nil {
		t.Fatalf("during the rotation, either key must suffice: %v", err)
	}

	c.submit(admin, c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindLogKeyRetire, &verify.LogRetirement{Key: handover.Previous}))
	c.launchNodes(2)
	c.grow(admin, filepath.Join(t.TempDir(), "node4"))
	for i, s := range c.Servers() {
		c.awaitCaughtUp(i)
		after := checkpoint(i)
		trust := c.trust(c.dial(i, "", true))
		if err := endorses(trust, after); err != nil {
			t.Errorf("node %d: the new trust file rejects a new checkpoint: %v", i, err)
		}
		if err := endorses(oldTrust, after); !errors.Is(err, verify.ErrUnknownLog) {
			t.Errorf("node %d: got %v from the old trust file, want no signature by the retired key", i, err)
		}
		// The fourth voter raised the quorum.
		trust.Groups[len(trust.Groups)-1].K = 2
		if err := errors.Join(endorses(trust, before), endorses(trust, during)); err != nil {
			t.Errorf("node %d: the new trust file rejects an old checkpoint: %v", i, err)
		}
		eventually(t, "the old key is deleted", func() bool {
			files, _ := filepath.Glob(s.cfg.Path(datadir.KeysDir + "/log*.seed"))
			for _, file := range files {
				if seed, err := os.ReadFile(file); err != nil || bytes.Equal(seed, oldSeed) {
					return false
				}
			}
			return len(files) == 2
		})
		if !bytes.Equal(s.logKeys.Secret(), c.Servers()[0].logKeys.Secret()) || bytes.Equal(s.logKeys.Secret(), oldSeed) {
			t.Errorf("node %d: the console's secret is the retired key or differs from node 0's", i)
		}
	}

	// A founder that lost its state replays the log from the genesis, whose key it no longer has.
	c.stopNodes(1)
	if err := os.RemoveAll(filepath.Join(c.dirs[1], datadir.StateDir)); err != nil {
		t.Fatal(err)
	}
	c.launchNodes(1)
	c.awaitCaughtUp(1)
	if err := endorses(c.trust(admin), checkpoint(1)); err != nil {
		t.Errorf("after a replay: %v", err)
	}
}
