package server

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/server/datadir"
)

// Two of three nodes find their new keys at the same moment. Each restarts exactly once.
func TestNodesLoadRotatedKeys(t *testing.T) {
	c := startDev(t, DevConfig{})
	admin, before := c.dial(2, "", true), c.Servers()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	replaced := func(s *Server) bool {
		snap, err := s.ledger.Read()
		check(err)
		defer snap.Close()
		_, replaced := s.replacementKey(snap)
		return replaced
	}
	var keys []nhi.KeyID
	for i, s := range before[:2] {
		path := filepath.Join(c.dirs[i], datadir.NodeKeyFile)
		file, _, err := keyfile.Read(path, nil)
		check(err)
		next, err := file.Suite.GenerateKey(rand.Reader)
		check(err)
		file.Seed, keys = next.Seed(), append(keys, next.Public().ID())
		check(keyfile.WritePlain(path+".next", file))
		rotation, err := registry.NewRotation(next, s.LedgerID(), nhi.ID{}, s.ID(), registry.Node, s.now())
		check(err)
		c.submit(admin, s.identity.Key, c.event(nhi.ID{}, s.ID(), registry.KindRotate, rotation))
		eventually(t, "the node sees its rotation", func() bool { return replaced(s) })
	}
	before[0].drains.Begin()
	for i := range keys {
		if c.Servers()[i] != before[i] {
			t.Fatalf("node %d restarted before its file held the new key", i)
		}
		path := filepath.Join(c.dirs[i], datadir.NodeKeyFile)
		check(os.Rename(path+".next", path))
	}
	for i, key := range keys {
		eventually(t, "the node loads its new key", func() bool { return c.Servers()[i].identity.Key.Public().ID() == key })
	}
	after := c.Servers()
	eventually(t, "all three clocks agree", func() bool {
		r := after[0].time.Result()
		return r != nil && r.Certified && len(r.Certificate.Members) == 3
	})
	for i, s := range c.Servers() {
		if s != after[i] || replaced(s) || i == 2 && s != before[i] {
			t.Errorf("node %d restarted, or would restart, without a new key", i)
		}
	}
	if !after[0].drains.On() {
		t.Error("the restart ended the drain")
	}
}
