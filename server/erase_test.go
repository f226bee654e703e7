package server

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// TestErasedBytesLeaveEveryStore erases a name in a running cluster. Nobody asks the nodes to: the ciphertext and its wrapped
// key go from the table files of all of them.
func TestErasedBytesLeaveEveryStore(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{})
	cc := c.dial(0, c.ReadToken, false)
	name := nhi.Addendum{Salt: [16]byte{1}, Data: []byte("Ada Lovelace, who shall be forgotten")}
	e := registers(c, nhi.ID{7})
	e.Addenda = []nhi.Digest{nhi.AddendumDigest(name)}
	env := c.sign(c.AuthorityKey, e)
	env.Addenda = []*cretov1.Addenda{{Items: []*cretov1.Addendum{{Salt: name.Salt[:], Data: name.Data}}}}
	resp, err := cretov1.NewEventServiceClient(cc).Submit(t.Context(), &cretov1.SubmitRequest{Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{env}})
	if err != nil {
		t.Fatal(err)
	}
	index := resp.GetResults()[0].GetIndex()
	stored := func(s *Server) (e *ledger.StoredEvent, sealed []keyring.SealedAddendum) {
		snap, err := s.ledger.Read()
		if err != nil {
			t.Fatal(err)
		}
		defer snap.Close()
		tn, err := snap.Tenant(c.Tenant)
		if err != nil {
			t.Fatal(err)
		}
		if e, err = snap.Event(tn.Slot, index); err != nil {
			if errors.Is(err, ledger.ErrNotFound) {
				return nil, nil
			}
			t.Fatal(err)
		}
		if sealed, err = snap.Addenda(tn.Slot, index); err != nil {
			t.Fatal(err)
		}
		return e, sealed
	}
	var sealed keyring.SealedAddendum
	for i, s := range c.Servers() {
		await(t, func() bool { e, _ := stored(s); return e != nil })
		_, all := stored(s)
		if len(all) != 1 {
			t.Fatalf("node %d: got %d addenda, want 1", i, len(all))
		}
		sealed = all[0]
		if err := s.ledger.Sync(); err != nil {
			t.Fatal(err)
		}
		if !inTables(t, s.cfg.Path(datadir.StateDir), sealed) {
			t.Fatalf("node %d: the test looks in the wrong place: the sealed addendum is not on disk", i)
		}
	}
	c.submit(cc, c.AuthorityKey, c.event(c.Tenant, c.Authority, registry.KindErase, &registry.EraseBody{Index: index}))
	for i, s := range c.Servers() {
		await(t, func() bool {
			e, _ := stored(s)
			return e.Erased != nil && s.ledger.Purged(e.Slot, index, *e.Erased)
		})
		if inTables(t, s.cfg.Path(datadir.StateDir), sealed) {
			t.Errorf("node %d: the sealed addendum is still in a table file", i)
		}
	}
}

// TestErasedBytesLeaveCopies shows that what is called purged lies in no copy of the state either: one that was made for another node, with
// links to the files of then, is deleted before.
func TestErasedBytesLeaveCopies(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	cc := c.dial(0, c.ReadToken, false)
	index := c.withAddendum(cc, c.AuthorityKey, registers(c, nhi.ID{0xad, 0xa}), "what Ada Lovelace is called: 5c1d77e0")
	s := c.Servers()[0]
	snap, err := s.ledger.Read()
	if err != nil {
		t.Fatal(err)
	}
	tn, err := snap.Tenant(c.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	sealed, err := snap.Addenda(tn.Slot, index)
	if err := errors.Join(err, snap.Close()); err != nil || len(sealed) != 1 {
		t.Fatalf("got %d addenda, %v, want 1", len(sealed), err)
	}
	if _, err := s.pins.Pin(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	copies, err := filepath.Glob(filepath.Join(s.cfg.Path(pinsDir), "*", "state"))
	if err != nil || len(copies) != 1 || !inTables(t, copies[0], sealed[0]) {
		t.Fatalf("the test looks in the wrong place: copies %v, %v", copies, err)
	}
	c.submit(cc, c.AuthorityKey, c.event(c.Tenant, c.Authority, registry.KindErase, &registry.EraseBody{Index: index}))
	rc := cretov1.NewRetentionServiceClient(cc)
	await(t, func() bool {
		got, err := rc.GetErasure(t.Context(), &cretov1.GetErasureRequest{Tenant: c.Tenant[:], Index: index})
		return err == nil && got.GetErasure().GetPurged()
	})
	if _, err := os.Stat(copies[0]); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the copy from before the erasure: got %v, want it gone", err)
	}
}

// await polls a condition of a cluster that runs by the machine's clock.
func await(t *testing.T, done func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("not within 30 seconds")
		}
	}
}

// inTables looks for a piece of ciphertext or wrapped key in the table files of a store.
func inTables(t *testing.T, dir string, s keyring.SealedAddendum) (found bool) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), ".sst") {
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue // replaced meanwhile
		}
		if err != nil {
			t.Fatal(err)
		}
		// Random bytes, which compression cannot shorten.
		found = found || bytes.Contains(b, s.Ciphertext[12:44]) || bytes.Contains(b, s.WrappedKey[12:44])
	}
	return found
}
